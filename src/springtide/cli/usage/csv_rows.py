"""CSV output of `springtide usage`."""

from collections.abc import Sequence
from typing import Final

import msgspec

from springtide.apps.usage.report import (
    ConsumerUsage,
    MeasuredHours,
    ModelUsage,
    NodeUsage,
    UsageReport,
)
from springtide.cli.output.formats import format_csv

_ROW_TYPES: Final[dict[str, type[msgspec.Struct]]] = {"model": ModelUsage, "node": NodeUsage}
_MEASURED: Final = {
    "allocatedHours": "allocated_hours",
    "usedHours": "used_hours",
    "allocatedCost": "allocated_cost",
    "usedCost": "used_cost",
    "unpricedHours": "unpriced_hours",
    "memoryUsedMib": "memory_used_mib",
}


def as_csv(report: UsageReport, by: str, *, has_headers: bool) -> str:
    """Return one list of the report, with the field names of its JSON form, and its measured hours."""
    fields = msgspec.structs.fields(_ROW_TYPES.get(by, ConsumerUsage))
    columns = [field.encode_name for field in fields]
    rows = list(getattr(report, f"{by}s"))
    measured: Sequence[MeasuredHours] | None = getattr(report.measured, f"{by}s", None)
    hours = {row.name: row for row in measured or ()}
    # Those whose pods have all ended hold nothing now.
    rows += (_holds_nothing(name) for name in sorted(hours.keys() - {row.name for row in rows}))
    cells = [[_cell(getattr(row, field.name)) for field in fields] for row in rows]
    if measured is not None and report.measured:
        columns += ("start", "end", *_MEASURED)
        for row, line in zip(rows, cells, strict=True):
            line.extend((report.measured.start, report.measured.end))
            found = hours.get(row.name)
            line.extend(_cell(getattr(found, name, None)) for name in _MEASURED.values())
    return format_csv(columns, cells, has_headers=has_headers)


def _holds_nothing(name: str) -> ConsumerUsage:
    return ConsumerUsage(
        name=name, pods=0, devices=0.0, memory_mib=0, price=0.0, models=(), known_price=0.0
    )


def _cell(value: object) -> str:
    if isinstance(value, tuple):
        return " + ".join(value)
    return "" if value is None else str(value)
