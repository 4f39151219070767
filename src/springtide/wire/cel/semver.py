"""Parses semantic versions (semver.org 2.0.0) as Kubernetes does.

Build metadata is validated and then dropped, because it does not affect comparisons.
"""

from functools import lru_cache
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from semver import Version

NUMBER_MAX: Final = 2**64 - 1
PARSE_CACHE_ENTRIES: Final = 4096

_PARTS: Final = 3


@lru_cache(maxsize=PARSE_CACHE_ENTRIES)
def parse(text: str, *, is_lenient: bool = False) -> Version:
    """Parse a version, or raise ValueError.

    `is_lenient` allows a leading `v`, leading zeros and missing minor and patch numbers.
    """
    from semver import Version  # noqa: PLC0415 - only devices from DRA have versions

    try:
        version = Version.parse(_normalize(text) if is_lenient else text)
    except ValueError:
        raise ValueError(f'"{text}" is not a semantic version, such as 1.2.3') from None
    names = version.prerelease.split(".") if version.prerelease else []
    numbers = [version.major, version.minor, version.patch]
    numbers += [int(name) for name in names if name.isdigit()]
    # Go holds each number in 64 bits.
    if max(numbers) > NUMBER_MAX:
        raise ValueError(f'the version "{text}" has a number that is out of range')
    return version.replace(build=None)


def _normalize(text: str) -> str:
    parts = [_without_zeros(part) for part in text.removeprefix("v").split(".", 2)]
    return ".".join(parts + ["0"] * (_PARTS - len(parts)))


def _without_zeros(part: str) -> str:
    stripped = part.lstrip("0")
    if len(part) <= 1 or stripped[:1].isdigit():
        return stripped or part
    return "0" + stripped
