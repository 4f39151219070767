"""Exit codes, and the exception that carries one."""

from typing import Final

from springtide.base.errors import SpringtideError

INCOMPLETE: Final = 1
USAGE: Final = 2
UNREACHABLE: Final = 3
DENIED: Final = 4
# EX_SOFTWARE of sysexits.h.
INTERNAL_ERROR: Final = 70
INTERRUPTED: Final = 130
# 128 + SIGPIPE, as shells report it.
BROKEN_PIPE: Final = 141


class CommandError(SpringtideError):
    """Ends the command with a message on standard error and this exit code."""

    def __init__(self, message: str, code: int) -> None:
        super().__init__(message)
        self.code = code
