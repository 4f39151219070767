"""A tolerant CSV reader whose errors give the line and column.

Columns may be in any order and case, separated by commas, semicolons, tabs or bars. Titles,
comments, empty rows and columns, and surrounding spaces are skipped. Missing, misspelt or duplicate
columns, rows of the wrong width and encodings other than UTF-8 and UTF-16 are errors.
"""

import csv
import io
import re
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final

from springtide.base.suggestions import closest_match
from springtide.wire.errors import InvalidDocumentError, MalformedDocumentError
from springtide.wire.source import to_utf8

AMOUNT_MAX: Final = 2**40
"""Exceeds any node's capacity, and a million such values still sum exactly."""
SHOWN_CHARACTERS_MAX: Final = 40
_INTEGER: Final = re.compile(r"[0-9]{1,15}(?:[.,]00?)?|[0-9](?:[.,][0-9]{1,14})?[eE]\+?[0-9]{1,2}")
"""pandas writes 8 as 8.0, and R writes 1e+05. 8.000 is ambiguous and rejected."""
_DELIMITERS: Final = ",;\t|"
_TITLE_LINES_MAX: Final = 20


class CsvRow:
    """A row whose cells are accessed by column name."""

    __slots__ = ("_cells", "_columns", "_source", "line")

    def __init__(
        self, cells: list[str], *, columns: dict[str, int], source: str, line: int
    ) -> None:
        self._cells = cells
        self._columns = columns
        self._source = source
        self.line = line

    def text(self, column: str) -> str:
        """Return a cell, or an empty string if the column is absent."""
        index = self._columns.get(column)
        return "" if index is None else self._cells[index]

    def has(self, column: str) -> bool:
        return column in self._columns

    def required_text(self, column: str) -> str:
        """Return a cell that must not be empty."""
        text = self.text(column)
        if not text.strip():
            raise self.error(column, "the cell is empty; enter a name.")
        return text

    def amount(self, column: str, *, at_most: int = AMOUNT_MAX) -> int:
        """Return a cell as a non-negative integer."""
        text = self.text(column)
        if _INTEGER.fullmatch(text):
            number = float(text.replace(",", "."))
            if number.is_integer() and number <= at_most:
                return int(number)
        reason = f"{quote_cell(text)} is not an integer from 0 to {at_most:,}; correct the cell."
        raise self.error(column, reason)

    def optional_amount(self, column: str) -> int | None:
        """Return a cell as an integer, or None if it is empty."""
        return self.amount(column) if self.text(column) else None

    def error(self, column: str, reason: str) -> InvalidDocumentError:
        """Return an error located at one cell."""
        return InvalidDocumentError(self._source, line=self.line, field=column, reason=reason)


def read_rows(
    data: bytes, *, source: str, required: Sequence[str], optional: Sequence[str] = ()
) -> Iterator[CsvRow]:
    """Yield the rows below the header, or raise a DocumentError."""
    text = _text(data, source)
    skipped, delimiter = _find_header(text, required)
    lines = _records(text, source, skipped=skipped, delimiter=delimiter)
    line, header = next(lines, (1, []))
    names = [_column_name(cell) for cell in header]
    columns = _columns(names, source=source, line=line, required=required, optional=optional)
    # An unnamed first column is the index that pandas and R write.
    unnamed = [index for index, name in enumerate(names) if index and not name]
    width = max(columns.values()) + 1
    is_empty = True
    for line, cells in lines:
        if cells == header:
            continue
        extra = [*cells[width:], *(cells[index] for index in unnamed if index < len(cells))]
        if len(cells) < width or any(extra):
            reason = f"the row has {len(cells)} cells for {len(columns)} columns;"
            remedy = f"separate cells with {delimiter!r}, and quote cells that contain it."
            raise MalformedDocumentError(source, line=line, reason=reason, remedy=remedy)
        is_empty = False
        yield CsvRow(cells, columns=columns, source=source, line=line)
    if is_empty:
        reason = "the table has no rows; check whether the file is truncated."
        raise InvalidDocumentError(source, line=line, field="", reason=reason)


def quote_cell(text: str) -> str:
    """Truncate and quote a cell for an error message."""
    if len(text) > SHOWN_CHARACTERS_MAX:
        text = text[:SHOWN_CHARACTERS_MAX] + "…"
    return repr(text)


def _text(data: bytes, source: str) -> str:
    data = to_utf8(data)
    try:
        return data.decode()
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
        remedy = "save the file as UTF-8."
        raise MalformedDocumentError(
            source, line=line, reason="the text is not UTF-8;", remedy=remedy
        ) from error


def _column_name(cell: str) -> str:
    return re.sub(r"[\s-]+", "_", cell.strip().strip('"').strip().lower())


def _find_header(text: str, required: Sequence[str]) -> tuple[int, str]:
    """Return the index and the delimiter of the first line that names the most required columns."""
    matches = {
        (index, delimiter): len({*map(_column_name, line.split(delimiter))} & {*required})
        for index, line in enumerate(islice(io.StringIO(text, newline=""), _TITLE_LINES_MAX))
        for delimiter in _DELIMITERS
    }
    return max(matches, key=matches.__getitem__, default=(0, ","))


def _records(
    text: str, source: str, *, skipped: int, delimiter: str
) -> Iterator[tuple[int, list[str]]]:
    """Yield the last line number and the cells of each non-blank record."""
    lines = (line.rstrip("\r\n ") + "\n" for line in io.StringIO(text, newline=""))
    for number, title in enumerate(islice(lines, skipped), 1):
        if sum(cell.strip().isdecimal() for cell in title.split(delimiter)) > 1:
            reason, remedy = "a row comes before the header;", "move the header to the top."
            raise MalformedDocumentError(source, line=number, reason=reason, remedy=remedy)
    reader = csv.reader(lines, delimiter=delimiter, skipinitialspace=True, strict=True)
    try:
        for record in reader:
            cells = [cell.strip() for cell in record]
            if any(cells[1:]) or (any(cells) and not cells[0].startswith(("#", "```"))):
                yield skipped + reader.line_num, cells
    except csv.Error as error:
        remedy = "close all quotes, and double any quote inside a cell."
        raise MalformedDocumentError(
            source,
            line=skipped + reader.line_num,
            reason=f"invalid CSV: {error};",
            remedy=remedy,
        ) from error


def _columns(
    header: list[str], *, source: str, line: int, required: Sequence[str], optional: Sequence[str]
) -> dict[str, int]:
    columns = {name: index for index, name in enumerate(header) if name}

    def column_error(name: str, reason: str) -> InvalidDocumentError:
        return InvalidDocumentError(source, line=line, field=name, reason=reason)

    for name in required:
        if name not in columns:
            reason = f"the column is missing; the first line must name {', '.join(required)}."
            raise column_error(name, reason)
    absent = [name for name in optional if name not in columns]
    for name in columns:
        # Other columns are ignored, unless they may be a misspelling.
        if name not in required and name not in optional and closest_match(name, absent):
            known = ", ".join([*required, *optional])
            raise column_error(
                quote_cell(name), f"unknown column; remove it, or use one of {known}."
            )
        if header.count(name) > 1:
            raise column_error(name, "duplicate column; remove one of them.")
    return columns


class UniqueNames:
    """Checks that the names in a column are unique."""

    def __init__(self, column: str) -> None:
        self._column = column
        self._lines: dict[str, int] = {}

    def add(self, row: CsvRow) -> str:
        """Return the row's name, or raise InvalidDocumentError for a duplicate."""
        name = row.required_text(self._column)
        if name.lower() in {"total", "totals", "grand total"}:
            raise row.error(self._column, "this looks like a row of totals; remove or rename it.")
        first = self._lines.setdefault(name, row.line)
        if first != row.line:
            reason = f"{quote_cell(name)} already appears on line {first}; rename one of them."
            raise row.error(self._column, reason)
        return name
