"""Abbreviation of pod name lists."""

import pytest

from springtide.cli.output.names import abbreviate, workload, workloads


@pytest.mark.parametrize(
    ("names", "text"),
    [
        ([], ""),
        (["a/train-0"], "a/train-0"),
        (["a/train-0", "a/train-1"], "a/train-0 a/train-1"),
        (["a/train-0", "a/train-1", "a/train-2"], "a/train-[0-2]"),
        (["a/train-0", "a/train-9", "a/train-2", "a/train-1"], "a/train-[0-2,9]"),
        (["a/t-2", "a/big-0", "a/t-0", "a/t-1"], "a/t-[0-2] a/big-0"),
        (["a/web-5c8-bcdfg", "a/web-5c8-hjklm", "a/web-5c8-nzpqr"], "a/web-5c8-* (3)"),
        (["a/job-0-bcdfg", "a/job-1-hjklm", "a/job-2-nzpqr"], "a/job-[0-2]-*"),
        (["a/train-08", "a/train-09", "a/train-10"], "a/train-[08-10]"),
        (["a/train-8", "a/train-09", "a/train-010"], "a/train-* (3)"),
        (["a/train-0", "a/train-1", "a/train-2", "a/train-10"], "a/train-[0-2,10]"),
        (["a/train-0", "b/train-1", "c/train-2"], "a/train-0 b/train-1 c/train-2"),
    ],
)
def test_replica_names_are_abbreviated_to_ranges(names: list[str], text: str) -> None:
    assert abbreviate(names) == text


def test_long_number_lists_become_a_wildcard() -> None:
    names = [f"a/job-{number}" for number in range(0, 40, 2)]

    assert abbreviate(names) == "a/job-* (20)"


def test_names_beyond_the_first_terms_are_counted() -> None:
    names = [f"a/{letter}" for letter in "uvwxyz"]

    assert abbreviate(names) == "a/u a/v a/w and 3 more"


def test_one_term_too_many_is_shown_instead_of_counted() -> None:
    names = [f"a/{letter}" for letter in "uvwx"]

    assert abbreviate(names) == "a/u a/v a/w a/x"


@pytest.mark.parametrize(
    ("name", "stem"),
    [
        ("a/train-12", "a/train"),
        ("a/web-5c8-bcdfg", "a/web-5c8"),
        ("a/job-3-bcdfg", "a/job"),
        ("a/single", "a/single"),
        ("a/train-012", "a/train"),
    ],
)
def test_workload_name_drops_the_replica_suffix(name: str, stem: str) -> None:
    assert workload(name) == stem


def test_workloads_are_counted_in_order_of_appearance() -> None:
    assert workloads(["a/t-0", "b/s-0", "a/t-1"]) == "2 of a/t, 1 of b/s"
