"""What the page shows of a report of `why` on one question."""

from collections.abc import Sequence
from typing import Final

import msgspec

from springtide.apps.why.report import JobWhy, WhyReport
from springtide.apps.why.selection.job_names import parse_kind
from springtide.apps.why.wording.answers import (
    Answer,
    answer_for_failing,
    answer_for_job,
    answer_for_pod,
    pods_beyond_jobs,
)
from springtide.state.reporting.sections import ProblemReport

LISTED_MAX: Final = 20
"""The waiting jobs that get a verdict if a manifest has no workload of its own."""


class Answers(msgspec.Struct, frozen=True, kw_only=True):
    """The `answers` and `notes` that `why` prints, and the `jobs` and `problems` of its report.

    If no job was asked about, the answers are on the oldest of the cluster's `waiting` jobs.
    """

    answers: Sequence[Answer]
    waiting: int
    jobs: Sequence[JobWhy]
    problems: Sequence[ProblemReport]
    notes: Sequence[str]


def name_for_why(label: str) -> str:
    """Return the argument of `why` for a job of the page: `Kind/namespace/name`, or a gang's name."""
    # A gang that is formed from a workload is called `namespace/name.kind`.
    key, _, kind = label.rpartition(".")
    if key.count("/") == 1 and parse_kind(kind):
        return f"{kind}/{key}"
    return label.removeprefix("Pod/")


def answers_of(report: WhyReport) -> Answers:
    jobs = report.waiting.jobs if report.waiting else report.jobs
    skipped = (item.text for item in report.not_evaluated if item.is_required)
    return Answers(
        answers=[
            *map(answer_for_job, jobs),
            *map(answer_for_failing, report.failing),
            *map(answer_for_pod, pods_beyond_jobs(report)),
        ],
        waiting=report.waiting.total if report.waiting else 0,
        jobs=report.jobs,
        problems=report.problems,
        notes=[*skipped, *report.input.shown_notes],
    )
