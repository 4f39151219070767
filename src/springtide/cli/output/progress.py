"""A transient progress line on standard error, and the timings of a command.

The line appears after one second, and only on a terminal. A background thread polls the state, so
it updates during long steps and the work never blocks on the terminal.
"""

import os
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from types import TracebackType
from typing import Final, NamedTuple, Self, TextIO

from springtide.base.escaping import escape_controls
from springtide.cli.output.verbosity import verbose_logger
from springtide.edge.machine import MachineClock
from springtide.state.reporting.reporter import Reporter

QUIET_S: Final = 1.0
INTERVAL_S: Final = 0.2
WIDTH_MIN: Final = 20
WIDTH_UNKNOWN: Final = 80
# Carriage return, then erase to the end of the line.
ERASE: Final = "\r\x1b[K"
READING: Final = "Reading the input"
_MEGA: Final = 1_000_000


class CommandTimings(NamedTuple):
    reading_s: float
    computing_s: float


class Stopwatch:
    """Times the two phases of a command: reading its input, then computing its report."""

    def __init__(self) -> None:
        self.clock = MachineClock()
        self._started_s = self._read_s = self.clock.monotonic_s()

    def end_reading(self) -> None:
        self._read_s = self.clock.monotonic_s()

    def stop(self) -> CommandTimings:
        return CommandTimings(
            self._read_s - self._started_s, self.clock.monotonic_s() - self._read_s
        )


class ProgressState:
    """The current activity and its pod counts."""

    def __init__(self) -> None:
        self._activity = ""
        self._done = 0
        self._total = 0

    def begin(self, phase: str) -> None:
        """Start a new activity."""
        self._activity, self._done, self._total = phase, 0, 0

    def placed(self, done: int, total: int) -> None:
        """Record how many pods have been placed."""
        self._done, self._total = done, total

    def text(self, width: int) -> str:
        """Return the line, truncated below `width`, or an empty string if idle."""
        if not self._activity:
            return ""
        text = escape_controls(self._activity)
        if self._total:
            text += f", {self._done:,} of {self._total:,} pods placed"
        # A full line would wrap the cursor.
        return f"{text[: width - 2]}…"


class ProgressLine(ProgressState):
    """Displays the progress state. Use it as a context manager."""

    def __init__(self, stream: TextIO, *, is_shown: bool = True) -> None:
        super().__init__()
        self._stream = stream
        self._is_shown = is_shown
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._show, name="progress", daemon=True)

    def __enter__(self) -> Self:
        if self._is_shown:
            self._thread.start()
        return self

    def __exit__(
        self,
        exc_type: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._stopped.set()
        if self._is_shown:
            self._thread.join()

    def _show(self) -> None:
        shown = ""
        try:
            while not self._stopped.wait(INTERVAL_S if shown else QUIET_S):
                text = self.text(columns(self._stream))
                if text != shown:
                    self._write(f"{ERASE}{text}")
                shown = text
            if shown:
                self._write(ERASE)
        except OSError, ValueError:
            # The terminal was closed.
            return

    def _write(self, text: str) -> None:
        encoding = self._stream.encoding or "utf-8"
        self._stream.write(text.encode(encoding, "replace").decode(encoding))
        self._stream.flush()


def terminal_progress(*, is_enabled: bool) -> ProgressLine:
    """Return a progress line that is shown only if standard error is a terminal."""
    is_terminal = sys.stderr is not None and sys.stderr.isatty()
    return ProgressLine(sys.stderr, is_shown=is_enabled and is_terminal)


def reading_message(size_bytes: int) -> str:
    size_mb = size_bytes / _MEGA
    return f"Reading {size_mb:,.0f} MB" if size_mb >= 1 else READING


def columns(stream: TextIO) -> int:
    """Return the current terminal width, which can change during a run."""
    try:
        width = os.get_terminal_size(stream.fileno()).columns
    except OSError, ValueError:
        width = 0
    return max(WIDTH_MIN, width or WIDTH_UNKNOWN)


@contextmanager
def open_reporter(verbosity: int = 0) -> Iterator[Reporter]:
    """Yield a command's reporter. Verbose logs replace the progress line."""
    with terminal_progress(is_enabled=not verbosity) as progress:
        yield Reporter(progress, verbose_logger(verbosity))
