"""Detects the width, colour support and encoding of standard output."""

import codecs
import os
import re
import sys
from typing import Final

import click
import msgspec

from springtide.base.escaping import escape_lines

WIDTH_MIN: Final = 40
WIDTH_UNKNOWN: Final = 80
_STYLE: Final = re.compile(r"(\x1b\[(?:0|1|3[1-6])m)")
_CLEAR: Final = "\x1b[H\x1b[2J\x1b[3J"
_ASCII_FALLBACKS: Final = {"→": "->", "×": "x", "–": "-", "’": "'", "█": "#", "░": "."}


class Terminal(msgspec.Struct, frozen=True, kw_only=True):
    """Properties of standard output; `width` is None where lines may be of any length."""

    width: int | None = None
    has_colour: bool = False
    encoding: str = "utf-8"
    can_erase: bool = False

    @property
    def is_utf8(self) -> bool:
        return codecs.lookup(self.encoding).name == "utf-8"

    def write(self, text: str) -> None:
        """Print to standard output; control characters other than our own colours are escaped."""
        parts = _STYLE.split(text)
        parts[::2] = map(escape_lines, parts[::2])
        click.echo(self._encodable("".join(parts)), color=self.has_colour)

    def clear(self) -> None:
        """Erase the screen."""
        click.echo(_CLEAR, nl=False, color=self.has_colour)

    def _encodable(self, text: str) -> str:
        try:
            text.encode(self.encoding)
        except UnicodeEncodeError:
            for sign, plain in _ASCII_FALLBACKS.items():
                text = text.replace(sign, plain)
            return text.encode(self.encoding, "backslashreplace").decode(self.encoding)
        return text


def standard_output() -> Terminal:
    is_terminal = sys.stdout.isatty()
    has_controls = is_terminal and os.environ.get("TERM") != "dumb"
    return Terminal(
        width=max(WIDTH_MIN, _columns()) if is_terminal else None,
        has_colour=has_controls and not os.environ.get("NO_COLOR"),
        can_erase=has_controls,
        encoding=sys.stdout.encoding or "utf-8",
    )


def _columns() -> int:
    """Return the width that COLUMNS gives or the terminal has; 0 of either means unknown."""
    columns = os.environ.get("COLUMNS", "")
    if columns.isdecimal() and int(columns):
        return int(columns)
    try:
        return os.get_terminal_size(sys.stdout.fileno()).columns or WIDTH_UNKNOWN
    except OSError:
        return WIDTH_UNKNOWN
