"""Computes the `why` report. Pending pods are evaluated one by one, and new pods also together."""

from collections.abc import Iterable, Iterator, Sequence
from functools import partial

from msgspec.structs import replace

from springtide.apps.why.conclusion import conclude
from springtide.apps.why.pod_observations import PodObservations
from springtide.apps.why.pod_predictions import PodPredictions
from springtide.apps.why.question import Question
from springtide.apps.why.report import FailingJob, JobWhy, PodWhy, WaitingJobs, WhyReport
from springtide.apps.why.request import WhyRequest
from springtide.apps.why.selection.job_names import job_label
from springtide.apps.why.selection.job_selection import applied_manifests
from springtide.apps.why.selection.typed_names import resolve_names
from springtide.apps.why.success import passes
from springtide.base.clock import Clock
from springtide.base.verbosity import LogLevel, VerboseLogger
from springtide.model.problem import InputProblem
from springtide.state.evaluation import Demand, Evaluation, evaluate
from springtide.state.reporting.reporter import NULL_REPORTER, Reporter
from springtide.state.scope import Scope
from springtide.wire.documents import DecodedInput


def run(
    found: DecodedInput, request: WhyRequest, *, clock: Clock, onlooker: Reporter = NULL_REPORTER
) -> WhyReport:
    """Explain the selected pods and jobs. Extenders are assumed to accept every node.

    Raises `UnknownPodError`, `UnknownJobError` and the errors of `evaluate`.
    """
    names = resolve_names(found, request.names, knows_jobs=request.knows_jobs)
    request = replace(request, names=names)
    namespaces = {item.namespace for item in applied_manifests(found)} - {"", names.namespace}
    if namespaces and not (names.pods or names.selector):
        # `-n` is only the default of manifests, each of which needs a verdict.
        request = replace(request, names=replace(names, namespace=""))
    return explain_stages(evaluate_stages(found, request, onlooker), request, clock, onlooker)


def evaluate_stages(
    decoded: DecodedInput, request: WhyRequest, reporter: Reporter = NULL_REPORTER
) -> Iterator[Evaluation]:
    """Yield one evaluation for each set of new pods that run together. Most inputs have one."""
    evaluated = partial(evaluate_input, request=request, reporter=reporter)
    if not decoded.has_stages:
        yield evaluated(decoded)
        return
    from springtide.state.stages import stages  # noqa: PLC0415 - keeps start-up fast

    yield from map(evaluated, stages(decoded, _scope(request), evaluated))


def explain_stages(
    evaluations: Iterable[Evaluation],
    request: WhyRequest,
    clock: Clock,
    reporter: Reporter = NULL_REPORTER,
) -> WhyReport:
    """Return the report in which each job has its worst verdict."""
    reports = [explain(item, request, clock=clock, reporter=reporter) for item in evaluations]
    if len(reports) == 1:
        return reports[0]
    from springtide.apps.why.worst_stage import at_worst_stages  # noqa: PLC0415 - keeps start-up fast

    return at_worst_stages(reports)


def evaluate_input(
    decoded: DecodedInput, request: WhyRequest, reporter: Reporter = NULL_REPORTER
) -> Evaluation:
    return evaluate(
        decoded, request.policies, scope=_scope(request), demand=Demand.RELEVANT, reporter=reporter
    )


def _scope(request: WhyRequest) -> Scope:
    namespace = request.names.namespace
    return Scope(
        namespace=namespace,
        names=frozenset(job_label(name, namespace) for name in request.names.pods),
    )


def explain(
    evaluation: Evaluation, request: WhyRequest, *, clock: Clock, reporter: Reporter = NULL_REPORTER
) -> WhyReport:
    """Return the report on an input that has been evaluated."""
    # 1. Select the jobs and pods that were asked about.
    question = Question(evaluation, request, clock)

    # 2. Predict for each pod. What a prediction takes on trust, no verdict may rely on either.
    predictions = PodPredictions(question, reporter)

    # 3. Give each job its verdict, beside all other pending pods.
    verdicts, job_problems = _judge(question, predictions)

    # 4. Find the pods whose next step is overdue. For a job's pods, its verdict knows best.
    pods = PodObservations(question, predictions, verdicts)

    # 5. List the cluster's own jobs, if no other was asked about.
    waiting = _waiting_jobs(question, predictions, pods, verdicts[len(question.jobs) :])
    failing = _failing_jobs(question)

    # 6. Compose the report.
    report = conclude(question, predictions, pods, verdicts, job_problems)
    report = replace(report, waiting=waiting, failing=failing)
    _log_results(report.pods, reporter.tell)
    return replace(report, fits=passes(report))


def _judge(
    question: Question, predictions: PodPredictions
) -> tuple[list[JobWhy], list[InputProblem]]:
    jobs = [*question.jobs, *question.listed]
    if not jobs:
        return [], []
    from springtide.apps.why.job_verdicts import judge_jobs  # noqa: PLC0415 - slow to load

    return judge_jobs(question, predictions, jobs, only_causes=question.is_table)


def _waiting_jobs(
    question: Question, predictions: PodPredictions, pods: PodObservations, listed: Sequence[JobWhy]
) -> WaitingJobs | None:
    if not question.waiting:
        return None
    from springtide.apps.why.waiting_causes import list_waiting_jobs  # noqa: PLC0415 - slow to load

    return list_waiting_jobs(question, predictions, pods.entries, listed)


def _failing_jobs(question: Question) -> tuple[FailingJob, ...]:
    if not question.lists_cluster:
        return ()
    from springtide.apps.why.failing_jobs import failing_jobs  # noqa: PLC0415 - keeps start-up fast

    request, listed = question.request, [*question.jobs, *question.waiting]
    namespace = request.names.namespace
    return failing_jobs(question.evaluation, namespace, listed, is_brief=request.is_brief)


def _log_results(entries: Iterable[PodWhy], log: VerboseLogger) -> None:
    for entry in entries:
        log(
            LogLevel.DECISION,
            "pods_explained",
            pods=len(entry.pods),
            first=entry.pods[0],
            fits=str(entry.fits).lower(),
            why=entry.answer,
        )
        for change in entry.changes:
            log(LogLevel.DEBUG, "change_found", first=entry.pods[0], change=change.text)
