"""The table of measured use in `springtide usage`."""

from msgspec import UNSET, UnsetType

from springtide.apps.usage.report import MeasuredHours, MeasuredUse
from springtide.cli.headroom.table import gib
from springtide.cli.output.layout import TableStyle, paragraphs, sparse_table


def measured_table(use: MeasuredUse | UnsetType, by: str, style: TableStyle) -> list[str]:
    """Return the summary and the device-hours, by workload, by label or else by namespace."""
    if use is UNSET:
        return []
    by = by if by in {"workload", "label"} else "namespace"
    headers = (by.upper(), "HOURS ALLOCATED", "HOURS USED", "USE", "MEMORY IN USE")
    cells = [(row.name, *_hours(row), _memory(row)) for row in getattr(use, f"{by}s")]
    lines = sparse_table(headers, cells, style, optional=("HOURS USED",))
    return [*paragraphs([use.summary], style), *lines]


def _hours(row: MeasuredHours) -> tuple[str, str, str]:
    allocated, used = row.allocated_hours, row.used_hours
    if not allocated:
        return "-", "-", "unknown"
    return f"{allocated:,.1f}", f"{used:,.1f}", f"{used / allocated:.0%}"


def _memory(row: MeasuredHours) -> str:
    return f"{gib(row.memory_used_mib)} of {gib(row.memory_mib)} GiB" if row.memory_mib else "-"
