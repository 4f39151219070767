"""Selectors compare versions and quantities by value."""

from typing import NamedTuple

from hypothesis import given
from hypothesis import strategies as st

from springtide.base.quantity import NANO, Quantity
from springtide.base.quantity import compare as compare_quantities
from springtide.model.resource_slices import DeviceProperties
from springtide.wire.cel import CelEvaluator
from springtide.wire.cel.values import compare, encode_quantity, encode_version


class SemanticVersion(NamedTuple):
    numbers: tuple[int, int, int]
    pre: tuple[int | str, ...]


NUMBERS = st.integers(0, 2**64 - 1)
NAMES = st.from_regex(r"[0-9A-Za-z-]{0,3}[A-Za-z-][0-9A-Za-z-]{0,3}", fullmatch=True)
VERSIONS = st.builds(
    SemanticVersion,
    st.tuples(NUMBERS, NUMBERS, NUMBERS),
    st.lists(st.one_of(NUMBERS, NAMES), max_size=4).map(tuple),
)
# Few distinct values, so that versions often share a prefix.
CLOSE = st.builds(
    SemanticVersion,
    st.tuples(*[st.integers(0, 1)] * 3),
    st.lists(st.sampled_from([0, 1, 10, "a", "ab", "b", "0a", "-"]), max_size=3).map(tuple),
)
QUANTITIES = st.builds(
    lambda nano, scale: Quantity(nano=nano, scale=scale),
    st.one_of(st.integers(-3, 3).map(lambda units: units * NANO), st.integers(-(10**40), 10**40)),
    st.sampled_from([None, -3, 0]),
)
SELECTORS = CelEvaluator()
ORDER = (
    'device.capacity["a.com"].left.compareTo(device.capacity["a.com"].right)'
    " == device.capacity.size() + {}"
)


def spell(version: SemanticVersion) -> str:
    release = ".".join(map(str, version.numbers))
    return f"{release}-{'.'.join(map(str, version.pre))}" if version.pre else release


def rank(version: SemanticVersion) -> tuple[object, ...]:
    """Return what semver.org orders versions by: candidates first, among identifiers the numbers."""
    pre = tuple((isinstance(part, str), part) for part in version.pre)
    return (version.numbers, not pre, pre)


@given(VERSIONS, NAMES)
def test_a_build_part_changes_nothing(version: SemanticVersion, build: str) -> None:
    built = encode_version(f"{spell(version)}+{build}")

    assert built == encode_version(spell(version))


@given(st.one_of(st.tuples(CLOSE, CLOSE), st.tuples(VERSIONS, VERSIONS)))
def test_versions_are_compared_by_precedence(pair: tuple[SemanticVersion, SemanticVersion]) -> None:
    left, right = (encode_version(spell(version)) for version in pair)

    assert (compare(left, right) < 0) == (rank(pair[0]) < rank(pair[1]))
    assert (compare(left, right) == 0) == (left == right) == (pair[0] == pair[1])


@given(QUANTITIES, QUANTITIES)
def test_quantities_are_compared_by_value_however_they_are_written(
    left: Quantity, right: Quantity
) -> None:
    device = DeviceProperties(driver="a.com", capacity={"a.com/left": left, "a.com/right": right})
    expected = compare_quantities(left, right)

    in_python = compare(encode_quantity(left), encode_quantity(right))
    in_library = SELECTORS.matches(ORDER.format(expected - 1), device)

    assert in_python == expected
    assert in_library
