"""Diagnoses the jobs of which a question has only some pods."""

from collections.abc import Sequence

from springtide.apps.why.answer import job_report
from springtide.apps.why.causes.base import Cause
from springtide.apps.why.causes.cluster import JobCluster
from springtide.apps.why.causes.job_plan import JobPlanner
from springtide.apps.why.causes.precedence import JobCauses
from springtide.apps.why.causes.verdict import JobEvaluator
from springtide.apps.why.question import Question
from springtide.apps.why.report import JobWhy
from springtide.apps.why.selection.job_selection import SelectedJob


def causes_of(question: Question, jobs: Sequence[SelectedJob]) -> dict[str, Cause]:
    """Return by label the causes of these jobs."""
    cluster = _own_cluster(question, jobs, advises=False)
    return {job.label: JobCauses(cluster, job).first().cause for job in jobs}


def circular_waits(question: Question, jobs: Sequence[SelectedJob]) -> list[JobWhy]:
    """Return the verdicts on those of these jobs whose room is held by pods that wait in turn."""
    evaluator = JobEvaluator(_own_cluster(question, jobs, advises=True))
    diagnoses = (evaluator.diagnose(job, ())[0] for job in jobs)
    return [job_report(item) for item in diagnoses if item.cause.is_circular and not item.stall]


def _own_cluster(question: Question, jobs: Sequence[SelectedJob], *, advises: bool) -> JobCluster:
    evaluation, clock = question.evaluation, question.clock
    planner = JobPlanner(evaluation, clock, question.request.plan)
    return JobCluster(evaluation, jobs, clock, planner, question.explainer, advises=advises)
