"""The estimate of how many values a YAML stream has."""

import tracemalloc

import pytest

from springtide.wire.yaml_size import ALL_SEPARATORS, FLOW_SEPARATORS, has_more_values


@pytest.mark.parametrize(
    ("data", "separators", "count"),
    [
        (b"a: [1,2,3,4,5,6]", FLOW_SEPARATORS, 6),
        (b"a: [ [], {}, 1, ]", FLOW_SEPARATORS, 3),
        (b"""a: ["\\",", ',', 1] # ,b""", FLOW_SEPARATORS, 3),
        (b"a:\n- 1\n\n- 2\n", ALL_SEPARATORS, 2),
        (b"a: |\n  b,c\n\n  d\ne: 1\nf: 2\n", ALL_SEPARATORS, 2),
    ],
)
def test_each_value_after_a_separator_counts_once(data, separators, count):
    assert has_more_values(data, count - 1, separators)
    assert not has_more_values(data, count, separators)


@pytest.mark.parametrize(
    ("start", "unit", "is_too_large"),
    [(b"[", b"1,", True), (b"", b"[]", False), (b'"', b"\\,", False), (b"a: |\n", b" ,\n", False)],
)
def test_counting_needs_no_memory_for_each_repetition(start, unit, is_too_large):
    data = start + unit * 100_000

    tracemalloc.start()
    try:
        assert has_more_values(data, 90_000, FLOW_SEPARATORS) == is_too_large
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()

    assert peak_bytes < 2 * len(data)
