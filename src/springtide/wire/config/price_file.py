"""Reads a price file: a table of hourly prices, as typed or as a spreadsheet saves it."""

import csv
import re
import unicodedata
from collections.abc import Iterator, Sequence
from typing import Final, TextIO

from springtide.base.suggestions import closest_match
from springtide.model.prices import ON_DEMAND, RESERVED, SPOT, PriceSettings
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.source import InputSource, open_text

_COLUMNS: Final = ("instance_type", "group", "price", "capacity_type", "region", "note")
_HEADER: Final = "start the table with the header instance_type,price or group,price."
_DELIMITERS: Final = ",;\t|"
_CAPACITY_TYPES: Final = {"": ON_DEMAND, "ondemand": ON_DEMAND, "spot": SPOT, "reserved": RESERVED}
_NOTE: Final = r"(note|comment|remark|description)s?"
_NAME: Final = r"[A-Za-z0-9][A-Za-z0-9_.-]*"
_NUMBER: Final = (
    r"(?:\$|USD)? ?\+?((?:[0-9]{1,9}(?:[.,][0-9]*)?|\.[0-9]+)(?:[eE][+-]?0?[0-6])?) ?(?:\$|USD)?"
)
_THOUSANDS: Final = r"[1-9][0-9]{0,2},[0-9]{3}"
_START_BYTES: Final = 1 << 20
"""The header is looked for in this much of the file."""
_ROW_CHARS_MAX: Final = 1 << 20


def read_price_file(source: InputSource) -> PriceSettings:
    """Return the file's prices, or raise InvalidDocumentError with the line and the remedy."""
    return _PriceFileReader(source).read()


class _PriceFileReader:
    """Reads one file row by row; `_line` is the line that errors refer to."""

    def __init__(self, source: InputSource) -> None:
        self._source = source
        self._name = source.name
        self._line = 1
        self._row_chars = 0
        self._has_decimal_comma = False
        self._ambiguous: InvalidDocumentError | None = None
        """The first price such as 1,006. It is an error unless another row has a decimal comma."""

    def read(self) -> PriceSettings:
        rows = self._rows(open_text(self._source), self._delimiter())
        header = next(filter(_is_header, rows))
        header_line, columns = self._line, self._columns(header)
        by_group: dict[str, float] = {}
        by_type: dict[tuple[str, str, str], float] = {}
        seen: dict[object, tuple[int, float]] = {}
        for cells in rows:
            if cells == header:
                continue
            row = self._record(columns, cells)
            key, price = self._key(row), self._price(row.get("price", ""))
            line, earlier = seen.setdefault(key, (self._line, price))
            if earlier != price:
                reason = f"line {line} gives the same nodes the price {earlier:g}; remove one of the rows."
                raise self._error("price", reason)
            if isinstance(key, str):
                by_group[key] = price
            else:
                by_type[key] = price
        if not seen:
            self._line = header_line
            raise self._error("", "the table has no prices; add a row below the header.")
        if self._ambiguous is not None and not self._has_decimal_comma:
            raise self._ambiguous
        return PriceSettings(source=self._name, by_type=by_type, by_group=by_group)

    def _delimiter(self) -> str:
        """Return the delimiter under which the start of the file has a header."""
        start = InputSource(self._name, self._source.data[:_START_BYTES])
        for delimiter in _DELIMITERS:
            if ord(delimiter) not in start.data:
                continue
            if any(map(_is_header, self._rows(open_text(start), delimiter))):
                return delimiter
        self._line = 1
        if len(start.data) == _START_BYTES:
            reason = f"the first {_START_BYTES >> 20} MiB has no CSV table of prices; {_HEADER}"
            raise self._error("", reason)
        raise self._error("", f"the file is not a CSV table of prices; {_HEADER}")

    def _rows(self, text: TextIO, delimiter: str) -> Iterator[list[str]]:
        reader = csv.reader(self._lines(text), delimiter=delimiter, skipinitialspace=True)
        swallowed_row = re.compile(rf"\n[^\n]*{re.escape(delimiter)}")
        self._line, self._row_chars = 1, 0
        try:
            for row in reader:
                cells = [_clean(cell) for cell in row]
                # An open quote would swallow the rows that follow, even in a note.
                if any(map(swallowed_row.search, row)):
                    raise self._error("", "a quote is not closed on its line; close or remove it.")
                if any(cells) and not cells[0].startswith("#"):
                    yield cells
                self._line, self._row_chars = reader.line_num + 1, 0
        except csv.Error as error:
            raise self._error("", f"{error}; save the table as CSV again.") from error

    def _lines(self, text: TextIO) -> Iterator[str]:
        # `csv` holds a whole row in memory, and quotes let a row span lines.
        while line := text.readline(_ROW_CHARS_MAX + 1):
            self._row_chars += len(line)
            if self._row_chars > _ROW_CHARS_MAX:
                reason = f"the row is longer than {_ROW_CHARS_MAX:,} characters; put each price on a line."
                raise self._error("", reason)
            yield line

    def _columns(self, header: Sequence[str]) -> list[str]:
        columns = [_column(cell) for cell in header]
        for cell, column in zip(header, columns, strict=True):
            if column and column not in _COLUMNS:
                close = closest_match(column, _COLUMNS)
                hint = f' (did you mean "{close}"?)' if close else ""
                reason = f'unknown column "{cell}"{hint}; remove it, or use one of {", ".join(_COLUMNS)}.'
                raise self._error("", reason)
            if column not in {"", "note"} and columns.count(column) > 1:
                raise self._error("", f'the column "{cell}" is repeated; remove one.')
        if "price" not in columns or {"instance_type", "group"}.isdisjoint(columns):
            raise self._error("", f"a column is missing; {_HEADER}")
        return columns

    def _record(self, columns: Sequence[str], cells: Sequence[str]) -> dict[str, str]:
        for index, cell in enumerate(cells):
            if cell and not any(columns[index : index + 1]):
                reason = f'"{cell}" is in no named column; name the column, or write decimals with a point.'
                raise self._error("", reason)
        if any(columns[len(cells) :]):
            reason = "the row has fewer cells than the header; keep the delimiters of empty cells."
            raise self._error("", reason)
        return dict(zip(columns, cells, strict=False))

    def _key(self, row: dict[str, str]) -> str | tuple[str, str, str]:
        """Return the name of a group, or a key of `PriceSettings.by_type`."""
        name, capacity, region = (
            row.get(column, "") for column in ("instance_type", "capacity_type", "region")
        )
        if group := row.get("group"):
            if name or capacity or region:
                reason = (
                    "a group has one price; leave instance_type, capacity_type and region empty."
                )
                raise self._error("group", reason)
            return group
        if not re.fullmatch(_NAME, name):
            reason = f'"{name}" is not an instance type; use a name such as g5.xlarge, or remove the row.'
            raise self._error("instance_type", reason)
        if region and not re.fullmatch(_NAME, region):
            raise self._error(
                "region", f'"{region}" is not a region; use a name such as eu-west-1.'
            )
        known = _CAPACITY_TYPES.get(re.sub(r"[-_ ]", "", capacity.lower()))
        if known is None:
            raise self._error(
                "capacity_type", f'"{capacity}" is unknown; use on-demand, spot or reserved.'
            )
        return name.lower(), known, region.lower()

    def _price(self, text: str) -> float:
        match = re.fullmatch(_NUMBER, text)
        if match is None:
            reason = f'"{text}" is not a price; use the hourly price of a node, such as 1.25, or remove the row.'
            raise self._error("price", reason)
        number = match[1]
        if re.fullmatch(_THOUSANDS, number):
            reason = f'"{text}" is ambiguous; write {number.replace(",", ".")} or {number.replace(",", "")}.'
            self._ambiguous = self._ambiguous or self._error("price", reason)
        elif re.fullmatch(r"[0-9]+,[0-9]+", number):
            self._has_decimal_comma = True
        return float(number.replace(",", "."))

    def _error(self, field: str, reason: str) -> InvalidDocumentError:
        return InvalidDocumentError(self._name, line=self._line, field=field, reason=reason)


def _is_header(cells: Sequence[str]) -> bool:
    is_title = sum(map(bool, cells)) == 1
    return not is_title and any(_column(cell) in _COLUMNS for cell in cells)


def _clean(cell: str) -> str:
    """Remove padding and invisible characters, and fold non-breaking spaces and full-width forms."""
    if cell.isascii():
        return cell.strip()
    text = unicodedata.normalize("NFKC", cell)
    return "".join(char for char in text if unicodedata.category(char) != "Cf").strip()


def _column(cell: str) -> str:
    """Return a header cell as it is spelled in `_COLUMNS`: `Instance type` is `instance_type`."""
    words = re.sub(r"(?<=[a-z])(?=[A-Z])", " ", cell).lower()
    name = "_".join(re.split(r"[-_\s]+", words))
    return "note" if re.fullmatch(_NOTE, name) else name
