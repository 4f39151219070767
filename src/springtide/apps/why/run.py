"""Computes the `why` report. Pending pods are evaluated one by one, and new pods also together."""

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from functools import partial
from math import inf
from typing import TYPE_CHECKING

import msgspec
from msgspec.structs import replace

from springtide.apps.groups.node_requests import NodeRequests
from springtide.apps.plan.report import ReusedNode
from springtide.apps.why.causes.explainer import PodExplainer
from springtide.apps.why.causes.pod_steps import (
    doubted_pods,
    is_unplaced,
    stalled_pods,
    with_warning,
)
from springtide.apps.why.report import (
    FailingJob,
    JobWhy,
    PodWhy,
    State,
    Verdict,
    WhyReport,
)
from springtide.apps.why.selection import job_selection
from springtide.apps.why.selection.custom_jobs import custom_entries, custom_stall
from springtide.apps.why.selection.job_names import job_label
from springtide.apps.why.selection.job_selection import (
    SelectedJob,
    applied_manifests,
    left_out,
    other_manifests,
)
from springtide.apps.why.selection.pod_names import PodSelection
from springtide.apps.why.selection.pod_selection import SelectedPod, select_jobs, select_pods
from springtide.apps.why.selection.typed_names import resolve_names
from springtide.apps.why.selection.waiting import unscheduled_jobs, with_scheduled
from springtide.apps.why.success import passes
from springtide.apps.why.wording.advice import CHECKED_JOBS_MAX
from springtide.apps.why.wording.autoscaler import with_autoscaler_notes
from springtide.apps.why.wording.pod_status import (
    describe_status,
    fit_caveat,
    with_blocker,
    with_coming_node,
    with_events,
    with_hold,
    with_karpenter_refusal,
)
from springtide.base.clock import Clock
from springtide.base.verbosity import LogLevel, VerboseLogger
from springtide.engine.explain.changes import ChangeKind
from springtide.engine.gang_planning.target import ExistingNodes
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.step import Stall, Step
from springtide.state.checks.completeness import (
    is_complete,
)
from springtide.state.checks.pods import has_hidden_request
from springtide.state.evaluation import Demand, Evaluation, evaluate
from springtide.state.gang_policies.gang_fit import GangFitCache, find_policy_jobs
from springtide.state.pod_owners import workload_name
from springtide.state.registry import PlacementPolicies
from springtide.state.relevance import Subject
from springtide.state.reporting.reporter import NULL_REPORTER, Reporter
from springtide.state.reporting.sections import not_evaluated
from springtide.state.scope import Scope
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.controllers.table import WORKLOAD_KINDS

if TYPE_CHECKING:
    from springtide.apps.plan.run import SolvedPlan
    from springtide.apps.why.causes.job_plan import JobPlanner
    from springtide.state.gang_policies.policy_jobs import PolicyJobs

_EVALUATED_STATES = frozenset({State.WAITING, State.GATED, State.NOMINATED})
"""Only pods in these states are evaluated against the nodes."""


class WhyRequest(msgspec.Struct, frozen=True, kw_only=True):
    """Options of a `why` run. `tells_all_nodes` reports every node separately."""

    names: PodSelection = PodSelection()
    policies: PlacementPolicies = PlacementPolicies()
    tells_all_nodes: bool = False
    knows_jobs: bool = True
    """False for an input without workloads and queues, in which every name is a pod's."""
    jobs: tuple[SelectedJob, ...] = ()
    """More jobs to give a verdict. Their unscheduled pods must be among those that are selected."""
    plan: "SolvedPlan | None" = None
    """A reliable plan for the same pending pods, which the verdicts then do not compute again."""
    waiting_max: int = 0
    """How many of the cluster's waiting jobs get a verdict, if nothing is selected."""
    is_brief: bool = False
    """Search for changes only where the default output shows them: not for each pod of a job."""
    advises: bool = True
    """False if only the verdicts and causes of jobs are shown."""
    now_s: float = 0.0
    """The Unix time, at which a pod's protection against moves may have expired."""
    reused: tuple[ReusedNode, ...] | None = None
    """The nodes that `plan` empties for the same input, which are then not searched again."""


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
    decoded, state = evaluation.decoded, evaluation.state
    # 1. Select the jobs and pods that were asked about.
    jobs, pods = _select(evaluation, request)
    evaluated = [item.pod for item in pods if item.state in _EVALUATED_STATES]

    # 2. Explain each pod on its own.
    policy_jobs = find_policy_jobs(decoded, state)
    queue = _waiting_jobs(evaluation, pods, jobs, request)
    # The rows of a list have a verdict and a cause, and nothing else is computed for them.
    is_list = request.is_brief and len(queue) > 1
    explainer = _explainer(evaluation, policy_jobs, request, is_list=is_list)
    covered = {pod.key for job in (*jobs, *queue) for pod in job.pods} if request.is_brief else ()
    entries = _explain_pods(evaluation, pods, explainer, covered, reporter)
    if len(pods) == 1 and request.knows_jobs and not (jobs or queue):
        entries = {
            key: _with_plans_moves(entry, evaluation, request, clock)
            for key, entry in entries.items()
        }
    if request.knows_jobs and (request.names.pods or request.names.selector):
        entries |= _with_wasted_devices(evaluation, pods, entries, jobs, clock)

    # 3. A pod that fits alone may not fit beside the others. The plan says which do.
    new_pods = _new_pods(evaluation, pods)
    listed = with_scheduled(queue[: request.waiting_max], decoded.pods)
    judged = {pod.key for job in jobs for pod in job.pods}
    others = [[pod] for pod in new_pods if pod.key not in judged] if new_pods[1:] else []
    planner = (
        _planner(evaluation, request, clock, is_list=is_list) if jobs or listed or others else None
    )
    of_policies: Sequence[InputProblem] = policy_jobs.problems if policy_jobs else ()
    if planner:
        entries |= planner.corrected(entries, [*(job.pods for job in jobs), *others])
    of_others = list(_placement_problems(planner, others)) if planner else []
    entries |= _with_forecast(evaluation, evaluated, entries)

    # 4. Find what these answers rest on without knowing it, which no verdict may rely on either.
    pod_problems = list(_check(evaluation, evaluated, entries, judged))

    # 5. Give each job its verdict, beside all other pending pods.
    judge = partial(
        _judge_jobs,
        evaluation,
        pods=evaluated,
        # Without the overdue steps that are added below, which a verdict finds by itself.
        entries=dict(entries),
        pod_problems=pod_problems,
        input_problems=(*evaluation.problems, *of_policies),
        explainer=explainer,
        planner=planner,
        clock=clock,
    )
    verdicts, job_problems = judge([*jobs, *listed], request=request, is_list=is_list)
    # A brief list shows nothing of a pod that its queue holds, and has failed with it anyway.
    is_listed = request.is_brief and bool(queue)
    shown = [item for item in pods if not (is_listed and state.holds(item.pod))]
    waits_for_room = partial(_waiting_for_room, evaluation, request, clock, explainer)
    warnings = doubted_pods(evaluation, evaluated, entries, explainer, pod_problems)
    stalled = stalled_pods(evaluation, shown, entries, verdicts, waits_for_room, doubted=warnings)
    if stalled:
        # Their answers quote what speaks against them.
        pod_problems = list(_check(evaluation, evaluated, entries, judged, overdue=stalled))
        entries |= stalled
    entries |= {key: with_warning(entries[key], warning) for key, warning in warnings.items()}
    all_start, waiting_jobs = all(job.starts_now for job in verdicts), None
    if queue:
        from springtide.apps.why.waiting_causes import CauseGrouper  # noqa: PLC0415 - slow to load

        briefly = partial(judge, request=replace(request, is_brief=True), is_list=True)
        grouper = CauseGrouper(evaluation, explainer, entries)
        waiting_jobs = grouper.summary(queue, verdicts[len(jobs) :], planner, briefly)
        verdicts, job_problems = verdicts[: len(jobs)], job_problems if jobs else []

    # 6. Compose the report.
    merged = _merge_equal(entries.values())
    _log_results(merged, reporter.tell)
    rivals = (
        0
        if verdicts or (queue and request.is_brief)
        else len(state.snapshot.pending) - max(len(new_pods), 1)
    )
    subject = _subject(request, jobs, pods)
    of_policies = [
        item if item in job_problems else evaluation.relevance.judged(item, subject)
        for item in of_policies
    ]
    outcome = evaluation.conclude(
        subject=subject,
        problems=(
            *of_policies,
            *evaluation.gang_forecast.problems,
            *of_others,
            *pod_problems,
            *job_problems,
            *_empty_files(decoded, jobs, request),
        ),
        notes=(
            *_contention_notes(merged, others=rivals),
            *evaluation.gang_forecast.notes(evaluated),
            *sorted(planner.notes(judged) if planner else ()),
        ),
        scheduled=evaluated,
        scaled_up={added.group for job in verdicts for added in job.scale_up},
        is_met=all_start and all(entry.fits for entry in merged),
        never={job.job for job in verdicts if job.verdict is Verdict.NEVER},
    )
    report = WhyReport(
        fits=False,
        jobs=tuple(verdicts),
        waiting=waiting_jobs,
        failing=_failing_jobs(evaluation, jobs, queue, request),
        pods=merged,
        not_evaluated=not_evaluated(evaluated),
        extenders=outcome.extenders,
        problems=outcome.problems,
        input=with_autoscaler_notes(outcome.input, decoded, merged) if evaluated else outcome.input,
    )
    return replace(report, fits=passes(report))


def _new_pods(evaluation: Evaluation, pods: Sequence[SelectedPod]) -> list[Pod]:
    """Return the pods that do not exist yet, and that no queue would hold."""
    owners = evaluation.owners
    waiting = [item.pod for item in pods if item.state is State.WAITING]
    return [pod for pod in waiting if owners.is_manifest(pod) and not evaluation.state.holds(pod)]


def _placement_problems(
    planner: "JobPlanner", jobs: Iterable[Sequence[Pod]]
) -> Iterator[InputProblem]:
    for pods in jobs:
        yield from planner.plan_for(pods).problems_of(pods)


def _subject(
    request: WhyRequest, jobs: Sequence[SelectedJob], pods: Sequence[SelectedPod]
) -> Subject:
    """Return what the report is about besides its jobs, each of which has its own problems."""
    names = request.names
    judged = {pod.key for job in jobs for pod in job.pods}
    # A selector that finds no pod may be meant for a workload that was not read.
    is_selective = bool(names.pods or (pods if names.selector else jobs))
    return Subject(
        pods=[i.pod for i in pods if not (i.pod.key in judged or i.pod.node_name)],
        namespace=names.namespace,
        covers_manifests=not names.pods,
        covers_all=names.with_pending or not is_selective,
    )


def _planner(
    evaluation: Evaluation, request: WhyRequest, clock: Clock, *, is_list: bool = False
) -> "JobPlanner":
    from springtide.apps.why.causes.job_plan import JobPlanner  # noqa: PLC0415 - slow to load

    return JobPlanner(evaluation, clock, request.plan, count_nodes=not is_list)


def _select(
    evaluation: Evaluation, request: WhyRequest
) -> tuple[list[SelectedJob], list[SelectedPod]]:
    decoded, state, selection = evaluation.decoded, evaluation.state, request.names
    jobs, names = select_jobs(decoded, selection) if request.knows_jobs else ([], selection.pods)
    labels = {job.label for job in jobs}
    jobs += (job for job in request.jobs if job.label not in labels)
    if jobs:
        from springtide.apps.why.causes.job_status import JobStatuses  # noqa: PLC0415 - slow to load

        jobs = list(map(JobStatuses(evaluation).needed, jobs))
    named_jobs = jobs if selection.pods else ()
    is_about_manifests = not (selection.pods or selection.selector or selection.with_pending)
    problems = (*evaluation.problems, *decoded.admission.problems)
    others = other_manifests(decoded, jobs, problems) if is_about_manifests else []
    jobs += others
    pods = select_pods(decoded, state.snapshot, replace(selection, pods=names), named_jobs, others)
    if is_about_manifests and not jobs:
        # A kind that is read, such as a queue, may be there for the sake of the pending pods.
        manifests = applied_manifests(decoded)
        if not (pods and any(item.kind not in decoded.ignored for item in manifests)):
            jobs, pods = [*map(left_out, manifests[:1])], [] if manifests else pods
    # A job that Kueue admits in part never gets its other pods.
    surplus = {uid for uid, admission in state.admissions.items() if admission.is_surplus}
    surplus &= {pod.uid for job in jobs for pod in job.pods}
    return jobs, [item for item in pods if item.pod.uid not in surplus]


def _empty_files(
    decoded: DecodedInput, jobs: Sequence[SelectedJob], request: WhyRequest
) -> Iterator[InputProblem]:
    """A file that should have had manifests must not pass on the cluster's own jobs."""
    if jobs or request.names.pods or request.names.selector:
        return
    for name in decoded.empty_files:
        message = "it has no object, so nothing of it gets a verdict. Check what wrote it."
        yield InputProblem(source="", object=name, message=message, is_blocking=True)


def _lists_cluster(
    decoded: DecodedInput, selected: Sequence[SelectedJob], request: WhyRequest
) -> bool:
    """Return whether the report is about the cluster's own jobs."""
    selection = request.names
    if not request.waiting_max or selection.pods or selection.selector:
        return False
    return selection.with_pending or not (selected or job_selection.new_pods(decoded))


def _failing_jobs(
    evaluation: Evaluation,
    selected: Sequence[SelectedJob],
    waiting: Sequence[SelectedJob],
    request: WhyRequest,
) -> tuple[FailingJob, ...]:
    if not _lists_cluster(evaluation.decoded, selected, request):
        return ()
    from springtide.apps.why.failing_jobs import failing_jobs  # noqa: PLC0415 - keeps start-up fast

    listed = [*selected, *waiting]
    return failing_jobs(evaluation, request.names.namespace, listed, is_brief=request.is_brief)


def _waiting_jobs(
    evaluation: Evaluation,
    pods: Sequence[SelectedPod],
    selected: Sequence[SelectedJob],
    request: WhyRequest,
) -> list[SelectedJob]:
    """Return the jobs of the cluster's unscheduled pods, unless something was selected."""
    decoded, selection = evaluation.decoded, request.names
    if not _lists_cluster(decoded, selected, request):
        return []
    judged_pods = {pod.key for job in selected for pod in job.pods}
    others = (item for item in pods if item.pod.key not in judged_pods)
    unreserved = (item.pod for item in others if item.state is not State.RESERVED)
    # A stored object of an unknown kind that should have pods is reported as a problem.
    subject = Subject(namespace=selection.namespace, covers_all=True)
    judged = (evaluation.relevance.judged(item, subject) for item in evaluation.problems)
    blocked = [item for item in judged if item.is_blocking]
    labels = {item.object for item in blocked}
    without_pods = [
        job_selection.custom_job(decoded, entry)
        for entry in custom_entries(decoded, {item.kind for item in blocked})
        if entry.key.label in labels and custom_stall(evaluation, *entry.key[1:])
    ]
    jobs = [*without_pods, *unscheduled_jobs(unreserved)]
    listed = {job.label for job in jobs}
    return [*(job for job in _unstarted(evaluation, selection) if job.label not in listed), *jobs]


def _unstarted(evaluation: Evaluation, selection: PodSelection) -> Iterator[SelectedJob]:
    """Yield the jobs that have all their pods, and whose operator is late to start the work."""
    kinds = {key for key, row in WORKLOAD_KINDS.items() if row.starting}
    for key, entry in evaluation.decoded.workloads.items():
        if key[:2] in kinds and selection.namespace in {"", key.namespace}:
            step = evaluation.steps.workloads.starting(entry)
            if isinstance(step, Stall) and step.step is Step.RUN:
                yield SelectedJob(kind=key.kind, namespace=key.namespace, name=key.name, pods=())


def _explainer(
    evaluation: Evaluation, policy_jobs: "PolicyJobs | None", request: WhyRequest, *, is_list: bool
) -> PodExplainer:
    state = evaluation.state
    existing = ExistingNodes(state.tables, Overlay(state.snapshot.ledger), state.classifier)
    gangs = GangFitCache(state.snapshot.gangs, existing, policy_jobs)
    return PodExplainer(
        evaluation.decoded,
        state,
        gangs,
        shows_all_nodes=request.tells_all_nodes,
        counts_other_nodes=not is_list,
    )


def _explain_pods(
    evaluation: Evaluation,
    pods: Sequence[SelectedPod],
    explainer: PodExplainer,
    covered: Container[str],
    reporter: Reporter,
) -> dict[str, PodWhy]:
    """Return each pod's entry by its name. Those that a verdict has `covered` get no search."""
    state = evaluation.state
    # A verdict says all about a pod that its queue holds back.
    held = {item.pod.key for item in pods if item.pod.key in covered and state.holds(item.pod)}
    explainer.prepare(
        item.pod for item in pods if item.state in _EVALUATED_STATES and item.pod.key not in held
    )
    owners, entries = evaluation.owners, {}
    requests = NodeRequests(evaluation.decoded)
    for number, selected in enumerate(pods, start=1):
        reporter.progress.begin(f"Explaining pod {number:,} of {len(pods):,}")
        pod = selected.pod
        if selected.state not in _EVALUATED_STATES:
            entries[pod.key] = describe_status(selected, state, evaluation.steps)
            continue
        if pod.key in held:
            entry = PodWhy(pods=(pod.key,), state=selected.state, fits=False, answer="", chain="")
            entries[pod.key] = with_hold(entry, state.admissions[pod.uid])
            continue
        entry = explainer.explain(
            selected, fit_caveat(pod, owners), searches=pod.key not in covered
        )
        entry = with_blocker(entry, evaluation.blocker(pod))
        if state.holds(pod):
            entries[pod.key] = with_hold(entry, state.admissions[pod.uid])
        else:
            entry = with_events(with_karpenter_refusal(entry), evaluation.steps.news(pod))
            if entry.obstacle and requests.uncounted([pod]) and not evaluation.blocker(pod):
                entry = with_coming_node(entry)
            entries[pod.key] = entry
    return entries


def _with_forecast(
    evaluation: Evaluation, pods: Sequence[Pod], entries: Mapping[str, PodWhy]
) -> dict[str, PodWhy]:
    """Return the entries of the gang scheduler's pods, as its own cycle decides."""
    forecast = evaluation.gang_forecast
    if not (forecast.pods or forecast.evicted_for or forecast.evictions):
        return {}
    from springtide.apps.why.causes.gang_forecast import with_forecast  # noqa: PLC0415 - slow to load

    unblocked = (pod for pod in pods if not evaluation.blocker(pod))
    return dict(with_forecast(unblocked, entries, forecast, evaluation.decoded.device_objects))


def _waiting_for_room(
    evaluation: Evaluation,
    request: WhyRequest,
    clock: Clock,
    explainer: PodExplainer,
    pods: Sequence[Pod],
) -> Iterator[Pod]:
    """Yield those pods whose job starts once others have left, and not by new nodes alone."""
    # Imported late to keep start-up fast.
    from springtide.apps.why.causes.cluster import JobCluster  # noqa: PLC0415
    from springtide.apps.why.causes.precedence import JobCauses  # noqa: PLC0415

    decoded, labels = evaluation.decoded, set(map(workload_name, pods))
    unscheduled = unscheduled_jobs((*decoded.pods, *decoded.manifests))
    jobs = with_scheduled([job for job in unscheduled if job.label in labels], decoded.pods)
    planner = _planner(evaluation, request, clock)
    cluster = JobCluster(evaluation, jobs, clock, planner, explainer, advises=False)
    waiting = {
        job.label for job in jobs if JobCauses(cluster, job).first().cause.awaits_leaving_pods
    }
    yield from (pod for pod in pods if workload_name(pod) in waiting)


def _with_plans_moves(
    entry: PodWhy, evaluation: Evaluation, request: WhyRequest, clock: Clock
) -> PodWhy:
    """Consult the planner, which is slow to load, only for a pod that moves are known to help."""
    if entry.gang or not any(change.moves for change in entry.changes):
        return entry
    from springtide.apps.why.causes.reused_nodes import with_moves_first  # noqa: PLC0415

    return with_moves_first(entry, evaluation, clock, request.now_s)


def _with_wasted_devices(
    evaluation: Evaluation,
    pods: Sequence[SelectedPod],
    entries: Mapping[str, PodWhy],
    jobs: Sequence[SelectedJob],
    clock: Clock,
) -> dict[str, PodWhy]:
    """Return the entries of the pods without a verdict whose job would start on wasted devices."""
    judged = {pod.key for job in jobs for pod in job.pods}
    keys_by_job: dict[str, list[str]] = {}
    for pod in (item.pod for item in pods if item.pod.key not in judged):
        entry = entries[pod.key]
        lacks_room = entry.state is State.WAITING and entry.obstacle is not None
        if lacks_room or evaluation.state.holds(pod):
            keys_by_job.setdefault(workload_name(pod), []).append(pod.key)
    if not keys_by_job or len(jobs) + len(keys_by_job) > CHECKED_JOBS_MAX:
        return {}
    from springtide.apps.why.causes.wasted import WastedRoom  # noqa: PLC0415 - slow to load

    room = WastedRoom(evaluation, clock)
    advised: dict[str, PodWhy] = {}
    for label, keys in keys_by_job.items():
        if wasted := room.advice_by_name(label):
            advised |= {key: replace(entries[key], wasted=wasted) for key in keys}
    return advised


def _judge_jobs(
    evaluation: Evaluation,
    jobs: Sequence[SelectedJob],
    pods: Sequence[Pod],
    entries: Mapping[str, PodWhy],
    *,
    pod_problems: Sequence[InputProblem],
    input_problems: Sequence[InputProblem],
    request: WhyRequest,
    explainer: PodExplainer,
    planner: "JobPlanner | None",
    is_list: bool,
    clock: Clock,
    budget_s: float = inf,
) -> tuple[list[JobWhy], list[InputProblem]]:
    """Return the verdicts, and the problems that count for them.

    One job's problem, or that of its pods, does not leave another job's verdict open.
    The jobs that are left after `budget_s` get none. If the output `is_list`, it shows only causes.
    """
    if not (jobs and planner):
        return [], []
    # Imported late to keep start-up fast.
    from springtide.apps.why.answer import job_report  # noqa: PLC0415
    from springtide.apps.why.causes.cluster import JobCluster  # noqa: PLC0415
    from springtide.apps.why.causes.reused_nodes import ReusedNodes  # noqa: PLC0415
    from springtide.apps.why.causes.verdict import JobEvaluator  # noqa: PLC0415
    from springtide.apps.why.timeline import job_timeline  # noqa: PLC0415

    advises = request.advises and not is_list
    reused = (
        ReusedNodes(evaluation, jobs, clock, request.now_s, request.reused) if advises else None
    )
    cluster = JobCluster(
        evaluation, jobs, clock, planner, explainer, advises=advises, shows_only_causes=is_list
    )
    evaluator = JobEvaluator(cluster, reused)
    blocking = [item for item in input_problems if item.is_blocking]
    verdicts, owners = [], cluster.owners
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
        of_pods: list[InputProblem] = []
        if not is_complete(pod_problems):
            keys = {pod.key for pod in job.pods}
            of_pods += _check(evaluation, [pod for pod in pods if pod.key in keys], entries, keys)
        diagnosis, problems = evaluator.diagnose(job, (*own, *of_pods, *known))
        verdict = job_report(diagnosis)
        if not request.is_brief:
            verdict = replace(verdict, timeline=job_timeline(evaluation, owners, job, verdict))
        verdicts.append(verdict)
        # The caller checks all pods together, which says each thing once.
        added += (item for item in problems if item not in of_pods)
    return verdicts, added


def _check(
    evaluation: Evaluation,
    pods: Sequence[Pod],
    entries: Mapping[str, PodWhy],
    judged: Container[str],
    overdue: Container[str] = (),
) -> Iterator[InputProblem]:
    fitting, unplaced, scaled_up = [], [], set[str]()
    for pod in pods:
        if evaluation.state.holds(pod):
            continue
        entry = entries[pod.key]
        if entry.fits:
            fitting.append(pod)
        # More pools help no pod that is blocked, and a verdict knows best whether they matter.
        is_decided = pod.key in judged or evaluation.blocker(pod)
        if has_hidden_request(pod) or (is_unplaced(entry) and not is_decided):
            unplaced.append(pod)
        scaled_up.update(item.subject for item in entry.changes if item.kind is ChangeKind.ADD_NODE)
    return evaluation.check(
        pods,
        fitting=fitting,
        unplaced=unplaced,
        scaled_up=scaled_up,
        with_certain=False,
        overdue=overdue,
    )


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
