"""Verbose logging (`-v`) to standard error.

Each line is an event name followed by `name=value` pairs. Values with special characters are quoted
as JSON strings.
"""

import re
from collections.abc import Callable
from typing import Final

import click

from springtide.base.verbosity import LogLevel, NullLogger, VerboseLogger
from springtide.cli.output.stderr import write_error

LEVEL_MAX: Final = 9
_PLAIN: Final = r"[\w.:/@%+\[\]<>()*,-]+"


class VerbosityParam(click.ParamType[int]):
    """A level from 0 to 9; a higher one means 9. kubectl's `-v=4` form is accepted."""

    name = "level"

    def get_metavar(self, param: click.Parameter, ctx: click.Context) -> str:
        return "0..9"

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> int:
        text = str(value).removeprefix("=")
        if not re.fullmatch("[0-9]{1,9}", text):
            self.fail(f"{text!r} is not a valid verbosity; use a number from 0 to 9.", param, ctx)
        return min(int(text), LEVEL_MAX)


def verbose_option[ResultT](command: Callable[..., ResultT]) -> Callable[..., ResultT]:
    """Add `-v`, passed to the command as `verbosity`."""
    return click.option(
        "-v",
        "--v",
        "verbosity",
        type=VerbosityParam(),
        default=0,
        show_default=True,
        help="Log level on standard error: 2 decisions, 4 their reasons, 6 HTTP requests, 8 "
        "redacted request and response bodies.",
    )(command)


class StderrLogger:
    """Prints events up to a verbosity level."""

    def __init__(self, verbosity: int) -> None:
        self._verbosity = verbosity

    def __call__(self, level: LogLevel, event: str, **fields: str | float) -> None:
        if self.hears(level):
            write_error(format_event(event, fields))

    def hears(self, level: LogLevel) -> bool:
        """Return whether events of the level are printed."""
        return level <= self._verbosity


def verbose_logger(verbosity: int) -> VerboseLogger:
    return StderrLogger(verbosity) if verbosity >= LogLevel.DECISION else NullLogger()


def format_event(event: str, fields: dict[str, str | float]) -> str:
    return " ".join([event, *(f"{name}={_value(value)}" for name, value in fields.items())])


def _value(value: str | float) -> str:
    text = str(value)
    if re.fullmatch(_PLAIN, text, re.ASCII):
        return text
    # Imported late to keep start-up fast.
    import json  # noqa: PLC0415

    return json.dumps(text, ensure_ascii=False)
