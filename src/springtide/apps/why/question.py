"""Decides which jobs and pods a `why` report is about, and how much it says of each."""

from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from springtide.apps.why.causes.explainer import PodExplainer
from springtide.apps.why.report import State
from springtide.apps.why.request import WhyRequest
from springtide.apps.why.selection.custom_jobs import custom_entries, custom_stall
from springtide.apps.why.selection.job_selection import (
    SelectedJob,
    applied_manifests,
    custom_job,
    left_out,
    new_pods,
    other_manifests,
)
from springtide.apps.why.selection.pod_selection import SelectedPod, select_jobs, select_pods
from springtide.apps.why.selection.waiting import unscheduled_jobs, with_scheduled
from springtide.base.clock import Clock
from springtide.engine.gang_planning.target import ExistingNodes
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.step import Stall, Step
from springtide.state.evaluation import Evaluation
from springtide.state.gang_policies.gang_fit import GangFitCache, find_policy_jobs
from springtide.state.other_namespaces import require_all_namespaces
from springtide.state.pod_owners import top_name
from springtide.state.relevance import Subject
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.controllers.table import WORKLOAD_KINDS

if TYPE_CHECKING:
    from springtide.apps.why.causes.job_plan import JobPlanner

EVALUATED_STATES: Final = frozenset({State.WAITING, State.GATED, State.NOMINATED})
"""Only pods in these states are evaluated against the nodes."""


class Question:
    """What a request asks about in one evaluation, and the tools that all its answers share.

    - `jobs` were named or given as manifests, and `job_pods` has the keys of their pods.
    - `pods` each get an entry. The `unscheduled` ones are evaluated against the nodes.
    - `waiting` has the cluster's own jobs with unscheduled pods, if the report `lists_cluster`.
      The oldest of them are `listed`, each with a verdict.
    - If it `is_table`, the output has only a row for each of those jobs, with a verdict and a cause.
    """

    def __init__(self, evaluation: Evaluation, request: WhyRequest, clock: Clock) -> None:
        self.evaluation = evaluation
        self.request = request
        self.clock = clock
        self.jobs, self.pods = _select(evaluation, request)
        self.job_pods = {pod.key for job in self.jobs for pod in job.pods}
        self.unscheduled = [item.pod for item in self.pods if item.state in EVALUATED_STATES]
        self._policy_jobs = find_policy_jobs(evaluation.decoded, evaluation.state)
        self.lists_cluster = self._lists_cluster()
        self.waiting = self._waiting_jobs() if self.lists_cluster else []
        self.listed = with_scheduled(self.waiting[: request.waiting_max], evaluation.decoded.pods)
        self.is_table = request.is_brief and len(self.waiting) > 1

    @property
    def names_anything(self) -> bool:
        return bool(self.request.names.pods or self.request.names.selector)

    @property
    def policy_problems(self) -> Sequence[InputProblem]:
        return self._policy_jobs.problems if self._policy_jobs else ()

    @cached_property
    def new_pods(self) -> list[Pod]:
        """Return the pods that do not exist yet, and that no queue would hold."""
        owners, state = self.evaluation.owners, self.evaluation.state
        waiting = [item.pod for item in self.pods if item.state is State.WAITING]
        return [pod for pod in waiting if owners.is_manifest(pod) and not state.holds(pod)]

    @cached_property
    def subject(self) -> Subject:
        """Return what the report is about besides its jobs, each of which has its own problems."""
        names, pods = self.request.names, [item.pod for item in self.pods]
        # A selector that finds no pod may be meant for a workload that was not read.
        is_selective = bool(names.pods or (pods if names.selector else self.jobs))
        return Subject(
            pods=[pod for pod in pods if not (pod.key in self.job_pods or pod.node_name)],
            namespace=names.namespace,
            covers_manifests=not names.pods,
            covers_all=names.with_pending or not is_selective,
        )

    @cached_property
    def explainer(self) -> PodExplainer:
        state = self.evaluation.state
        existing = ExistingNodes(state.tables, Overlay(state.snapshot.ledger), state.classifier)
        return PodExplainer(
            self.evaluation.decoded,
            state,
            GangFitCache(state.snapshot.gangs, existing, self._policy_jobs),
            shows_all_nodes=self.request.tells_all_nodes,
            counts_other_nodes=not self.is_table,
            is_autoscaled=self._is_autoscaled,
        )

    def _is_autoscaled(self, group: str) -> bool:
        """An input that has only nodes and pods says nothing against an autoscaler."""
        return not self.request.knows_jobs or self.evaluation.steps.autoscalers.is_known(group)

    @cached_property
    def planner(self) -> JobPlanner:
        from springtide.apps.why.causes.job_plan import JobPlanner  # noqa: PLC0415 - slow to load

        plan = self.request.plan
        return JobPlanner(self.evaluation, self.clock, plan, count_nodes=not self.is_table)

    def _lists_cluster(self) -> bool:
        if not self.request.waiting_max or self.names_anything:
            return False
        if self.request.names.with_pending:
            return True
        return not (self.jobs or new_pods(self.evaluation.decoded))

    def _waiting_jobs(self) -> list[SelectedJob]:
        others = (item for item in self.pods if item.pod.key not in self.job_pods)
        unreserved = (item.pod for item in others if item.state is not State.RESERVED)
        namespace = self.request.names.namespace
        jobs = [*_without_pods(self.evaluation, namespace), *unscheduled_jobs(unreserved, top_name)]
        labels = {job.label for job in jobs}
        unstarted = _unstarted(self.evaluation, namespace)
        return [*(job for job in unstarted if job.label not in labels), *jobs]


def _select(
    evaluation: Evaluation, request: WhyRequest
) -> tuple[list[SelectedJob], list[SelectedPod]]:
    decoded, state, selection = evaluation.decoded, evaluation.state, request.names
    if decoded.only_namespaces and any(pod.has_failed_allocation for pod in decoded.pods):
        require_all_namespaces(decoded)
    jobs, names = select_jobs(decoded, selection) if request.knows_jobs else ([], selection.pods)
    labels = {job.label for job in jobs}
    jobs += (job for job in request.jobs if job.label not in labels)
    if jobs:
        from springtide.apps.why.causes.job_status import JobStatuses  # noqa: PLC0415 - slow to load

        statuses = JobStatuses(evaluation)
        _require_rivals(decoded, (pod for job in jobs for pod in statuses.with_cluster(job).pods))
        jobs = list(map(statuses.needed, jobs))
    named_jobs = jobs if selection.pods else ()
    is_about_manifests = not (selection.pods or selection.selector or selection.with_pending)
    problems = (*evaluation.problems, *decoded.admission.problems)
    others = other_manifests(decoded, jobs, problems) if is_about_manifests else []
    jobs += others
    pods = select_pods(decoded, state.snapshot, replace(selection, pods=names), named_jobs, others)
    _require_rivals(decoded, (item.pod for item in pods))
    if is_about_manifests and not jobs:
        # A kind that is read, such as a queue, may be there for the sake of the pending pods.
        manifests = applied_manifests(decoded)
        if not (pods and any(item.kind not in decoded.ignored for item in manifests)):
            jobs, pods = [*map(left_out, manifests[:1])], [] if manifests else pods
    # A job that Kueue admits in part never gets its other pods.
    surplus = {uid for uid, admission in state.admissions.items() if admission.is_surplus}
    surplus &= {pod.uid for job in jobs for pod in job.pods}
    return jobs, [item for item in pods if item.pod.uid not in surplus]


def _require_rivals(decoded: DecodedInput, pods: Iterable[Pod]) -> None:
    if any(not (pod.node_name or pod.is_finished) for pod in pods):
        require_all_namespaces(decoded)


def _without_pods(evaluation: Evaluation, namespace: str) -> Iterator[SelectedJob]:
    """Yield the stored objects of unknown kinds that should have pods. Each is one of the problems."""
    subject = Subject(namespace=namespace, covers_all=True)
    judged = (evaluation.relevance.judged(item, subject) for item in evaluation.problems)
    blocking = [item for item in judged if item.is_blocking]
    labels = {item.object for item in blocking}
    for entry in custom_entries(evaluation.decoded, {item.kind for item in blocking}):
        if entry.key.label in labels and custom_stall(evaluation, *entry.key[1:]):
            yield custom_job(evaluation.decoded, entry)


def _unstarted(evaluation: Evaluation, namespace: str) -> Iterator[SelectedJob]:
    """Yield the jobs that have all their pods, and whose operator is late to start the work."""
    kinds = {key for key, row in WORKLOAD_KINDS.items() if row.starting}
    for key, entry in evaluation.decoded.workloads.items():
        if key[:2] in kinds and namespace in {"", key.namespace}:
            step = evaluation.steps.workloads.starting(entry)
            if isinstance(step, Stall) and step.step is Step.RUN:
                yield SelectedJob(kind=key.kind, namespace=key.namespace, name=key.name, pods=())
