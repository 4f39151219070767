"""Tables and paragraphs. Without a width nothing is wrapped, which suits pipes.

Lines contain colour codes, which the writer strips for non-terminals. Control characters in the
given text are escaped, so apply colour afterwards.
"""

import re
import textwrap
from collections.abc import Iterable, Mapping, Sequence
from itertools import zip_longest
from typing import Final

import click
import msgspec

from springtide.base.escaping import escape_controls

GAP: Final = "  "
INDENT: Final = "  "
PROSE_MIN: Final = 40
"""The narrowest column in which text is wrapped."""
LINES_MAX: Final = 3
"""Text that needs more lines in its column goes below the row."""
ROWS_MAX: Final = 20
NARROW_WIDTH: Final = 100


class TableStyle(msgspec.Struct, frozen=True, kw_only=True):
    """Layout options; a `width` of None disables wrapping, and `limit` overrides the row limit."""

    is_wide: bool = False
    has_headers: bool = True
    has_warnings: bool = False
    width: int | None = None
    limit: int | None = None

    @property
    def is_narrow(self) -> bool:
        """Return whether optional columns should be dropped."""
        return self.width is not None and self.width < NARROW_WIDTH

    @property
    def rows_max(self) -> int | None:
        """Return the row limit of a section, or None for no limit."""
        return self.max_items(ROWS_MAX) if self.limit is None else self.limit

    def max_items(self, count: int) -> int | None:
        """Return the item limit of a list, or None for no limit."""
        return None if self.is_wide else count


def rows_table(
    headers: Sequence[str],
    rows: Iterable[Sequence[str]],
    style: TableStyle,
    *,
    colour: str | None = None,
    colours: Mapping[str, str] | None = None,
    optional: Sequence[str] = (),
) -> list[str]:
    """Render a table truncated to the style's limit, or nothing if it has no rows.

    The columns whose headers are in `optional` are dropped, in that order, until the table fits.
    `-o wide` keeps them.
    """
    all_rows = list(rows)
    if not all_rows:
        return []
    shown = all_rows[: style.rows_max]
    for header in () if style.is_wide else optional:
        if header in headers and not _fits([headers, *shown], style.width):
            index = headers.index(header)
            headers = [*headers[:index], *headers[index + 1 :]]
            shown = [[*row[:index], *row[index + 1 :]] for row in shown]
    lines = table(
        headers,
        shown,
        width=style.width,
        first_colour=colour,
        colours=colours,
        has_headers=style.has_headers,
    )
    omitted = len(all_rows) - len(shown)
    return [*lines, f"... and {omitted} more; -o wide lists them."] if omitted else lines


def sparse_table(
    headers: Sequence[str],
    rows: Iterable[Sequence[str]],
    style: TableStyle,
    *,
    colour: str | None = None,
    optional: Sequence[str] = (),
) -> list[str]:
    """Render a table as `rows_table` does, without the columns that have no value."""
    columns = [item for item in zip(headers, *rows, strict=True) if set(item[1:]) - {"", "-"}]
    head, *body = list(zip(*columns, strict=True)) or [()]
    return rows_table(head, body, style, colour=colour, optional=optional)


def price_header(currency: str) -> str:
    """Return the header of a column of hourly prices."""
    return f"{currency}/HOUR" if currency else "PER HOUR"


def table(
    headers: Sequence[str],
    rows: Sequence[Sequence[str]],
    *,
    width: int | None,
    first_colour: str | None = None,
    colours: Mapping[str, str] | None = None,
    has_headers: bool = True,
    is_comparison: bool = False,
) -> list[str]:
    """Render a table in which no word is ever broken. `colours` are those of cells, by their text.

    Only the last column wraps, if it has room for prose. Otherwise the columns that do not fit
    become an indented line below each row. The columns of a comparison stay side by side, and wrap.
    """
    shown = [list(headers), *rows] if has_headers else list(rows)
    shown = [[escape_controls(cell) for cell in row] for row in shown]
    widths = _shared_widths(shown, width) if is_comparison else _widths(shown, width)
    count = len(widths)
    # A column of sentences alone needs no label.
    is_prose = count == len(headers) - 1 and max(len(row[-1]) for row in shown) >= PROSE_MIN
    lines: list[str] = []
    for number, row in enumerate(shown):
        is_header = has_headers and number == 0
        tints = [(colours or {}).get(cell) for cell in row[:count]]
        tints[0] = tints[0] or first_colour
        for parts in zip_longest(*map(_wrap, row, widths, strict=False), fillvalue=""):
            line = _line(parts, widths, () if is_header else tints)
            lines.append(click.style(line, bold=True) if is_header else line)
        labelled = (
            f"{header.lower()}: {cell}"
            for header, cell in zip(headers[count:], row[count:], strict=True)
            if cell
        )
        if not is_header and (below := row[-1] if is_prose else "; ".join(labelled)):
            lines += paragraph(below, width=width, indent=INDENT)
    return lines


def paragraph(text: str, *, width: int | None, indent: str = "") -> list[str]:
    """Return the text as lines no wider than the width, unless a single word is."""
    text = escape_controls(text)
    if width is None:
        return [indent + text]
    return [indent + line for line in _wrap(text, width - len(indent)) if line]


def paragraphs(texts: Iterable[str], style: TableStyle) -> list[str]:
    """Return the lines of these texts, each starting on its own."""
    return [line for text in texts for line in paragraph(text, width=style.width)]


def headline(text: str, style: TableStyle, *, colour: str | None = None) -> list[str]:
    """Return the sentence that a report starts with, in bold."""
    return [click.style(line, fg=colour, bold=True) for line in paragraph(text, width=style.width)]


def _line(cells: Sequence[str], widths: Sequence[int], colours: Sequence[str | None]) -> str:
    parts = (
        (click.style(cell, fg=colour) if colour and cell else cell) + " " * (size - len(cell))
        for cell, size, colour in zip_longest(cells, widths, colours)
    )
    return GAP.join(parts).rstrip()


def _fits(rows: Sequence[Sequence[str]], width: int | None) -> bool:
    return len(_widths(rows, width)) == len(rows[0])


def _widths(rows: Sequence[Sequence[str]], width: int | None) -> list[int]:
    """Return the widths of the leading columns that fit. There is always one."""
    columns = list(zip(*rows, strict=True))
    widths: list[int] = []
    for index, column in enumerate(columns):
        size = max(map(len, column))
        room = size if width is None else width - sum(widths) - len(GAP) * index
        if size <= room:
            widths.append(size)
            continue
        needed = max(*map(_longest_word, column), PROSE_MIN, size / LINES_MAX)
        is_prose = index == len(columns) - 1 and room >= needed
        return [*widths, room] if is_prose or not widths else widths
    return widths


def _shared_widths(rows: Sequence[Sequence[str]], width: int | None) -> list[int]:
    """Return the widths of all columns, shrinking the widest down to its longest word."""
    columns = list(zip(*rows, strict=True))
    widths = [max(map(len, column)) for column in columns]
    minimums = [max(map(_longest_word, column)) for column in columns]
    for _ in range(0 if width is None else sum(widths) + len(GAP) * len(widths[1:]) - width):
        shrinkable = [index for index, size in enumerate(widths) if size > minimums[index]]
        if shrinkable:
            widths[max(shrinkable, key=lambda index: (widths[index], index))] -= 1
    return widths


def _longest_word(cell: str) -> int:
    """Return the length of a cell's longest word, counting the first one's indent."""
    first, *others = cell.split() or [""]
    return max([len(cell) - len(cell.lstrip()) + len(first), *map(len, others)])


def _wrap(text: str, size: int) -> list[str]:
    if len(text) <= size:
        return [text]
    # A command stays on one line if it can, so that it can be copied. The text has no NUL.
    text = re.sub("`[^`]*`", lambda m: m[0].replace(" ", "\0") if len(m[0]) < size else m[0], text)
    lines = textwrap.wrap(text, size, break_long_words=False, break_on_hyphens=False)
    return [line.replace("\0", " ") for line in lines] or [""]
