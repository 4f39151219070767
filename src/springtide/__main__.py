"""Entry points for `springtide`, `kubectl springtide` and `python -m springtide`."""

import gc
import os
import sys
from contextlib import contextmanager

from springtide.base.interrupts import is_interrupt

# An interrupt before `main` prints a traceback, and importing `typing` would double that time.
TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Final, NoReturn

INTERRUPTED: Final = 130
SHORT_LIVED: Final = frozenset({
    "plan", "why", "headroom", "replay", "groups", "profile", "snapshot", "completion", "version",
    "consolidate", "usage", "demo", "doctor", "--version", "--help", "-h",
})  # fmt: skip
"""Commands that keep their input until they exit, so garbage collection would only slow them down.

Every other command needs it: each connection to a server leaves reference cycles behind.
"""


def main() -> NoReturn:
    """Run the command line of this process and exit with its code."""
    if SHORT_LIVED.issuperset(sys.argv[1:2]) or sys.argv[1:3] == ["gang", "plan"]:
        gc.disable()
    try:
        with _exit_on_interrupt():
            from springtide.cli.main import main as run  # noqa: PLC0415

            run()
    finally:
        if not gc.isenabled():
            # The interpreter collects at exit even so, unless the objects are frozen.
            gc.freeze()


def complete() -> NoReturn:
    """Handle a completion request from kubectl."""
    gc.disable()
    with _exit_on_interrupt():
        from springtide.cli.main import complete as run  # noqa: PLC0415

        run()


@contextmanager
def _exit_on_interrupt() -> Iterator[None]:
    """Handle the interrupts that click does not see, such as those during imports and at exit."""
    print_unraisable = sys.unraisablehook

    def on_unraisable(event: sys.UnraisableHookArgs) -> None:
        # Python would print an interrupt in a finalizer or a weak reference's callback, and go on.
        if is_interrupt(event.exc_value):
            os._exit(INTERRUPTED)
        print_unraisable(event)

    sys.unraisablehook = on_unraisable
    try:
        yield
    except BaseException as error:
        # After an interrupt, `SystemExit` already has the right code.
        if isinstance(error, SystemExit) or not is_interrupt(error):
            raise
        sys.exit(INTERRUPTED)


if __name__ == "__main__":
    main()
