"""Text output of `springtide plan`. Long lists are truncated unless `-o wide`."""

from collections.abc import Callable, Iterator, Sequence
from itertools import groupby, islice, zip_longest
from typing import Final

import click
import msgspec
from msgspec.structs import replace

from springtide.apps.plan.report import GroupReport, NodeReport, PlanReport, StuckReport
from springtide.base.escaping import escape_controls
from springtide.base.formatting import pluralize
from springtide.cli.output.layout import INDENT, TableStyle, paragraph, paragraphs, rows_table
from springtide.cli.output.moves import reused_table
from springtide.cli.output.names import abbreviate, count_pods, workloads
from springtide.cli.output.notes import footer, note_lines, summary_lines
from springtide.cli.output.progress import CommandTimings
from springtide.engine.scheduler.framework.node_affinity import MISMATCH
from springtide.model.rejection import with_node_units
from springtide.state.reporting.text import format_hourly, format_price, format_sources

_EXCLUDED: Final = "the pods' node selector or affinity excludes them"
EXCLUDED_MAX: Final = 2
"""More groups that the pods exclude on purpose share one row."""
NAMES_WIDTH_MAX: Final = 36
DETAILS_MAX: Final = 5
"""The rows of a table that only supports the plan. `-o wide` has longer ones."""

PodFormatter = Callable[[Sequence[str]], str]


def render(report: PlanReport, timings: CommandTimings, style: TableStyle) -> str:
    pods = _pod_formatter(report, style)
    sections = (
        summary_lines(report.summary, report.problems, style),
        _moves(report, style),
        _scale_ups(report, pods, style),
        paragraphs(_price(report, pods), style),
        _scheduling(report, style),
        _new_nodes(report, pods, style),
        _not_chosen(report, style),
        _fitting(report, pods, style),
        _gangs(report, style),
        *_stuck(report, pods, style),
        _skipped(report, pods, style),
        _remarks(report, style),
        footer(report.input.objects, report.problems, timings, style, verb="Planned"),
    )
    return "\n\n".join("\n".join(lines) for lines in sections if lines)


def _moves(report: PlanReport, style: TableStyle) -> list[str]:
    if (moves := report.moves) is msgspec.UNSET:
        return []
    is_listed = style.is_wide or len(moves.nodes) <= DETAILS_MAX
    text = moves.summary if is_listed else f"{moves.summary} -o wide lists the moves."
    if any(group.size_after > group.size_before for group in report.groups):
        text += " The plan below is without moves, as an autoscaler would buy."
    lines = [click.style(line, bold=True) for line in paragraph(text, width=style.width)]
    return [*lines, "", *reused_table(moves.nodes, style)] if is_listed else lines


def _scale_ups(report: PlanReport, pods: PodFormatter, style: TableStyle) -> list[str]:
    rows = [
        (
            group.name,
            f"{group.size_before} → {group.size_after}",
            pods([pod for node in group.nodes for pod in node.pods]),
            group.why,
        )
        for group in report.groups
        if group.size_after > group.size_before
    ]
    return rows_table(
        ("GROUP", "NODES", "PODS", "WHY"), rows, style, colour="green", optional=("WHY",)
    )


def _price(report: PlanReport, pods: PodFormatter) -> Iterator[str]:
    if report.price is msgspec.UNSET:
        return
    price = f"The new nodes cost {format_hourly(report.price, report.currency or '')}"
    optimization, sources = report.optimization, format_sources(report.price_sources or ())
    if optimization is msgspec.UNSET:
        yield from (f"{price}.", sources)
        return
    if report.price < optimization.greedy_price:
        saving = 1 - report.price / optimization.greedy_price
        yield f"{price}, {saving:.1%} less than the greedy plan's {format_price(optimization.greedy_price)}."
    elif report.price > optimization.greedy_price:
        greedy = format_price(optimization.greedy_price)
        yield f"{price}. The greedy plan costs {greedy}, but may leave pods pending."
    else:
        yield f"{price}, the same as the greedy plan."
    yield sources
    bound = f"{format_price(optimization.lower_bound)} (gap {optimization.gap:.1%})"
    has_spare = report.scheduling is not msgspec.UNSET and report.scheduling.spare_nodes
    yield f"The lower bound{', which leaves out spare nodes,' if has_spare else ''} is {bound}."
    if optimization.is_timed_out:
        yield "The search reached its time limit; a longer --optimize-timeout may narrow the gap."
    if optimization.greedy_pods:
        names = pods(optimization.greedy_pods)
        yield f"Placed greedily, because the optimizer cannot express their constraints: {names}."
    yield from _hints(report, optimization.pending_without_hints)


def _hints(report: PlanReport, pending: int) -> Iterator[str]:
    """Say whether the pods that an extender places need placement hints."""
    planned = len(report.fitting) + sum(
        len(node.pods) for group in report.groups for node in group.nodes
    )
    if (scheduling := report.scheduling) is not msgspec.UNSET:
        planned -= scheduling.pods
        pending -= 0 if scheduling.is_reliable else len(scheduling.at_risk)
    if pending:
        yield (
            f"Without the placement hints of 'springtide autoscaler --optimize cost', the configured "
            f"policy leaves {pluralize(pending, 'pod')} pending on these nodes."
        )
    elif planned:
        yield (
            "If these nodes start together and the pods come in queue order, the configured device "
            "policy needs no placement hints."
        )


def _scheduling(report: PlanReport, style: TableStyle) -> list[str]:
    """Explain kube-scheduler's effect, unless a problem does so after the report."""
    message = "" if report.scheduling is msgspec.UNSET else report.scheduling.message
    if not message or any(problem.message == message for problem in report.problems):
        return []
    return paragraph(message, width=style.width)


def _new_nodes(report: PlanReport, pods: PodFormatter, style: TableStyle) -> list[str]:
    """List the pods on each new node, if any group adds more than one."""
    if all(len(group.nodes) <= 1 for group in report.groups):
        return []
    rows = [row for group in report.groups for row in _node_rows(group.nodes, report, pods, style)]
    if len(rows) > DETAILS_MAX and not style.is_wide:
        return []
    return rows_table(("NEW NODES", "PODS ON EACH"), rows, style)


def _node_rows(
    nodes: Sequence[NodeReport], report: PlanReport, pods: PodFormatter, style: TableStyle
) -> Iterator[tuple[str, str]]:
    if style.is_wide:
        yield from ((node.name, pods(node.pods)) for node in nodes)
        return
    owned = {pod for names in (report.workloads or {}).values() for pod in names}

    def content(node: NodeReport) -> str:
        return workloads(node.pods) if owned.isdisjoint(node.pods) else pods(node.pods)

    for summary, group in groupby(nodes, key=content):
        run = list(group)
        names = abbreviate([node.name for node in run])
        yield names, pods(run[0].pods) if len(run) == 1 else summary


def _not_chosen(report: PlanReport, style: TableStyle) -> list[str]:
    groups = [group for group in report.groups if group.size_after <= group.size_before]
    if style.is_wide:
        return rows_table(("NOT CHOSEN", "WHY NOT"), [(g.name, g.why) for g in groups], style)
    excluded = [
        group for group in groups if _is_excluded(group, report.pending - len(report.fitting))
    ]
    if excluded == groups and any(map(_unmet_selector, report.stuck)):
        return []  # The paragraph on those pods says it.
    excluded = excluded if len(excluded) > EXCLUDED_MAX else []
    by_reason: dict[str, list[str]] = {}
    for group in groups:
        if group not in excluded:
            by_reason.setdefault(group.why, []).append(group.name)
    rows = [(_groups(names), why) for why, names in by_reason.items()]
    if excluded:
        rows.append((f"{len(excluded)} {'other ' if rows else ''}groups", _EXCLUDED))
    if len(rows) > DETAILS_MAX:
        text = f"{len(groups)} groups were not chosen; -o wide says why."
        return paragraph(text, width=style.width)
    return rows_table(("NOT CHOSEN", "WHY NOT"), rows, style)


def _is_excluded(group: GroupReport, unplaced: int) -> bool:
    if group.why.startswith(MISMATCH):
        return True
    rejected = sum(item.count for item in group.objections if item.rule == "NodeAffinity")
    return rejected >= unplaced > 0 and group.size_after >= group.min_size


def _groups(names: Sequence[str]) -> str:
    text = abbreviate(names)
    return (
        f"{names[0]} and {len(names) - 1} more"
        if names[1:] and len(text) > NAMES_WIDTH_MAX
        else text
    )


def _fitting(report: PlanReport, pods: PodFormatter, style: TableStyle) -> list[str]:
    by_node: dict[str, list[str]] = {}
    for item in report.fitting:
        by_node.setdefault(item.node, []).append(item.pod)
    if len(by_node) > DETAILS_MAX and not style.is_wide:
        names = pods([item.pod for item in report.fitting])
        return paragraph(f"These fit now, on {len(by_node)} nodes: {names}.", width=style.width)
    rows = [(node, pods(names)) for node, names in by_node.items()]
    return rows_table(("NODE", "PODS THAT FIT NOW"), rows, style)


def _gangs(report: PlanReport, style: TableStyle) -> list[str]:
    rows = [
        (gang.gang, str(gang.running), str(gang.minimum), gang.why)
        for gang in sorted(report.gangs, key=lambda gang: gang.is_met)
    ]
    return rows_table(("GANG", "WOULD RUN", "MINIMUM", "WHY"), rows, style)


def _stuck(report: PlanReport, pods: PodFormatter, style: TableStyle) -> Iterator[list[str]]:
    shown = report.stuck[: style.rows_max]
    for item in shown:
        yield [
            *_coloured(paragraph(_stuck_text(item, pods), width=style.width)),
            *_stuck_verdicts(item, report, style),
        ]
    omitted = report.stuck[len(shown) :]
    if omitted:
        count = sum(len(item.pods) for item in omitted)
        text = f"{count} more pods in {len(omitted)} classes fit nowhere; -o wide lists them."
        yield paragraph(text, width=style.width)


def _coloured(lines: Sequence[str]) -> list[str]:
    return [click.style(line, fg="red") for line in lines]


def _stuck_text(item: StuckReport, pods: PodFormatter) -> str:
    text = f"{pods(item.pods)} {'fits' if len(item.pods) == 1 else 'fit'} nowhere."
    closest = item.closest
    if item.remedy:
        return f"{text} {item.remedy}"
    if closest is None:
        return text
    reason = _unmet_selector(item) or _with_detail(closest.reason, closest.detail)
    return f"{text} Closest is {closest.group}: {reason}."


def _unmet_selector(item: StuckReport) -> str:
    """Return the labels that even the closest group lacks, or ''."""
    return item.closest.detail if item.closest and item.closest.reason == MISMATCH else ""


def _stuck_verdicts(item: StuckReport, report: PlanReport, style: TableStyle) -> list[str]:
    lines = []
    if report.input.nodes:
        # kube-scheduler appends what preemption found, in as many words again.
        message = item.message if style.is_wide else item.message.partition(" preemption: ")[0]
        text = f"Existing nodes: {with_node_units(message)}"
        causes = list(item.causes)
        if not style.is_wide and (unmet := _unmet_selector(item)):
            causes = [cause for cause in causes if not cause.endswith(f": {unmet}.")]
        for sentence in (text, *causes[: style.rows_max]):
            lines += paragraph(sentence, width=style.width, indent=INDENT)
    if style.is_wide:
        rows = [
            (verdict.group, _with_detail(verdict.reason, verdict.detail)) for verdict in item.groups
        ]
        lines += indented_table(("GROUP", "WHY NOT"), rows, style)
    return lines


def indented_table(
    headers: Sequence[str], rows: Sequence[Sequence[str]], style: TableStyle
) -> list[str]:
    narrower = style.width if style.width is None else style.width - len(INDENT)
    return [INDENT + line for line in rows_table(headers, rows, replace(style, width=narrower))]


def _with_detail(reason: str, detail: str) -> str:
    if not detail:
        return reason
    return f"{reason} ({detail})" if ": " in reason else f"{reason}, {detail}"


def _skipped(report: PlanReport, pods: PodFormatter, style: TableStyle) -> list[str]:
    reasons: dict[str, list[str]] = {}
    for item in report.apart:
        reasons.setdefault(item.reason, []).append(item.pod)
    style = style if style.is_wide else replace(style, limit=DETAILS_MAX)
    # Queues can hold thousands of jobs, and only the first rows are shown.
    cells = map(pods, islice(reasons.values(), style.rows_max))
    rows = zip_longest(cells, reasons, fillvalue="")
    return rows_table(("SKIPPED", "REASON"), rows, style)


def _remarks(report: PlanReport, style: TableStyle) -> list[str]:
    lines = note_lines(report.input, style, report.not_evaluated)
    if report.pending > len(report.fitting) and not report.groups:
        lines += paragraph(
            "No node group was given or discovered: name its node label with --group-by-label, "
            "or pass a NodeGroups file with --groups.",
            width=style.width,
        )
    return lines


def _pod_formatter(report: PlanReport, style: TableStyle) -> PodFormatter:
    if style.is_wide:
        return " ".join
    workload_of = {pod: name for name, pods in (report.workloads or {}).items() for pod in pods}
    return lambda names: count_pods(names, workload_of)


def as_names(report: PlanReport) -> str:
    """Return the groups to scale up as resource names, one per line."""
    return "\n".join(
        f"nodegroup.springtide.io/{escape_controls(group.name)}"
        for group in report.groups
        if group.size_after > group.size_before
    )
