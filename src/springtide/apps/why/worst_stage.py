"""Merges the reports on the stages of an input: each job gets its worst verdict."""

from collections.abc import Sequence
from typing import Final

from msgspec import UNSET
from msgspec.structs import replace

from springtide.apps.why.report import JobWhy, Verdict, WhyReport
from springtide.apps.why.success import passes

_BEST_FIRST: Final = (
    *(Verdict.SCHEDULED, Verdict.STARTS_NOW, Verdict.AFTER_SCALE_UP, Verdict.AFTER_PREEMPTION),
    *(Verdict.WAITS_FOR_PODS, Verdict.WAITS_FOR_QUOTA, Verdict.WAITS_FOR_NODES),
    *(Verdict.UNKNOWN, Verdict.NEVER),
)


def at_worst_stages(reports: Sequence[WhyReport]) -> WhyReport:
    """Among equal verdicts, that of the first report counts."""
    worst: dict[str, JobWhy] = {}
    for job in (job for report in reports for job in report.jobs):
        worst[job.job] = max(worst.get(job.job, job), job, key=_rank)
    used = [r for r in reports if not r.jobs or any(worst[job.job] is job for job in r.jobs)]
    pods, seen = [], set[str]()
    notes: dict[str, bool] = {}
    for report in used:
        lost = [job for job in report.jobs if worst[job.job] is not job]
        others, labels = {key for job in lost for key in job.pending}, {job.job for job in lost}
        # A note on a job's step begins with its label.
        for note in (item for item in report.input.notes if item.partition(" ")[0] not in labels):
            notes[note] = notes.get(note) or note in report.input.shown_notes
        for entry in report.pods:
            if keys := tuple(key for key in entry.pods if key not in others and key not in seen):
                pods.append(replace(entry, pods=keys))
                seen.update(keys)
    shown = UNSET if all(notes.values()) else tuple(filter(notes.get, notes))
    merged = replace(
        used[0],
        jobs=tuple(worst.values()),
        pods=tuple(sorted(pods, key=lambda entry: entry.fits)),
        problems=tuple(dict.fromkeys(item for report in reports for item in report.problems)),
        input=replace(used[0].input, notes=tuple(notes), used_notes=shown),
    )
    return replace(merged, fits=passes(merged))


def _rank(job: JobWhy) -> tuple[int, bool]:
    return _BEST_FIRST.index(job.provisional or job.verdict), job.provisional is not None
