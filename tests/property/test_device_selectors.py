"""The byte encodings of versions and quantities preserve their order."""

from hypothesis import given
from hypothesis import strategies as st

from springtide.base.quantity import NANO, Quantity
from springtide.base.quantity import compare as compare_quantities
from springtide.model.resource_slices import DeviceProperties
from springtide.wire.cel import CelEvaluator
from springtide.wire.cel.semver import SemanticVersion, parse
from springtide.wire.cel.values import (
    compare,
    decode_number,
    encode_number,
    encode_quantity,
    encode_semver,
)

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


@given(VERSIONS)
def test_version_text_round_trips(version: SemanticVersion) -> None:
    again = parse(spell(version))

    assert again == version


@given(VERSIONS, NAMES)
def test_a_build_part_changes_nothing(version: SemanticVersion, build: str) -> None:
    built = parse(f"{spell(version)}+{build}")

    assert built == version


@given(st.one_of(st.tuples(CLOSE, CLOSE), st.tuples(VERSIONS, VERSIONS)))
def test_encoded_versions_preserve_order(
    pair: tuple[SemanticVersion, SemanticVersion],
) -> None:
    left, right = map(encode_semver, pair)

    assert (left < right) == (rank(pair[0]) < rank(pair[1]))
    assert (left == right) == (pair[0] == pair[1])


@given(st.integers(), st.integers())
def test_encoded_numbers_preserve_order(left: int, right: int) -> None:
    encoded = encode_number(left), encode_number(right)

    assert (encoded[0] < encoded[1]) == (left < right)
    assert tuple(map(decode_number, encoded)) == (left, right)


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
