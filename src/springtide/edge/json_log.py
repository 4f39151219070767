"""Structured logging, with one JSON object per line."""

import logging
import sys
import traceback
from contextlib import suppress
from typing import Final, Protocol, TextIO

import msgspec

from springtide.base.clock import WallClock
from springtide.base.escaping import escape_controls
from springtide.base.timestamps import format_timestamp

_ENCODER: Final = msgspec.json.Encoder(enc_hook=str)


class Log(Protocol):
    """A structured logger. Implementations add the timestamp."""

    def __call__(self, event: str, *, is_fault: bool = False, **fields: object) -> None:
        """Log an event; `is_fault` selects the error level. Fields must not contain secrets.

        A field named `level` overrides the level, as in `level="warning"`.
        """
        ...


def log_exception(log: Log, where: str, error: BaseException, /, **fields: object) -> None:
    """Log an unexpected exception with its traceback."""
    log("bug", is_fault=True, where=where, **fields, message=repr(error), **_traceback(error))


def _traceback(error: BaseException | None) -> dict[str, str]:
    return {} if error is None else {"traceback": "".join(traceback.format_exception(error))}


class JsonLogger:
    """Writes to a stream, by default standard error, and ignores write errors."""

    def __init__(self, calendar: WallClock, stream: TextIO | None = None) -> None:
        self._wall_clock = calendar
        self._stream = stream

    def __call__(self, event: str, *, is_fault: bool = False, **fields: object) -> None:
        stream = sys.stderr if self._stream is None else self._stream
        if stream is None:
            return
        entry = {
            "time": self._now(),
            "level": "error" if is_fault else "info",
            "event": event,
            **fields,
        }
        with suppress(OSError, ValueError):
            stream.write(f"{escape_controls(_ENCODER.encode(entry).decode())}\n")
            stream.flush()

    def _now(self) -> str:
        second, micros = divmod(round(self._wall_clock.unix_s() * 1e6), 1_000_000)
        return f"{format_timestamp(second)[:-1]}.{micros // 1000:03d}Z"


class JsonLogHandler(logging.Handler):
    """Forwards warnings and errors from `logging` to a `JsonLogger`."""

    def __init__(self, lines: JsonLogger) -> None:
        super().__init__(logging.WARNING)
        self._logger = lines

    def emit(self, record: logging.LogRecord) -> None:
        self._logger(
            "library",
            is_fault=record.levelno >= logging.ERROR,
            logger=record.name,
            message=record.getMessage(),
            **_traceback(record.exc_info[1] if record.exc_info else None),
        )
