"""Semantic version parsing and ordering."""

import re

import pytest

from springtide.wire.cel.semver import NUMBER_MAX, parse
from springtide.wire.cel.values import compare, encode_version

# In ascending order; the first eight are from the specification at semver.org.
ORDERED = (
    "1.0.0-alpha",
    "1.0.0-alpha.1",
    "1.0.0-alpha.beta",
    "1.0.0-beta",
    "1.0.0-beta.2",
    "1.0.0-beta.11",
    "1.0.0-rc.1",
    "1.0.0",
    "1.0.1-0",
    "1.0.1-1",
    "1.0.1--",
    "1.0.1",
    "1.2.0",
    "1.10.0",
    "2.0.0",
)
MALFORMED = (
    *("", "1", "1.0", "v1.0.0", "1.x.0", "1.0.0.0", "1.0.", "01.0.0", "1.0.0\n", "1.0.1\u0663"),
    *("1.0.0-01", "1.0.0-", "1.0.0-a..b", "1.0.0-ä", "1.0.0+", "1.0.0+a_b"),
)
LENIENT = {
    "v1.2.3": "1.2.3",
    "v1": "1.0.0",
    "1.2": "1.2.0",
    "01.002.0003": "1.2.3",
    "00.0.0": "0.0.0",
    "1.2.00-rc.1+b": "1.2.0-rc.1",
}


def test_versions_have_their_order() -> None:
    versions = [encode_version(text) for text in ORDERED]

    orders = [[compare(left, right) for right in versions] for left in versions]

    count = len(versions)
    assert orders == [[(i > j) - (i < j) for j in range(count)] for i in range(count)]


def test_build_metadata_does_not_affect_order() -> None:
    order = compare(encode_version("1.0.0+a.01"), encode_version("1.0.0+b"))

    assert order == 0


@pytest.mark.parametrize("text", MALFORMED)
def test_malformed_version_is_rejected(text: str) -> None:
    with pytest.raises(ValueError, match=f'^"{re.escape(text)}" is not a semantic version'):
        parse(text)


@pytest.mark.parametrize("form", ["{}.0.0", "1.0.{}", "1.0.0-a.{}"])
def test_a_number_must_fit_in_64_bits(form: str) -> None:
    parse(form.format(NUMBER_MAX))

    with pytest.raises(ValueError, match="out of range"):
        parse(form.format(NUMBER_MAX + 1))


@pytest.mark.parametrize(("text", "expected"), LENIENT.items())
def test_lenient_parsing_normalizes_short_versions(text: str, expected: str) -> None:
    version = parse(text, is_lenient=True)

    assert version == parse(expected)


@pytest.mark.parametrize("text", ["v1-rc", "1.2+b", "", "vv1.0.0", "1.0.0.0"])
def test_lenient_parsing_still_rejects_malformed_versions(text: str) -> None:
    with pytest.raises(ValueError, match="is not a semantic version"):
        parse(text, is_lenient=True)
