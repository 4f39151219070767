"""The text output of `springtide gang plan` and `springtide gang simulate`."""

from collections.abc import Iterator, Sequence
from typing import Final

from springtide.apps.gang.report import GangPlanReport, GangSimulationReport, RankReport
from springtide.base.formatting import pluralize
from springtide.cli.gang.plot import METRICS, Metric, bar_rows
from springtide.cli.output.layout import paragraph, table
from springtide.model.gang_job import MissReason

_NO_PULL: Final = Metric(
    "No pull", lambda totals: totals.warm_starts / totals.starts if totals.starts else 1, "{:.0%}"
)
_COLUMNS: Final = (METRICS[0], _NO_PULL, *METRICS[1:])
_MISSES: Final = {
    MissReason.FAULT: "the rank had a fault on {}",
    MissReason.NODE_GONE: "{} left the cluster",
    MissReason.NODE_UNAVAILABLE: "{} is unavailable",
    MissReason.NODE_BUSY: "{} is busy",
    MissReason.TOPOLOGY: "{} does not suit the job's topology",
}


def render(report: GangPlanReport | GangSimulationReport, width: int | None) -> str:
    """Return a report as text."""
    parts = (
        _plan(report, width) if isinstance(report, GangPlanReport) else _simulation(report, width)
    )
    notes = [line for note in report.input.shown_notes for line in paragraph(note, width=width)]
    return "\n\n".join("\n".join(lines) for lines in (*parts, notes) if lines)


def _plan(report: GangPlanReport, width: int | None) -> Iterator[list[str]]:
    yield paragraph(_summary(report), width=width)
    for job in report.jobs:
        title = f"{job.job} ({job.policy})" if job.policy else job.job
        lines = paragraph(f"{title}: {job.message}" if job.message else title, width=width)
        headers = ("RANK", "POD", "NODE", "CHIPS", "RETURNS")
        yield lines + (table(headers, [*map(_row, job.ranks)], width=width) if job.ranks else [])
    if rows := [(eviction.pod, eviction.node, eviction.message) for eviction in report.evictions]:
        yield table(("EVICTED POD", "NODE", "WHY"), rows, width=width)


def _summary(report: GangPlanReport) -> str:
    ranks = [rank for job in report.jobs for rank in job.ranks]
    pending = pluralize(sum(job.pending for job in report.jobs), "pending pod")
    text = f"{len(ranks)} of {pending} can be placed." if report.jobs else "No pods are pending."
    if rescheduled := [rank for rank in ranks if rank.previous_node]:
        returned = sum(rank.miss is None for rank in rescheduled)
        text += f" Of {pluralize(len(rescheduled), 'rank')} that ran before, {returned} can return."
    if report.evictions:
        text += f" {pluralize(len(report.evictions), 'pod')} would be evicted."
    return text


def _row(rank: RankReport) -> tuple[str, ...]:
    returns = "yes" if rank.previous_node else "-"
    if rank.miss is not None:
        returns = f"no: {_MISSES[rank.miss].format(rank.previous_node)}"
    number = "-" if rank.rank is None else str(rank.rank)
    return number, rank.pod, rank.node, _chips(rank.chips), returns


def _chips(chips: Sequence[str]) -> str:
    is_range = len(chips) > 1 and list(chips) == [str(index) for index in range(len(chips))]
    return f"0-{chips[-1]}" if is_range else ",".join(chips) or "-"


def _simulation(report: GangSimulationReport, width: int | None) -> Iterator[list[str]]:
    total, period = report.total.preferred, f"In {len(report.timeline)} hours"
    if not total.rescheduled:
        yield [f"{period}, no pod was rescheduled."]
        return
    yield paragraph(
        f"{period} with {report.churn:.0%} churn, {total.returned} of "
        f"{pluralize(total.rescheduled, 'rescheduled pod')} returned to their node. "
        "Figures in parentheses are without the preference.",
        width=width,
    )
    for title, parts in (("WORKLOAD", report.workloads), ("POLICY", report.policies)):
        rows = [
            [name, *(f"{m.text(runs.preferred)} ({m.text(runs.baseline)})" for m in _COLUMNS)]
            for name, runs in parts.items()
            if name != "background"
        ]
        if len(rows) > 1:
            yield table([title, *(metric.name.upper() for metric in _COLUMNS)], rows, width=width)
    yield table(("TOTAL", "PREFERENCE", "", ""), list(bar_rows(report.total)), width=width)
