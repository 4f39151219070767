"""Tables and paragraphs. Without a width nothing is wrapped, which suits pipes.

Lines contain colour codes, which the writer strips for non-terminals. Control characters in the
given text are escaped, so apply colour afterwards.
"""

import textwrap
from collections.abc import Iterable, Sequence
from typing import Final

import click
import msgspec

from springtide.base.escaping import escape_controls

GAP: Final = "  "
WORD_MIN: Final = 16
"""Words up to this length are never broken."""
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
) -> list[str]:
    """Render a table truncated to the style's limit, or nothing if it has no rows."""
    all_rows = list(rows)
    if not all_rows:
        return []
    shown = all_rows[: style.rows_max]
    lines = table(
        headers, shown, width=style.width, first_colour=colour, has_headers=style.has_headers
    )
    omitted = len(all_rows) - len(shown)
    return [*lines, f"... and {omitted} more; -o wide lists them."] if omitted else lines


def table(
    headers: Sequence[str],
    rows: Sequence[Sequence[str]],
    *,
    width: int | None,
    first_colour: str | None = None,
    has_headers: bool = True,
) -> list[str]:
    """Render a table, wrapping cells within their columns."""
    shown = [list(headers), *rows] if has_headers else list(rows)
    shown = [[escape_controls(cell) for cell in row] for row in shown]
    widths = _widths(shown, width)
    lines: list[str] = []
    for number, row in enumerate(shown):
        is_header = has_headers and number == 0
        cells = [_wrap(cell, size) for cell, size in zip(row, widths, strict=True)]
        for level in range(max(map(len, cells))):
            parts = [cell[level] if level < len(cell) else "" for cell in cells]
            lines.append(_line(parts, widths, is_header=is_header, first_colour=first_colour))
    return lines


def paragraph(text: str, *, width: int | None, indent: str = "") -> list[str]:
    """Return the text as lines no wider than the width."""
    text = escape_controls(text)
    if width is None:
        return [indent + text]
    return textwrap.wrap(
        text,
        width,
        initial_indent=indent,
        subsequent_indent=indent,
        break_long_words=False,
        break_on_hyphens=False,
    )


def _line(
    parts: Sequence[str], widths: Sequence[int], *, is_header: bool, first_colour: str | None
) -> str:
    padded = [part.ljust(size) for part, size in zip(parts, widths, strict=True)]
    padded[-1] = parts[-1]
    if is_header:
        return click.style(GAP.join(padded).rstrip(), bold=True)
    bare = parts[0]
    if first_colour is not None and bare:
        padded[0] = click.style(bare, fg=first_colour) + " " * (len(padded[0]) - len(bare))
    return GAP.join(padded).rstrip()


def _widths(rows: Sequence[Sequence[str]], width: int | None) -> list[int]:
    """Return the column widths, shrinking the widest until the table fits.

    Long words are split in two only if that makes it fit: an overlong line is easier to read than a
    name in many pieces.
    """
    columns = list(zip(*rows, strict=True))
    widths = [max(map(len, column)) for column in columns]
    if width is None:
        return widths
    minimums = [max(map(_widest, column)) for column in columns]
    available = width - len(GAP) * (len(widths) - 1)
    whole = _shrink(widths, minimums, available)
    halves = _shrink(
        whole, [max(min(size, WORD_MIN), -(-size // 2)) for size in minimums], available
    )
    return halves if sum(halves) <= available else whole


def _widest(cell: str) -> int:
    """Return the length of a cell's longest word, counting the first one's indent."""
    indent = len(cell) - len(cell.lstrip())
    first, *others = cell.split() or [""]
    return max([indent + len(first), *map(len, others)])


def _shrink(widths: Sequence[int], minimums: Sequence[int], available: int) -> list[int]:
    """Shrink the widest columns until they fit or reach their minimum."""
    shrunk = list(widths)
    for _ in range(sum(widths) - available):
        shrinkable = [index for index, size in enumerate(shrunk) if size > minimums[index]]
        if not shrinkable:
            break
        shrunk[max(shrinkable, key=lambda index: (shrunk[index], index))] -= 1
    return shrunk


def _wrap(cell: str, size: int) -> list[str]:
    if len(cell) <= size:
        return [cell]
    is_broken = max(map(len, cell.split())) > size
    return textwrap.wrap(cell, size, break_long_words=True, break_on_hyphens=is_broken)
