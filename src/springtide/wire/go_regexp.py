"""Go's regular expressions, for patterns that others wrote.

RE2 has Go's syntax, and no pattern takes exponential time. The library is imported late, because
few inputs have a pattern.
"""

from collections.abc import Callable, Sequence
from functools import lru_cache
from typing import Any, Final

from springtide.base.errors import SpringtideError

MEMORY_BYTES_MAX: Final = 256 << 20
"""The limit on a pattern or a `PatternSet`, which suffices for about 20,000 patterns of names."""


class MalformedPatternError(SpringtideError):
    """Go would reject the pattern."""


@lru_cache(maxsize=4096)
def compile_pattern(pattern: str) -> Callable[[str], object]:
    """Return a test of whether a name contains a match, or raise MalformedPatternError."""
    import re2  # noqa: PLC0415

    try:
        search: Callable[[str], object] = re2.compile(pattern, _options()).search
    except re2.error as error:
        raise MalformedPatternError(error.args[0].decode(errors="replace")) from error
    return search


class PatternSet:
    """Valid patterns that are tried in one pass, which costs little more than trying one."""

    def __init__(self, patterns: Sequence[str]) -> None:
        """Raise MalformedPatternError if the patterns need more than `MEMORY_BYTES_MAX`."""
        import re2  # noqa: PLC0415

        self._set = re2.Set.SearchSet(_options())
        for pattern in patterns:
            self._set.Add(pattern)
        try:
            self._set.Compile()
        except re2.error as error:
            raise MalformedPatternError(f"{len(patterns):,} patterns are too large") from error

    def matching(self, name: str) -> list[int]:
        """Return the indices of the patterns of which the name contains a match, in order."""
        return sorted(self._set.Match(name) or ())


def _options() -> Any:
    import re2  # noqa: PLC0415

    options = re2.Options()
    options.log_errors = False
    options.max_mem = MEMORY_BYTES_MAX
    return options
