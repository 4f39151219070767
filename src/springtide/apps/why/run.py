"""Computes the `why` report. Pending pods are evaluated one by one, and new pods also together."""

from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence

import msgspec
from msgspec.structs import replace

from springtide.apps.why.autoscaler import autoscaler_notes
from springtide.apps.why.capacity import with_relevant_pods
from springtide.apps.why.competition import find_competition
from springtide.apps.why.explainer import PodExplainer
from springtide.apps.why.job_names import job_label
from springtide.apps.why.job_selection import SelectedJob
from springtide.apps.why.pod_names import PodSelection
from springtide.apps.why.pod_selection import SelectedPod, select_jobs, select_pods
from springtide.apps.why.pod_status import describe_status, with_caveat, with_hold
from springtide.apps.why.report import STARTING, JobWhy, PodWhy, State, WhyReport
from springtide.base.clock import Clock
from springtide.base.progress import ProgressReporter
from springtide.base.verbosity import LogLevel, VerboseLogger
from springtide.engine.explain import ChangeKind
from springtide.engine.gang_planning.target import ExistingNodes
from springtide.model.admission import Admission
from springtide.model.overlay import Overlay
from springtide.model.problem import InputProblem
from springtide.state.checks.completeness import (
    is_complete,
    pending_problems,
    queued_problems,
    scope_problems,
)
from springtide.state.checks.evidence import with_quoted_denials
from springtide.state.checks.pods import has_hidden_request
from springtide.state.checks.pools import pool_problems
from springtide.state.checks.scheduler_activity import is_untried
from springtide.state.cluster_state import ClusterState, open_cluster_state
from springtide.state.gang_policies.gang_fit import GangFitCache, find_policy_jobs
from springtide.state.inputs import input_report
from springtide.state.pod_owners import PodOwners
from springtide.state.queues.admission import with_admissions
from springtide.state.registry import PlacementPolicies
from springtide.state.reporting.reporter import NULL_REPORTER, Reporter
from springtide.state.reporting.sections import not_evaluated, problem_reports
from springtide.state.schedulers import scheduler_notes
from springtide.wire.documents import DecodedInput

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


def run(
    found: DecodedInput,
    request: WhyRequest,
    *,
    clock: Clock,
    onlooker: Reporter = NULL_REPORTER,
    on_admissions: Callable[[Mapping[str, Admission]], None] = lambda _: None,
) -> WhyReport:
    """Explain the selected pods and jobs. Extenders are assumed to accept every node.

    `on_admissions` receives the queues' decisions by pod UID.
    Raises `UnknownPodError`, `UnknownJobError` and the errors of `open_cluster_state`.
    """
    policies, selection = request.policies, request.names
    found = with_relevant_pods(found, {job_label(n, selection.namespace) for n in selection.pods})
    with open_cluster_state(
        found, policies=policies, calls=None, clock=clock, reporter=onlooker
    ) as opened:
        state = with_admissions(found, opened)
        selected_jobs, names = (
            select_jobs(found, selection) if request.knows_jobs else ([], selection.pods)
        )
        named = {job.label for job in selected_jobs}
        selected_jobs += (job for job in request.jobs if job.label not in named)
        pods = select_pods(
            found,
            with_quoted_denials(found, state.snapshot),
            replace(selection, pods=names),
            selected_jobs if selection.pods else (),
        )
        admissions = state.snapshot.admissions
        on_admissions(admissions)
        members = (pod.uid for job in selected_jobs for pod in job.pods)
        surplus = {uid for uid in members if uid in admissions and admissions[uid].is_surplus}
        pods = [selected for selected in pods if selected.pod.uid not in surplus]
        jobs = find_policy_jobs(found, state)
        existing = ExistingNodes(state.tables, Overlay(state.snapshot.ledger), state.classifier)
        gangs = GangFitCache(state.snapshot.gangs, existing, jobs)
        explainer = PodExplainer(
            found, state, gangs, clock=clock, shows_all_nodes=request.tells_all_nodes
        )
        holds = {uid: item for uid, item in admissions.items() if item.holds_pods}
        owners = PodOwners(found)

        def describe(selected: SelectedPod) -> PodWhy:
            if selected.state not in _EVALUATED_STATES:
                return describe_status(selected, state)
            pod, entry = selected.pod, explainer.explain(selected)
            if pod.uid in holds:
                return with_hold(entry, holds[pod.uid])
            if entry.fits and has_hidden_request(pod):
                return with_caveat(entry, "That leaves out its devices, which were not evaluated.")
            if entry.fits and is_untried(pod) and not owners.is_manifest(pod):
                name = pod.spec.scheduler_name
                return with_caveat(entry, f'Its scheduler "{name}" has not reported on it yet.')
            return entry

        individual = [describe(selected) for selected in _with_progress(pods, onlooker.progress)]
        new_pods = [
            (selected.pod, entry)
            for selected, entry in zip(pods, individual, strict=True)
            if selected.state is State.WAITING and selected.pod.uid not in holds
            if owners.is_manifest(selected.pod)
        ]
        competition = find_competition(found, state, new_pods)
        entries = _merge_equal(
            competition.entries.get(entry.pods[0], entry) for entry in individual
        )
        labels = {job.label for job in selected_jobs}
        shared = (
            *scope_problems(
                found,
                (problem for problem in state.problems if problem.object not in labels),
                lambda namespace: not selection.pods and selection.namespace in {"", namespace},
            ),
            *(jobs.problems if jobs else ()),
            *competition.problems,
        )
        own = [problem for problem in state.problems if problem.object in labels]
        pod_problems = list(_problems(found, state, pods, entries, holds))

        def job_problems(job: SelectedJob) -> Sequence[InputProblem]:
            keys = {pod.key for pod in job.pods}
            members = [selected for selected in pods if selected.pod.key in keys]
            is_shared = len(members) == len(pods) or is_complete(pod_problems)
            return (
                *(problem for problem in own if problem.object == job.label),
                *(pod_problems if is_shared else _problems(found, state, members, entries, holds)),
                *shared,
            )

        verdicts, plan_problems = _verdicts(
            found, state, selected_jobs, job_problems, policies=policies, clock=clock
        )
        problems = tuple(dict.fromkeys((*own, *shared, *pod_problems, *plan_problems)))
    _log_results(entries, onlooker.tell)
    extender_summary = state.extenders.summarize()
    evaluated = [selected.pod for selected in pods if selected.state in _EVALUATED_STATES]
    notes = (
        *state.notes,
        *state.snapshot.device_notes,
        *scheduler_notes(state.frameworks, evaluated, found.pod_selectors),
        *(autoscaler_notes(found) if evaluated else ()),
        *_contention_notes(
            entries, others=0 if verdicts else len(state.snapshot.pending) - max(len(new_pods), 1)
        ),
    )
    return WhyReport(
        fits=is_complete(problems)
        and all(entry.fits for entry in entries)
        and all(job.verdict in STARTING for job in verdicts),
        jobs=tuple(verdicts),
        pods=entries,
        not_evaluated=not_evaluated(evaluated),
        extenders=extender_summary.reports,
        problems=problem_reports(problems),
        input=input_report(found, (*notes, *extender_summary.notes)),
    )


def _verdicts(
    decoded: DecodedInput,
    state: ClusterState,
    jobs: Sequence[SelectedJob],
    problems_of: Callable[[SelectedJob], Sequence[InputProblem]],
    *,
    policies: PlacementPolicies,
    clock: Clock,
) -> tuple[list[JobWhy], list[InputProblem]]:
    """Return the verdicts, and the problems that planning for the jobs has added."""
    if not jobs:
        return [], []
    # Imported late to keep start-up fast.
    from springtide.apps.why.verdict import JobEvaluator  # noqa: PLC0415

    evaluator, verdicts, added = JobEvaluator(decoded, state, policies, clock), [], []
    for job in jobs:
        entry, problems = evaluator.evaluate(job, problems_of(job))
        verdicts.append(entry)
        added += problems
    return verdicts, added


def _problems(
    decoded: DecodedInput,
    state: ClusterState,
    selected: Sequence[SelectedPod],
    entries: Sequence[PodWhy],
    queued: Container[str],
) -> Iterator[InputProblem]:
    evaluated = [item.pod for item in selected if item.state in _EVALUATED_STATES]
    pods = [pod for pod in evaluated if pod.uid not in queued]
    by_key = {key: entry for entry in entries for key in entry.pods}
    fitting = [pod for pod in pods if by_key[pod.key].fits]
    yield from pending_problems(decoded, state, pods, fitting=fitting)
    yield from queued_problems(decoded, state, (pod for pod in evaluated if pod.uid in queued))
    changes = (change for entry in entries for change in entry.changes)
    yield from pool_problems(
        decoded,
        state.snapshot,
        unplaced=[pod for pod in pods if has_hidden_request(pod) or _is_unplaced(by_key[pod.key])],
        scaled_up={change.subject for change in changes if change.kind is ChangeKind.ADD_NODE},
    )


def _is_unplaced(entry: PodWhy) -> bool:
    """Return whether the pods fit neither an existing node nor a new one."""
    return bool(entry.message) and all(
        change.kind is not ChangeKind.ADD_NODE for change in entry.changes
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


def _with_progress(
    pods: Sequence[SelectedPod], progress: ProgressReporter
) -> Iterator[SelectedPod]:
    for number, selected in enumerate(pods, start=1):
        progress.begin(f"Explaining pod {number:,} of {len(pods):,}")
        yield selected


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
