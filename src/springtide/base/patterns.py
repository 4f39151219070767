"""Regular expressions that are compiled on first use. Each takes as long as importing a module."""

import re
from typing import Any, AnyStr, cast


class _LazyPattern:
    def __init__(self, pattern: Any, flags: int) -> None:
        self._arguments = pattern, flags

    def __getattr__(self, name: str) -> Any:
        value = vars(self)[name] = getattr(re.compile(*self._arguments), name)
        return value


def lazy_pattern[AnyStr: (bytes, str)](pattern: AnyStr, flags: int = 0) -> re.Pattern[AnyStr]:
    """Like `re.compile`, for a pattern that most commands load and few runs use.

    Call its methods: the functions of `re` do not accept it.
    """
    return cast("re.Pattern[AnyStr]", _LazyPattern(pattern, flags))
