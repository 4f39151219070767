"""Text and CSV output of `springtide usage`."""

from collections.abc import Iterable, Sequence
from typing import Final

import msgspec

from springtide.apps.usage.report import ConsumerUsage, DeviceUsage, NodeUsage, UsageReport
from springtide.cli.headroom.table import gib
from springtide.cli.output.formats import format_csv
from springtide.cli.output.layout import TableStyle, paragraphs, rows_table
from springtide.cli.output.notes import footer, note_lines, summary_lines
from springtide.cli.output.progress import CommandTimings
from springtide.state.reporting.text import format_price, format_sources

_NONE: Final = "-"
_COUNTS: Final = (
    "DEVICES",
    "ALLOCATED",
    "IDLE",
    "UNAVAILABLE",
    "MEMORY",
    "PER HOUR",
    "IDLE PER HOUR",
)
_ROW_TYPES: Final[dict[str, type[msgspec.Struct]]] = {"model": DeviceUsage, "node": NodeUsage}


def render(report: UsageReport, by: str, timings: CommandTimings, style: TableStyle) -> str:
    models = [(row.name, *_counts(row)) for row in report.models]
    faults = [
        (node.name, node.status, f"{node.problem} {node.remedy}")
        for node in report.nodes
        if node.problem
    ]
    sources = [format_sources(report.price_sources)] if report.price_sources else []
    sections = (
        summary_lines(report.summary, report.problems, style),
        _table(("MODEL", *_COUNTS), models, style),
        _breakdown(report, by, style),
        rows_table(("NODE", "STATUS", "PROBLEM"), faults, style, colour="yellow"),
        [*paragraphs(sources, style), *note_lines(report.input, style)],
        footer(report.input.objects, report.problems, timings, style, verb="Counted"),
    )
    return "\n\n".join("\n".join(lines) for lines in sections if lines)


def as_csv(report: UsageReport, by: str, *, has_headers: bool) -> str:
    """Return one list of the report, with the field names of its JSON form."""
    fields = msgspec.structs.fields(_ROW_TYPES.get(by, ConsumerUsage))
    rows = ([_csv_cell(getattr(row, field.name)) for field in fields] for row in _rows(report, by))
    return format_csv([field.encode_name for field in fields], rows, has_headers=has_headers)


def _rows(report: UsageReport, by: str) -> Sequence[msgspec.Struct]:
    rows: Sequence[msgspec.Struct] = getattr(report, f"{by}s")
    return rows


def _csv_cell(value: object) -> str:
    if isinstance(value, tuple):
        return " + ".join(value)
    return "" if value is None else str(value)


def _breakdown(report: UsageReport, by: str, style: TableStyle) -> list[str]:
    if by == "model":
        return []
    if by == "node":
        nodes = [(node.name, node.group, node.status, *_counts(node)) for node in report.nodes]
        return _table(("NODE", "GROUP", "STATUS", *_COUNTS), nodes, style)
    rows = [
        (
            row.name,
            str(row.pods),
            f"{row.devices:.2f}".rstrip("0").removesuffix("."),
            f"{gib(row.memory_mib)} GiB" if row.memory_mib else _NONE,
            _price(row.price),
            ", ".join(row.models),
        )
        for row in _rows(report, by)
        if isinstance(row, ConsumerUsage)
    ]
    headers = (by.upper(), "PODS", "DEVICES", "MEMORY", "PER HOUR", "MODELS")
    return _table(headers, rows, style) or [f"No {by} holds a device."]


def _counts(row: DeviceUsage) -> tuple[str, ...]:
    memory = f"{gib(row.memory_allocated_mib)} of {gib(row.memory_mib)} GiB"
    return (
        *map(str, (row.devices, row.allocated, row.idle, row.unavailable)),
        memory if row.memory_mib else _NONE,
        _price(row.price),
        _price(None if row.price is None else row.idle_price),
    )


def _price(price: float | None) -> str:
    return _NONE if price is None else format_price(price)


def _table(headers: Sequence[str], rows: Iterable[Sequence[str]], style: TableStyle) -> list[str]:
    """Render a table without its empty columns."""
    columns = [item for item in zip(headers, *rows, strict=True) if set(item[1:]) - {_NONE}]
    head, *body = list(zip(*columns, strict=True)) or [()]
    return rows_table(head, body, style)
