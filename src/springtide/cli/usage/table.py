"""Text and CSV output of `springtide usage`."""

from collections.abc import Sequence
from typing import Final

from springtide.apps.usage.report import (
    ConsumerUsage,
    DeviceUsage,
    ModelUsage,
    UsageReport,
    WasteKind,
)
from springtide.cli.headroom.table import gib
from springtide.cli.output.layout import (
    TableStyle,
    paragraphs,
    price_header,
    rows_table,
    sparse_table,
)
from springtide.cli.output.notes import footer, note_lines, summary_lines
from springtide.cli.output.progress import CommandTimings
from springtide.cli.usage.measured import measured_table
from springtide.cli.usage.waste import bill_table, doubt_table, waste_table
from springtide.state.reporting.text import format_devices, format_price, format_sources

_NONE: Final = "-"
_COUNTS: Final = ("DEVICES", "ALLOCATED", "IDLE", "UNAVAILABLE", "MEMORY")


def render(
    report: UsageReport,
    by: str,
    timings: CommandTimings,
    style: TableStyle,
    *,
    is_filtered: bool = False,
) -> str:
    """Return the report. One that `is_filtered` by pod leaves out the cluster's totals."""
    price = price_header(report.currency)
    counts = (*_COUNTS, price, f"IDLE {price}")
    models = [(row.name, *_counts(row)) for row in report.models]
    listed = {
        name for item in report.waste if item.kind is WasteKind.UNAVAILABLE for name in item.nodes
    }
    faults = [
        (node.name, node.status, f"{node.problem} {node.remedy}")
        for node in report.nodes
        if node.problem and node.name not in listed
    ]
    sources = [format_sources(report.price_sources)] if report.price_sources else []
    sections = (
        summary_lines(report.summary, report.problems, style),
        waste_table(report, style),
        doubt_table(report, style),
        [] if is_filtered else bill_table(report, style),
        []
        if is_filtered and by != "model"
        else sparse_table(
            ("MODEL", *counts), models, style, optional=("MEMORY", "DEVICES", counts[-1])
        ),
        _breakdown(report, by, counts, style),
        measured_table(report.measured, by, style),
        rows_table(("NODE", "STATUS", "PROBLEM"), faults, style, colour="yellow"),
        [*paragraphs(sources, style), *note_lines(report.input, style)],
        footer(report.input.objects, report.problems, timings, style, verb="Counted"),
    )
    return "\n\n".join("\n".join(lines) for lines in sections if lines)


def _breakdown(report: UsageReport, by: str, counts: Sequence[str], style: TableStyle) -> list[str]:
    price = price_header(report.currency)
    if by == "model":
        return []
    if by == "node":
        nodes = [(node.name, node.group, node.status, *_counts(node)) for node in report.nodes]
        optional = ("MEMORY", counts[-1], "GROUP", "UNAVAILABLE", price, "DEVICES")
        return sparse_table(("NODE", "GROUP", "STATUS", *counts), nodes, style, optional=optional)
    consumers: Sequence[ConsumerUsage] = getattr(report, f"{by}s")
    rows = [
        (
            row.name,
            str(row.pods),
            format_devices(row.devices),
            f"{gib(row.memory_mib)} GiB" if row.memory_mib else _NONE,
            _price(row.price, row.known_price),
            ", ".join(row.models),
        )
        for row in consumers
    ]
    headers = (by.upper(), "PODS", "DEVICES", "MEMORY", price, "MODELS")
    return sparse_table(headers, rows, style, optional=("MODELS", "MEMORY")) or [
        f"No {by} has a device."
    ]


def _counts(row: DeviceUsage) -> tuple[str, ...]:
    memory = f"{gib(row.memory_allocated_mib)} of {gib(row.memory_mib)} GiB"
    known, known_idle = (
        (row.known_price, row.known_idle_price) if isinstance(row, ModelUsage) else (0.0, 0.0)
    )
    return (
        *map(str, (row.devices, row.allocated, row.idle, row.unavailable)),
        memory if row.memory_mib else _NONE,
        _price(row.price, known),
        _price(row.idle_price, known_idle) if row.price is not None or known else _NONE,
    )


def _price(price: float | None, known: float) -> str:
    if price is not None:
        return format_price(price)
    return f"at least {format_price(known)}" if known else _NONE
