"""Gives jobs their verdicts, beside all other pending pods."""

from collections.abc import Sequence
from math import inf
from typing import Final

from msgspec.structs import replace

from springtide.apps.why.answer import job_report
from springtide.apps.why.causes.base import Diagnosis
from springtide.apps.why.causes.cluster import JobCluster
from springtide.apps.why.causes.reused_nodes import ReusedNodes
from springtide.apps.why.causes.verdict import JobEvaluator
from springtide.apps.why.pod_predictions import PodPredictions
from springtide.apps.why.question import Question
from springtide.apps.why.report import GETTING_ROOM, JobWhy, Verdict
from springtide.apps.why.selection.job_selection import SelectedJob
from springtide.apps.why.selection.waiting import parts_of
from springtide.apps.why.timeline import job_timeline
from springtide.model.outlook import Outlook
from springtide.model.problem import InputProblem
from springtide.state.checks.completeness import is_complete
from springtide.state.relevance import Subject

PARTS_MAX: Final = 16
"""The workloads of one top owner that are also judged alone."""


def judge_jobs(
    question: Question,
    predictions: PodPredictions,
    jobs: Sequence[SelectedJob],
    *,
    only_causes: bool,
    budget_s: float = inf,
) -> tuple[list[JobWhy], list[InputProblem]]:
    """Return the verdicts, and the problems that count for them.

    One job's problem, or that of its pods, does not leave another job's verdict open.
    The jobs that are left after `budget_s` get none. The row of a table needs `only_causes`.
    """
    if not jobs:
        return [], []
    evaluation, request, clock = question.evaluation, question.request, question.clock
    advises = request.advises and not only_causes
    cluster = JobCluster(
        evaluation,
        jobs,
        clock,
        question.planner,
        question.explainer,
        advises=advises,
        shows_only_causes=only_causes,
    )
    reused = ReusedNodes(evaluation, jobs, clock, request.now_s, request.reused)
    evaluator = JobEvaluator(cluster, reused if advises else None)
    blocking = [p for p in (*evaluation.problems, *question.policy_problems) if p.is_blocking]
    verdicts = []
    added: list[InputProblem] = []
    deadline_s = clock.monotonic_s() + budget_s
    for job, whole in zip(jobs, cluster.jobs, strict=True):
        if clock.monotonic_s() >= deadline_s:
            break
        unbound = [pod for pod in whole.pods if not pod.node_name]
        subject = Subject(pods=unbound, jobs=frozenset({job.label}))
        known = [item for item in blocking if evaluation.relevance.counts(item, subject)]
        # The job's own problem is the one to name in its answer.
        own = [item for item in known if item.object == job.label]
        of_pods = _pod_problems(question, predictions, job)
        diagnosis, problems = evaluator.diagnose(job, (*own, *of_pods, *known))
        if parts := parts_of(job, cluster.owners):
            diagnosis = _with_worst_part(diagnosis, parts, evaluator, [*of_pods, *known])
        verdict = job_report(diagnosis)
        if not (request.is_brief or only_causes):
            timeline = job_timeline(evaluation, cluster.owners, job, verdict)
            verdict = replace(verdict, timeline=timeline)
        verdicts.append(verdict)
        # The report checks all pods together, which says each thing once.
        added += (item for item in problems if item not in of_pods)
    return verdicts, added


def _with_worst_part(
    whole: Diagnosis, parts: list[SelectedJob], evaluator: JobEvaluator, known: list[InputProblem]
) -> Diagnosis:
    """Let the workload that fares worst speak for its top owner, unless they fare worse together."""
    # Batch jobs need not fit at once: one can start when another has ended.
    runs_in_turns = not all(pod.facts.is_service for part in parts for pod in part.pods)
    found = [] if runs_in_turns and whole.cause.verdict is Verdict.NEVER else [whole]
    for part in sorted(parts, key=lambda job: all(pod.node_name for pod in job.pods))[:PARTS_MAX]:
        own, _ = evaluator.diagnose(part, known)
        # The owner may replace a workload that has ended.
        if own.outlook not in {Outlook.DELETED, Outlook.FAILED}:
            news = f"That is its {part.kind} {part.name}. {own.news}"
            found.append(replace(own, news=news.strip()))
    worst = max(
        found or [whole], key=lambda d: (d.outlook.severity, d.cause.verdict not in GETTING_ROOM)
    )
    return replace(worst, job=whole.job, size=whole.size, pending=whole.pending, wants=whole.wants)


def _pod_problems(
    question: Question, predictions: PodPredictions, job: SelectedJob
) -> list[InputProblem]:
    if is_complete(predictions.problems):
        return []
    keys = {pod.key for pod in job.pods}
    return list(predictions.check([pod for pod in question.unscheduled if pod.key in keys], keys))
