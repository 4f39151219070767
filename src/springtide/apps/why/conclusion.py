"""Puts the answers of a `why` run into one report, with its problems and notes."""

from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from springtide.apps.why.pod_observations import PodObservations
from springtide.apps.why.pod_predictions import PodPredictions
from springtide.apps.why.question import Question
from springtide.apps.why.report import JobWhy, PodWhy, State, Verdict, WhyReport
from springtide.apps.why.wording.autoscaler import with_autoscaler_notes
from springtide.model.problem import InputProblem
from springtide.state.reporting.sections import not_evaluated


def conclude(
    question: Question,
    predictions: PodPredictions,
    pods: PodObservations,
    verdicts: Sequence[JobWhy],
    job_problems: Sequence[InputProblem],
) -> WhyReport:
    """Return the report without its lists, which does not pass yet.

    The `verdicts` are those on the question's jobs, followed by those on the listed ones.
    """
    evaluation, unscheduled = question.evaluation, question.unscheduled
    jobs, entries = tuple(verdicts[: len(question.jobs)]), _merge_equal(pods.entries.values())
    outcome = evaluation.conclude(
        subject=question.subject,
        # Each row of a list says what is in doubt for its own job.
        problems=_problems(question, predictions, pods, job_problems if jobs else ()),
        notes=_notes(question, entries),
        scheduled=unscheduled,
        scaled_up={added.group for job in jobs for added in job.scale_up},
        is_met=all(job.starts_now for job in verdicts) and all(entry.fits for entry in entries),
        never={job.job for job in jobs if job.verdict is Verdict.NEVER},
    )
    summary = outcome.input
    if unscheduled:
        summary = with_autoscaler_notes(summary, evaluation.decoded, entries)
    return WhyReport(
        fits=False,
        jobs=jobs,
        pods=entries,
        not_evaluated=not_evaluated(unscheduled),
        extenders=outcome.extenders,
        problems=outcome.problems,
        input=summary,
    )


def _problems(
    question: Question,
    predictions: PodPredictions,
    pods: PodObservations,
    of_jobs: Sequence[InputProblem],
) -> Iterator[InputProblem]:
    evaluation = question.evaluation
    for item in question.policy_problems:
        yield item if item in of_jobs else evaluation.relevance.judged(item, question.subject)
    yield from evaluation.gang_forecast.problems
    yield from predictions.placement_problems()
    yield from pods.problems
    yield from of_jobs
    # A file that should have had manifests must not pass on the cluster's own jobs.
    if not (question.jobs or question.names_anything):
        message = "it has no object, so nothing of it gets a verdict. Check what wrote it."
        for name in evaluation.decoded.empty_files:
            yield InputProblem(source="", object=name, message=message, is_blocking=True)


def _notes(question: Question, entries: Sequence[PodWhy]) -> Iterator[str]:
    # A verdict has planned for the other pending pods, and a brief list shows only verdicts.
    if not (question.jobs or (question.waiting and question.request.is_brief)):
        pending = question.evaluation.state.snapshot.pending
        yield from _contention_notes(entries, others=len(pending) - max(len(question.new_pods), 1))
    yield from question.evaluation.gang_forecast.notes(question.unscheduled)
    if question.jobs:
        yield from sorted(question.planner.notes(question.job_pods))


def _contention_notes(entries: Iterable[PodWhy], *, others: int) -> Iterator[str]:
    """Note that other pending pods may take the capacity that a pod fits into."""
    if others > 0 and any(entry.fits and entry.state is State.WAITING for entry in entries):
        subject = "1 other pod is" if others == 1 else f"{others} other pods are"
        yield (
            f"Each pod is evaluated on its own, but {subject} also pending and may take the capacity; "
            "'springtide plan' places them all."
        )


def _merge_equal(entries: Iterable[PodWhy]) -> tuple[PodWhy, ...]:
    """Merge entries that differ only in their pods; unschedulable pods come first."""
    pods_by_entry: dict[PodWhy, list[str]] = {}
    for entry in entries:
        pods_by_entry.setdefault(replace(entry, pods=()), []).extend(entry.pods)
    merged = [_with_pods(entry, pods) for entry, pods in pods_by_entry.items()]
    return tuple(sorted(merged, key=lambda entry: entry.fits))


def _with_pods(entry: PodWhy, pods: list[str]) -> PodWhy:
    return replace(entry, pods=tuple(pods))
