"""Text output of `springtide why`. Long lists are truncated unless `-o wide`."""

from collections.abc import Iterator, Sequence
from typing import Final

import click
from msgspec.structs import replace

from springtide.apps.why.report import (
    NO_CHANGE,
    ChangeReport,
    JobWhy,
    NodeDevices,
    NodesVerdict,
    PodWhy,
    WhyReport,
    without_subject,
)
from springtide.cli.output.layout import INDENT, TableStyle, paragraph, rows_table
from springtide.cli.output.moves import reused_table
from springtide.cli.output.names import abbreviate
from springtide.cli.output.notes import footer, note_lines
from springtide.cli.output.progress import CommandTimings
from springtide.cli.why.summary import answers, failing_answers, job_answer, waiting_table
from springtide.edge.machine import MachineWallClock
from springtide.engine.explain.changes import ChangeKind
from springtide.state.reporting.sections import ProblemReport

FITS: Final = "fits"
COLLAPSED_GROUPS_MIN: Final = 3
DEVICE_HEADERS: Final = ("NODE", "DEVICE", "TYPE", "FREE MIB", "CORES", "SLOTS", "REASON")


def render(
    report: WhyReport,
    timings: CommandTimings,
    style: TableStyle,
    *,
    now_s: float | None = None,
    shows_all_nodes: bool = False,
    input_arguments: Sequence[str] = (),
) -> str:
    """Return the answers, or with `-o wide` or `--all-nodes` the listing of every pod."""
    now_s = MachineWallClock().unix_s() if now_s is None else now_s
    is_listing = style.is_wide or shows_all_nodes
    sections = [
        []
        if report.pods or report.jobs or report.waiting or report.failing
        else ["There is no pending pod to explain."],
        *(
            _listing(report, style, now_s)
            if is_listing
            else answers(report, style, now_s, input_arguments)
        ),
        note_lines(report.input, style, report.not_evaluated),
        footer(
            report.input.objects, _own_problems(report, style), timings, style, verb="Explained"
        ),
    ]
    return "\n\n".join("\n".join(lines) for lines in sections if any(lines))


def _own_problems(report: WhyReport, style: TableStyle) -> Sequence[ProblemReport]:
    """Leave out the warnings about other namespaces, if particular jobs were asked about."""
    if style.is_wide or not report.jobs:
        return report.problems
    own = {"", *("".join(job.job.split("/")[1:-1]) for job in report.jobs)}
    return [item for item in report.problems if "".join(item.object.split("/")[1:-1]) in own]


def _listing(report: WhyReport, style: TableStyle, now_s: float) -> Iterator[list[str]]:
    pods = report.pods
    detailed = [item for item in pods if item.verdicts or not item.fits]
    settled = [item for item in pods if item not in detailed]
    if len(pods) == 1:
        detailed, settled = settled + detailed, []
    shown = detailed[: style.rows_max]
    omitted = sum(len(item.pods) for item in detailed[len(shown) :])
    more = f"{omitted} more pods; -o wide lists them." if omitted else ""
    if report.waiting:
        yield from waiting_table(report.waiting, style, now_s)
        if report.waiting.total == 1:
            yield _timeline(report.waiting.jobs[0], style)
    for job in report.jobs:
        yield job_answer(job, style)
        yield _timeline(job, style)
        yield reused_table(job.reused, style)
    yield from failing_answers(report, style)
    served = {pod for job in report.jobs if job.reused for pod in job.pending}
    for item in shown:
        yield from _pod(_without_moves(item) if item.pods[0] in served else item, style)
    yield paragraph(more, width=style.width)
    yield _settled(settled, style)


def _timeline(job: JobWhy, style: TableStyle) -> list[str]:
    rows = []
    for entry in job.timeline:
        kind, _, name = entry.object.partition("/")
        times = f" ({entry.count} times)" if entry.count > 1 else ""
        what = f"{kind} {name.rpartition('/')[2]}: {entry.text}{times}"
        rows.append((entry.time, _short_actor(entry.actor), what))
    return rows_table(("TIME", "ACTOR", "WHAT"), rows, style)


def _short_actor(actor: str) -> str:
    if actor.startswith("the kubelet"):
        return "kubelet"
    return actor.removeprefix("the ").removeprefix("scheduler ").strip('"') or "-"


def _without_moves(item: PodWhy) -> PodWhy:
    """Drop the moves for one pod, which those for its whole job replace."""
    return replace(item, changes=tuple(change for change in item.changes if not change.moves))


def _pod(item: PodWhy, style: TableStyle) -> Iterator[list[str]]:
    """Yield the sections for one pod, or for several with the same explanation."""
    yield _headline(item, style)
    yield _verdicts(item, style)
    yield _devices(item, style)
    if item.wasted:
        yield paragraph(item.wasted.text, width=style.width)
    yield _changes(item, style)
    yield _move_steps(item, style)
    yield _groups(item, style)
    yield _messages(item, style)


def _settled(items: Sequence[PodWhy], style: TableStyle) -> list[str]:
    """Return a table of the pods that are scheduled or finished."""
    rows = [(_pod_names(item, style), without_subject(item.answer).rstrip(".")) for item in items]
    return rows_table(("POD", "STATUS"), rows, style)


def _pod_names(item: PodWhy, style: TableStyle) -> str:
    return " ".join(item.pods) if style.is_wide else abbreviate(item.pods)


def _headline(item: PodWhy, style: TableStyle) -> list[str]:
    quantifier = "" if len(item.pods) == 1 else ": each"
    headline = without_subject(item.answer)
    lines = paragraph(f"{_pod_names(item, style)}{quantifier} {headline}", width=style.width)
    return [click.style(line, bold=True) for line in lines]


def _verdicts(item: PodWhy, style: TableStyle) -> list[str]:
    total = sum(len(verdict.nodes) for verdict in item.verdicts)
    rows = [
        (
            _nodes(verdict.nodes, total, style),
            FITS if verdict.fits else verdict.reason,
            verdict.sentence,
        )
        for verdict in item.verdicts
        if not (verdict.fits and len(item.verdicts) == 1)
    ]
    return rows_table(("NODES", "REASON", "WHY"), rows, _row_style(item, style))


def _row_style(item: PodWhy, style: TableStyle) -> TableStyle:
    """Remove the row limit for `--all-nodes`."""
    has_devices = any(verdict.devices for verdict in item.verdicts)
    return replace(style, is_wide=True) if has_devices else style


def _nodes(names: Sequence[str], total: int, style: TableStyle) -> str:
    if style.is_wide or len(names) == 1:
        return " ".join(names)
    if len(names) == total:
        return f"all {total} nodes"
    return f"{len(names)} nodes: {abbreviate(names)}"


def _devices(item: PodWhy, style: TableStyle) -> list[str]:
    rows = [
        row
        for verdict in item.verdicts
        for devices in verdict.devices
        for row in _rows(devices, verdict)
    ]
    return rows_table(DEVICE_HEADERS, rows, _row_style(item, style))


def _rows(devices: NodeDevices, verdict: NodesVerdict) -> Iterator[tuple[str, ...]]:
    for index, device in enumerate(devices.devices):
        yield (
            "" if index else devices.node,
            device.id,
            device.type,
            f"{device.memory_free}/{device.memory}",
            f"{device.cores_free}/{device.cores}",
            f"{device.slots_free}/{device.slots}",
            device.reason or (FITS if verdict.fits else ""),
        )


def _changes(item: PodWhy, style: TableStyle) -> list[str]:
    rows = [
        ("smallest" if index == 0 else "or", text, node)
        for index, (text, node) in enumerate(_change_rows(item.changes, style))
    ]
    lines = rows_table(("CHANGE", "WHAT WOULD HELP", "THEN FITS ON"), rows, style)
    if item.remedy:
        return paragraph(item.remedy, width=style.width)
    has_fit = any(verdict.fits for verdict in item.verdicts)
    if lines or has_fit or not item.verdicts:
        return lines
    return paragraph(NO_CHANGE, width=style.width)


def _move_steps(item: PodWhy, style: TableStyle) -> list[str]:
    change = next((change for change in item.changes if change.moves), None)
    if change is None or item.remedy:
        return []
    steps = [f"cordon {change.node}"]
    for move in change.moves:
        evict = f"evict {move.pod} and wait until its replacement runs on {move.destination}"
        is_other_node = move.source != change.node
        steps += (
            [f"cordon {move.source}", evict, f"uncordon {move.source}"]
            if is_other_node
            else [evict]
        )
    text = (
        f"To make room: {'; '.join(steps)}; uncordon {change.node}. The scheduler picks each "
        "destination; cordon the alternatives to be sure of it."
    )
    return paragraph(text, width=style.width)


def _change_rows(changes: Sequence[ChangeReport], style: TableStyle) -> Iterator[tuple[str, str]]:
    """Yield each change with the node that then fits, collapsing similar scale-ups."""
    others = [change for change in changes if change.kind is ChangeKind.ADD_NODE][1:]
    collapsed = () if style.is_wide or len(others) < COLLAPSED_GROUPS_MIN else tuple(others)
    for change in changes:
        if change not in collapsed:
            yield change.text, change.node
        elif change is collapsed[0]:
            yield (
                f"add a node to {abbreviate([other.subject for other in collapsed])}",
                "the new node",
            )


def _groups(item: PodWhy, style: TableStyle) -> list[str]:
    by_reason: dict[str, list[str]] = {}
    for verdict in item.groups:
        why = f"{verdict.reason}: {verdict.detail}" if verdict.detail else verdict.reason
        by_reason.setdefault(why, []).append(verdict.group)
    rows = [
        (name, why)
        for why, names in by_reason.items()
        for name in (names if style.is_wide else [abbreviate(names)])
    ]
    return rows_table(("GROUP", "WHY A NEW NODE DOES NOT HELP"), rows, style)


def _messages(item: PodWhy, style: TableStyle) -> list[str]:
    source = "Scheduler message" if item.message else "Last scheduler message"
    messages = [(source, item.last_message)]
    if not item.last_message or style.is_wide:
        messages.append(("Predicted scheduler message", item.message))
    return [
        line
        for label, text in messages
        if text
        for line in paragraph(f"{label}: {text}", width=style.width, indent=INDENT)
    ]
