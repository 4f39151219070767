"""The text output of `springtide gang plan` and `springtide gang simulate`."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from springtide.apps.gang.report import (
    NEVER_STARTED,
    GangPlanReport,
    GangSimulationReport,
    RankReport,
    RunComparison,
)
from springtide.base.formatting import pluralize
from springtide.cli.gang.plot import GANGS_EVICTED, HIT_RATE, LOST_WORK, TIME_TO_RUN, Metric
from springtide.cli.output.layout import paragraph, table
from springtide.model.gang_job import MissReason

_NO_PULL: Final = Metric(
    "No pull", lambda totals: totals.warm_starts / totals.starts if totals.starts else 1, "{:.0%}"
)
_PULLS: Final = Metric("Pulls", lambda totals: totals.starts - totals.warm_starts, "{:,.0f}")
_IMAGE_WAIT: Final = Metric("Pulling", lambda totals: totals.image_wait_seconds / 3600, "{:,.1f} h")
_EVICTIONS: Final = Metric("Evictions", lambda totals: totals.evictions, "{:,.0f}")
_LONGEST_WAIT: Final = Metric(
    "Longest wait", lambda totals: totals.longest_wait_seconds / 3600, "{:,.1f} h"
)
_NET_WORK: Final = Metric(
    "Net accelerator hours", lambda totals: totals.net_accelerator_seconds / 3600, "{:,.1f}"
)
_MISSES: Final = {
    MissReason.FAULT: "the rank had a fault on {}",
    MissReason.NODE_GONE: "{} left the cluster",
    MissReason.NODE_UNAVAILABLE: "{} is unavailable",
    MissReason.NODE_BUSY: "{} is busy",
    MissReason.IMAGE_GONE: "{} no longer lists the image",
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
    kinds = {
        name: runs
        for name, runs in report.workloads.items()
        if any(run.starts or run.time_to_run_seconds for run in (runs.preferred, runs.baseline))
    }
    if stuck := [item for item in report.problems if item.message.startswith(NEVER_STARTED)]:
        yield paragraph(f"{stuck[0].object} {stuck[0].message.rstrip('.')}.", width=width)
    period = f"In {len(report.timeline)} hours with {report.churn:.0%} churn"
    if not kinds:
        yield [f"{period}, no pod had to wait or start again."]
        return
    if training := kinds.get("training"):
        yield paragraph(
            f"{period}, training lost {LOST_WORK.text(training.preferred)} accelerator hours to "
            f"evictions, {_difference(LOST_WORK, training)} in the baseline.",
            width=width,
        )
        yield _training(training, width)
    else:
        yield paragraph(f"{period}, no training job had to wait or start again.", width=width)
    if (total := report.total.preferred).moves or total.undone_moves:
        text = f"Moves of replicas: {total.moves:,} finished and {total.undone_moves:,} undone."
        yield paragraph(f"{text} The baseline makes none.", width=width)
    rows = [
        [name, *_compared(TIME_TO_RUN, runs), _both(_IMAGE_WAIT, runs)]
        for name, runs in kinds.items()
    ]
    yield table(
        ("WORKLOAD", "TIME TO RUN", "BASELINE", "CHANGE", "OF THAT PULLING"), rows, width=width
    )
    yield _counts("WORKLOAD", kinds, width)
    if len(report.policies) > 1:
        yield _counts("POLICY", report.policies, width)
    yield paragraph(
        "The baseline, also in parentheses, only prefers nodes that have the image. "
        "Compare several --seed values before you rely on a small difference.",
        width=width,
    )


def _training(runs: RunComparison, width: int | None) -> list[str]:
    def row(metric: Metric) -> tuple[str, ...]:
        return metric.name, *_compared(metric, runs)

    warm = [
        f"{run.warm_gang_restarts:,} of {run.gang_restarts:,}"
        for run in (runs.preferred, runs.baseline)
    ]
    rows = [
        row(LOST_WORK),
        row(GANGS_EVICTED),
        ("Restarts without a pull", *warm, "-"),
        row(_LONGEST_WAIT),
        row(_NET_WORK),
    ]
    return table(("TRAINING", "RESULT", "BASELINE", "CHANGE"), rows, width=width)


def _counts(title: str, parts: Mapping[str, RunComparison], width: int | None) -> list[str]:
    rows = [
        [
            name,
            _both(HIT_RATE, runs) if runs.preferred.rescheduled else "-",
            _both(_NO_PULL, runs) if runs.preferred.starts else "-",
            _both(_PULLS, runs),
            f"{runs.preferred.pre_pulls:,}",
            _both(_EVICTIONS, runs),
        ]
        for name, runs in parts.items()
    ]
    headers = (title, "HIT RATE", "NO PULL", "PULLS", "IN ADVANCE", "EVICTIONS")
    return table(headers, rows, width=width)


def _both(metric: Metric, runs: RunComparison) -> str:
    return f"{metric.text(runs.preferred)} ({metric.text(runs.baseline)})"


def _difference(metric: Metric, runs: RunComparison) -> str:
    hours = round(metric.value(runs.preferred) - metric.value(runs.baseline), 1)
    return f"{abs(hours):,.1f} {'more' if hours > 0 else 'fewer'} than" if hours else "as many as"


def _compared(metric: Metric, runs: RunComparison) -> tuple[str, str, str]:
    """Return the cells of a value, its baseline and the change."""
    before = metric.value(runs.baseline)
    change = f"{metric.value(runs.preferred) / before - 1:+.1%}" if before else "-"
    return metric.text(runs.preferred), metric.text(runs.baseline), change
