"""The tables that `springtide usage` starts with: the waste, and the bill by state."""

from collections.abc import Sequence
from typing import Final

import click

from springtide.apps.usage.report import Cost, DoubtItem, UsageReport, WasteItem, WasteKind
from springtide.base.formatting import join_truncated
from springtide.cli.output.layout import GAP, INDENT, TableStyle, paragraph, sparse_table, table
from springtide.state.reporting.text import format_devices

ITEMS_MAX: Final = 6
UNUSED_MIN: Final = 3
"""Whoever measures use gets this many unused workloads, even if other waste costs more."""
DOUBTS_MAX: Final = 3
_WORDS: Final = {"NotRunning": "Not running", "LowUse": "Low use", "TooEarly": "Too early"}
"""The kinds and states that are not shown as they are in JSON."""


def waste_table(report: UsageReport, style: TableStyle) -> list[str]:
    """Return the most expensive items, each with its problem and its remedy below it."""
    items = report.waste[: style.limit or style.max_items(ITEMS_MAX)]
    unused = [item for item in report.waste if item.kind is WasteKind.UNUSED][:UNUSED_MIN]
    if not style.limit:
        items += tuple(item for item in unused if item not in items)
    lines = _item_table("WASTE", items, report, style, colour="yellow")
    return [*lines, *_omitted(len(report.waste) - len(items))]


def doubt_table(report: UsageReport, style: TableStyle) -> list[str]:
    """Return the most expensive devices that deserve a look, but are not counted as waste."""
    items = report.not_waste[: style.limit or style.max_items(DOUBTS_MAX)]
    lines = _item_table("NOT WASTE", items, report, style, colour=None)
    return [*lines, *_omitted(len(report.not_waste) - len(items))]


def _item_table(
    title: str,
    items: Sequence[WasteItem | DoubtItem],
    report: UsageReport,
    style: TableStyle,
    *,
    colour: str | None,
) -> list[str]:
    if not items:
        return []
    headers = [title, "DEVICES", _price_header(report), "OWNER"]
    rows = [[_WORDS.get(item.kind, item.kind), *_cells(item.cost), item.owner] for item in items]
    if not any(item.cost.monthly_price for item in items):
        for row in headers, *rows:
            del row[2]
    # Without a width, each row is one line.
    lines = table(headers, rows, width=None, first_colour=colour, has_headers=style.has_headers)
    output = lines[: -len(items)]
    for line, item in zip(lines[-len(items) :], items, strict=True):
        models = f"{join_truncated(list(item.models), limit=2)}: " if item.models else ""
        text = f"{models}{item.problem} {item.remedy}".rstrip()
        output += (*_fitted(line, style), *paragraph(text, width=style.width, indent=INDENT))
    return output


def _omitted(count: int) -> list[str]:
    return [f"... and {count} more; -o wide lists them."] if count else []


def bill_table(report: UsageReport, style: TableStyle) -> list[str]:
    """Return the states that have devices, and their sum; or nothing if none is wasted."""
    bill = report.bill
    if not bill.wasted.devices:
        return []
    costs = {_WORDS.get(row.state, row.state): row.cost for row in bill.states}
    rows = [(name, *_cells(cost)) for name, cost in (costs | {"Total": bill.total}).items()]
    if not bill.total.monthly_price:
        rows = [(name, devices, "") for name, devices, _ in rows]
    return sparse_table(("STATE", "DEVICES", _price_header(report)), rows, style)


def _fitted(row: str, style: TableStyle) -> list[str]:
    """Put an owner whose name does not fit on a line of its own."""
    if style.width is None or len(click.unstyle(row)) <= style.width:
        return [row]
    figures, _, owner = row.rpartition(GAP)
    return [figures.rstrip(), INDENT + owner]


def _price_header(report: UsageReport) -> str:
    return f"{report.currency}/MONTH" if report.currency else "PER MONTH"


def _cells(cost: Cost) -> tuple[str, str]:
    price = f"{cost.monthly_price:,.0f}"
    if cost.unpriced_devices:
        price = f"at least {price}" if cost.monthly_price else "no price"
    return format_devices(cost.devices), price
