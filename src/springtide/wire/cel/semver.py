"""Parses semantic versions (semver.org 2.0.0) as Kubernetes does.

Build metadata is validated and then dropped, because it does not affect comparisons.
"""

from functools import lru_cache
from typing import Final

import msgspec

NUMBER_MAX: Final = 2**64 - 1
PARSE_CACHE_ENTRIES: Final = 4096

_PARTS: Final = 3


class SemanticVersion(msgspec.Struct, frozen=True):
    """A version without build metadata; `pre` is empty for a release."""

    numbers: tuple[int, int, int]
    pre: tuple[int | str, ...] = ()


@lru_cache(maxsize=PARSE_CACHE_ENTRIES)
def parse(text: str, *, is_lenient: bool = False) -> SemanticVersion:
    """Parse a version, or raise ValueError.

    `is_lenient` allows a leading `v`, leading zeros and missing minor and patch numbers.
    """
    from semver import Version  # noqa: PLC0415 - only devices from DRA have versions

    try:
        version = Version.parse(_normalize(text) if is_lenient else text)
    except ValueError:
        raise ValueError(f'"{text}" is not a semantic version, such as 1.2.3') from None
    numbers = (version.major, version.minor, version.patch)
    names = version.prerelease.split(".") if version.prerelease else []
    pre = tuple(int(name) if name.isdigit() else name for name in names)
    # Go holds each number in 64 bits.
    if any(isinstance(part, int) and part > NUMBER_MAX for part in (*numbers, *pre)):
        raise ValueError(f'the version "{text}" has a number that is out of range')
    return SemanticVersion(numbers, pre)


def _normalize(text: str) -> str:
    parts = [_without_zeros(part) for part in text.removeprefix("v").split(".", 2)]
    return ".".join(parts + ["0"] * (_PARTS - len(parts)))


def _without_zeros(part: str) -> str:
    stripped = part.lstrip("0")
    if len(part) <= 1 or stripped[:1].isdigit():
        return stripped or part
    return "0" + stripped
