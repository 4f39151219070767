"""Text output of `springtide consolidate`."""

from collections import Counter
from typing import Final

from msgspec.structs import replace

from springtide.apps.consolidate.report import ConsolidationReport, NodeOutcome, PoolOutcome
from springtide.base.formatting import pluralize
from springtide.cli.output.layout import TableStyle, paragraph, paragraphs, price_header, rows_table
from springtide.cli.output.moves import reused_table
from springtide.cli.output.notes import footer, note_lines, summary_lines
from springtide.cli.output.progress import CommandTimings
from springtide.state.reporting.text import format_monthly, format_price, format_sources

ALIKE_MAX: Final = 5
"""More nodes that stay for the same reason share one line. As many others are listed.
More removable nodes are only counted by pool."""
_POOL_HEADERS: Final = {True: "DEVICE GROUP", False: "CPU GROUP"}
_OPTIONAL: Final = ("GROUP", "UTILIZATION")


def render(report: ConsolidationReport, timings: CommandTimings, style: TableStyle) -> str:
    added = [(node.name, node.group, format_price(node.price)) for node in report.added]
    price = price_header(report.currency)
    sources = [format_sources(report.price_sources)] if report.price_sources else []
    sections = (
        summary_lines(report.summary, report.problems, style),
        _pools(report, style),
        _held(report, style),
        rows_table(("ADD", "GROUP", price), added, style, colour="green"),
        _removable(report, style),
        _moves(report, style),
        reused_table(report.reused, style)
        if style.is_wide or len(report.reused) <= ALIKE_MAX
        else [],
        _replaceable(report, style),
        _rule_costs(report, style),
        _kept(report, style),
        [*paragraphs(sources, style), *note_lines(report.input, style, report.not_evaluated)],
        footer(report.input.objects, report.problems, timings, style, verb="Planned"),
    )
    return "\n\n".join("\n".join(lines) for lines in sections if lines)


def _lists_nodes(report: ConsolidationReport, style: TableStyle) -> bool:
    return style.is_wide or len(report.removable) <= ALIKE_MAX


def _pools(report: ConsolidationReport, style: TableStyle) -> list[str]:
    """List the saving of the device pools, and then that of the others."""
    pools = [pool for pool in report.pools if pool.removable or pool.added]
    if len(pools) <= 1 and _lists_nodes(report, style):
        return []  # The summary has the saving.
    price = f"{report.currency}/MONTH" if report.currency else "PER MONTH"
    price = f"LIST PRICE {price}" if report.at_list_prices else f"SAVES {price}"
    # The same widths keep the columns of both tables in line.
    name_width = max(len(name) for name in (_POOL_HEADERS[True], *map(_pool_name, pools)))
    count_width = max(len(text) for text in ("REMOVE", *map(_pool_count, pools)))
    lines = []
    for has_devices, title in _POOL_HEADERS.items():
        rows = [
            (_pool_name(pool).ljust(name_width), _pool_count(pool).ljust(count_width), _saves(pool))
            for pool in pools
            if pool.has_devices == has_devices
        ]
        lines += rows_table((title, "REMOVE", price), rows, style, colour="green")
    return lines


def _pool_name(pool: PoolOutcome) -> str:
    return pool.name or "-"


def _pool_count(pool: PoolOutcome) -> str:
    text = f"{pool.removable} of {pool.nodes}"
    return f"{text}, add {pool.added}" if pool.added else text


def _saves(pool: PoolOutcome) -> str:
    text = f"{pool.monthly_saving:,.0f}"
    if pool.unpriced_nodes:
        text = f"at least {text}" if pool.monthly_saving else "unknown"
    return f"{text} ({pool.prepaid_nodes} prepaid)" if pool.prepaid_nodes else text


def _held(report: ConsolidationReport, style: TableStyle) -> list[str]:
    """Say what holds the autoscalers. One that is down holds many pools."""
    causes = dict.fromkeys(pool.held_by for pool in report.pools if pool.held_by)
    return paragraphs((f"But {cause}." for cause in causes), style)


def _removable(report: ConsolidationReport, style: TableStyle) -> list[str]:
    if not _lists_nodes(report, style):
        return []
    rows = [(*_cells(node), _price(node)) for node in report.removable]
    headers = "REMOVE", "GROUP", "UTILIZATION", price_header(report.currency)
    return rows_table(headers, rows, style, colour="green", optional=_OPTIONAL)


def _price(node: NodeOutcome) -> str:
    if node.is_prepaid:
        return "prepaid"
    return "-" if node.price is None else format_price(node.price)


def _moves(report: ConsolidationReport, style: TableStyle) -> list[str]:
    """List the evictions; of many nodes or pods, only those whose order matters."""
    nodes, lists_nodes = report.removable, _lists_nodes(report, style)
    total = sum(len(node.moves) for node in nodes)
    if not lists_nodes or (style.rows_max is not None and total > style.rows_max):
        nodes = tuple(node for node in nodes if node.needs_order)
    rows = [(move.pod, node.name, move.node) for node in nodes for move in node.moves]
    lines = rows_table(("MOVE", "FROM", "TO"), rows, style, optional=("TO",))
    omitted = [] if lists_nodes else [f"the {len(report.removable)} nodes"]
    if others := total - len(rows):
        omitted.append(f"the {pluralize(others, 'move')} that may happen in any order")
    if omitted:
        lines += paragraph(f"-o wide lists {', and '.join(omitted)}.", width=style.width)
    return lines


def _replaceable(report: ConsolidationReport, style: TableStyle) -> list[str]:
    rows = [(node.name, node.new_group, format_price(node.saving)) for node in report.replaceable]
    headers = "REPLACE", "WITH", f"CHEAPER BY {price_header(report.currency)}"
    style = style if style.is_wide else replace(style, limit=ALIKE_MAX)
    return rows_table(headers, rows, style, colour="green")


def _rule_costs(report: ConsolidationReport, style: TableStyle) -> list[str]:
    sentences = []
    for rule in report.rule_costs:
        text = f"{rule.reason} keeps {pluralize(len(rule.nodes), 'node')} whose pods fit elsewhere"
        if rule.monthly_cost:
            text += f", for {format_monthly(rule.monthly_cost, report.currency)}"
            text += f" and {rule.unpriced_nodes} without a price" if rule.unpriced_nodes else ""
        sentences.append(f"{text}. {rule.remedy}")
    return paragraphs(sentences, style)


def _kept(report: ConsolidationReport, style: TableStyle) -> list[str]:
    # The summary has counted the reused nodes.
    reused = () if style.is_wide else {node.name for node in report.reused}
    kept = [node for node in report.kept if node.name not in reused]
    counts = Counter(node.message for node in kept)
    common = {text: n for text, n in counts.most_common() if n > ALIKE_MAX and not style.is_wide}
    # Nodes that a single pod blocks are the easiest to act on.
    nodes = sorted(kept, key=lambda node: (not node.blocking_pod, -(node.price or 0)))
    rows = [(*_cells(node), node.message) for node in nodes if node.message not in common]
    style = style if style.is_wide else replace(style, limit=ALIKE_MAX)
    lines = rows_table(("KEEP", "GROUP", "UTILIZATION", "WHY"), rows, style, optional=("GROUP",))
    merged = (f"Keep each of {count} nodes: {text}." for text, count in common.items())
    return [*lines, *paragraphs(merged, style)]


def _cells(node: NodeOutcome) -> tuple[str, str, str]:
    used = "-" if node.utilization is None else f"{node.utilization:.0%} {node.resource}"
    return node.name, node.group or "-", used
