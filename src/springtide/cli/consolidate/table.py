"""Text output of `springtide consolidate`."""

from springtide.apps.consolidate.report import ConsolidationReport, NodeOutcome
from springtide.cli.output.layout import TableStyle, paragraph, rows_table
from springtide.cli.output.notes import footer, note_lines, summary_lines
from springtide.cli.output.progress import CommandTimings
from springtide.state.reporting.text import format_price, format_sources


def render(report: ConsolidationReport, timings: CommandTimings, style: TableStyle) -> str:
    added = [(node.name, node.group, format_price(node.price)) for node in report.added]
    removable = [
        (*_cells(node), "-" if node.price is None else format_price(node.price))
        for node in report.removable
    ]
    moves = [(move.pod, node.name, move.node) for node in report.removable for move in node.moves]
    # Nodes that a single pod blocks are the easiest to act on.
    retained = [
        (*_cells(node), node.message)
        for node in sorted(report.kept, key=lambda node: not node.blocking_pod)
    ]
    sources = format_sources(report.price_sources) if report.price_sources else ""
    sections = (
        summary_lines(report.summary, report.problems, style),
        rows_table(("ADD", "GROUP", "PRICE"), added, style, colour="green"),
        rows_table(("REMOVE", "GROUP", "UTILIZATION", "PRICE"), removable, style, colour="green"),
        paragraph(sources, width=style.width) if sources else [],
        rows_table(("MOVE", "FROM", "TO"), moves, style),
        rows_table(("KEEP", "GROUP", "UTILIZATION", "WHY"), retained, style),
        note_lines(report.input, style, report.not_evaluated),
        footer(report.input.objects, report.problems, timings, style, verb="Planned"),
    )
    return "\n\n".join("\n".join(lines) for lines in sections if lines)


def _cells(node: NodeOutcome) -> tuple[str, str, str]:
    used = "-" if node.utilization is None else f"{node.utilization:.0%} {node.resource}"
    return node.name, node.group or "-", used
