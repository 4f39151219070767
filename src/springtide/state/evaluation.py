"""The steps that every report takes before and after its own work, so that all reports agree.

`evaluate` prepares the input, and `Evaluation.conclude` decides whether a result is a success.
A report that leaves out a step says so with an option.
"""

from collections.abc import Callable, Collection, Container, Iterable, Iterator, Sequence
from enum import Enum, auto
from functools import cached_property, partial
from typing import TYPE_CHECKING

import msgspec
from msgspec.structs import asdict, replace

from springtide.engine.placement.schedulable import fill_nodes
from springtide.model.capacity_request import CapacityObject, virtual_owner
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.state.booking_labels import with_owed_labels
from springtide.state.capacity.bookings import (
    booked_requests,
    with_virtual_pods,
)
from springtide.state.checks.completeness import is_complete, pending_problems, queued_problems
from springtide.state.checks.evidence import with_quoted_denials
from springtide.state.checks.gap import Gap
from springtide.state.checks.pods import PodChecks, has_hidden_request
from springtide.state.checks.pools import pool_problems
from springtide.state.cluster_state import ClusterState, ConnectExtenders, build_cluster_state
from springtide.state.extenders.clients import assume_extenders_agree
from springtide.state.gang_evictions import evictions_by_workload
from springtide.state.gang_forecast import GangForecast, needs_cycle, without_promised
from springtide.state.gang_policies.gang_settings import read_settings
from springtide.state.inputs import input_report
from springtide.state.pod_owners import PodOwners
from springtide.state.queues.admission import (
    AdmittedState,
    Queues,
    apply_queues,
    malformed_queue,
    with_admissions,
)
from springtide.state.registry import PlacementPolicies
from springtide.state.relevance import Relevance, Subject
from springtide.state.reporting.reporter import NULL_REPORTER, Reporter, describe_input
from springtide.state.reporting.sections import (
    ExtenderReport,
    InputReport,
    ProblemReport,
    problem_reports,
)
from springtide.state.schedulers import scheduler_notes
from springtide.state.scope import Scope
from springtide.state.timeline.events import FAILED_SCALE_UP
from springtide.state.timeline.steps import Steps
from springtide.state.workload_demand import earlier_revisions, with_workload_demand, without_pods
from springtide.wire.documents import DecodedInput

if TYPE_CHECKING:
    from springtide.state.preemption import Preemptions
    from springtide.wire.k8s.controllers.rollouts import Rollout


class Demand(Enum):
    """Which ProvisioningRequests and CapacityBuffers count as pods."""

    ALL = auto()
    RELEVANT = auto()
    """All requests. Buffers yield to all other pods, so they count only if one is asked about."""
    BOOKED = auto()
    NONE = auto()


class Outcome(msgspec.Struct, frozen=True, kw_only=True):
    """The sections that every report has."""

    is_complete: bool
    is_success: bool
    problems: tuple[ProblemReport, ...]
    extenders: tuple[ExtenderReport, ...]
    input: InputReport


def evaluate(
    decoded: DecodedInput,
    policies: PlacementPolicies,
    *,
    scope: Scope | None,
    demand: Demand = Demand.ALL,
    queues: Queues = Queues.ALL,
    probes: Sequence[Pod] = (),
    with_preferences: bool = False,
    connect: ConnectExtenders = assume_extenders_agree,
    reporter: Reporter = NULL_REPORTER,
) -> Evaluation:
    """Prepare an input for a report. One without a `scope` is about the nodes, not about pods.

    `probes` are hypothetical pods, which use no quota. Raises the errors of `build_cluster_state`.
    """
    reporter.progress.begin(describe_input(decoded))
    namespace = scope.namespace if scope and scope.is_alone else ""
    build = partial(
        build_cluster_state,
        policies=policies,
        namespace=namespace,
        probes=frozenset(pod.uid for pod in probes),
        with_preferences=with_preferences,
        connect=connect,
    )

    def prepare(given: DecodedInput, whole: DecodedInput) -> Evaluation:
        # 1. Settle which pods there are. Later steps treat those of requests and buffers as any other.
        counted = _with_demand(with_workload_demand(given, scope), demand, scope or Scope())
        counted = replace(counted, manifests=(*counted.manifests, *probes))
        if namespace:
            jobs = (
                j for j in counted.held_jobs if j.is_expanded or j.workload.namespace == namespace
            )
            counted = replace(counted, held_jobs=tuple(jobs))
        # 2. Fill the ledger, and admit new pods as the API server and the kubelet would.
        state = build(counted)
        if scope and any(item.names_node for item in set(counted.admission.templates.values())):
            from springtide.state.named_nodes import with_named_nodes  # noqa: PLC0415 - rarely needed

            if (named := with_named_nodes(counted, state)) is not counted:
                counted, state = named, build(named)
        if scope and (unpinned := with_owed_labels(counted, state)) is not counted:
            counted, state = unpinned, build(unpinned)
        if demand is Demand.BOOKED:
            # The bookings whose nodes have not all joined take what there is.
            state = _with_placed(state, {p.uid for p in state.snapshot.pending if virtual_owner(p)})
        # 3. Add what the cluster has reported about the pods that admission denies.
        state = replace(state, snapshot=with_quoted_denials(counted, state.snapshot))
        # 4. The queues decide last, because they see only the pods that were created.
        return Evaluation(
            counted, state, policies, scope=scope, queues=queues, probes=len(probes), given=whole
        )

    return _settled(decoded, scope, prepare)


def _settled(
    given: DecodedInput,
    scope: Scope | None,
    prepare: Callable[[DecodedInput, DecodedInput], Evaluation],
) -> Evaluation:
    """Choose among the variants of an input with manifests. Few inputs need these modules."""
    settle = partial(_settled, scope=scope, prepare=prepare)
    if scope and given.has_stages:
        from springtide.state.stages import at_hardest_stage  # noqa: PLC0415

        return at_hardest_stage(given, scope, settle)
    if scope and given.other_readings:
        from springtide.state.readings import in_all_readings  # noqa: PLC0415

        return in_all_readings(given, settle)
    if scope and any(item.first_steps for item in given.rollouts):
        from springtide.state.rollouts import at_hardest_steps  # noqa: PLC0415

        return at_hardest_steps(given, lambda step: prepare(step, given))
    return prepare(given, given)


def _with_demand(decoded: DecodedInput, demand: Demand, scope: Scope) -> DecodedInput:
    if demand is Demand.NONE:
        return decoded
    booked = booked_requests(decoded)
    if demand is Demand.BOOKED:
        return with_virtual_pods(decoded, booked, counts_pending=False)

    def is_asked_about(item: CapacityObject) -> bool:
        if demand is Demand.ALL:
            return scope.covers(item.namespace)
        return scope.is_named(item.label) if scope.names else not item.created

    items = decoded.capacity_objects
    if demand is Demand.RELEVANT and not any(map(is_asked_about, decoded.capacity_buffers)):
        items = decoded.provisioning_requests
    labels = {request.label for request in booked}
    return with_virtual_pods(
        decoded, items, blocks=lambda item: item.label in labels or is_asked_about(item)
    )


def _with_placed[StateT: ClusterState](state: StateT, uids: Container[str]) -> StateT:
    """Return the state in which these pods are no longer pending, and hold the room that they find."""
    snapshot = state.snapshot
    if not (pods := [pod for pod in snapshot.pending if pod.uid in uids]):
        return state
    fill_nodes(pods, state.tables, Overlay(snapshot.ledger), state.classifier)
    return replace(state, snapshot=snapshot.without_pending(uids))


def _in_scope(problem: InputProblem, scope: Scope) -> InputProblem:
    if problem.prevents_pods and scope.is_named(problem.object):
        return replace(problem, is_blocking=True)
    # A malformed queue blocks through the jobs that depend on it.
    return replace(problem, is_blocking=False) if malformed_queue(problem) else problem


class Evaluation:
    """An input that is ready for a report. The states share one ledger.

    - `given`: the input as it was read, and `decoded` with the pods that the report counts
    - `submitted`: the pods as the API server has them, before the queues' decisions
    - `state`: the pods as their queues leave them, with those that are held
    - `problems`: those of the input. Its `relevance` says which of them count for an answer
    """

    def __init__(
        self,
        decoded: DecodedInput,
        submitted: ClusterState,
        policies: PlacementPolicies,
        *,
        scope: Scope | None,
        queues: Queues,
        probes: int = 0,
        given: DecodedInput | None = None,
    ) -> None:
        self.given = given or decoded
        self._probes = probes
        self.decoded = decoded
        self.policies = policies
        self.scope = scope
        self.submitted = submitted
        self.state = apply_queues(decoded, submitted, queues)
        problems = self.state.problems
        self.problems = tuple(_in_scope(item, scope) for item in problems) if scope else problems
        self.relevance = Relevance(decoded, self.state)

    @cached_property
    def owners(self) -> PodOwners:
        return PodOwners(self.decoded)

    @cached_property
    def queued(self) -> list[tuple[Pod, str]]:
        """Return the pods that their queue holds back, with the reason."""
        return self.state.queued()

    @cached_property
    def released(self) -> AdmittedState:
        """Return the state without the pods that their queue holds back."""
        return self.state.released()

    @cached_property
    def unevaluated(self) -> tuple[Pod, ...]:
        """Return the released pods whose real request or gang is unknown."""
        snapshot = self.released.snapshot
        pods = {pod.uid: pod for pod in snapshot.pending if has_hidden_request(pod)}
        pods |= {pod.uid: pod for gang in snapshot.gangs if gang.error for pod in gang.pods}
        return tuple(pods.values())

    @cached_property
    def plannable(self) -> AdmittedState:
        """Return the state with only the pending pods to which a node may be promised."""
        state = replace(self.released, snapshot=without_promised(self.released.snapshot))
        if not self.unevaluated:
            return state
        uids = {pod.uid for pod in self.unevaluated}
        return replace(state, snapshot=state.snapshot.without_pending(uids))

    @cached_property
    def preemptions(self) -> Preemptions:
        """Return whom kube-scheduler preempts for the plannable pods, and the room that they take."""
        from springtide.state.preemption import Preemptions  # noqa: PLC0415 - only plans need it

        return Preemptions(self.plannable)

    @cached_property
    def gang_forecast(self) -> GangForecast:
        """Return what the gang scheduler does next with its pods."""
        if not needs_cycle(self.state.snapshot, self.decoded.pods):
            # With an invalid setting, the scheduler does not start even a job that fits.
            problems: tuple[InputProblem, ...] = ()
            if any(
                pod.spec.scheduler_name == GANG_SCHEDULER for pod in self.state.snapshot.pending
            ):
                problems = read_settings(self.decoded, is_volcano=False).problems
            return GangForecast(evictions=evictions_by_workload(self.decoded), problems=problems)
        from springtide.state.gang_forecaster import forecast_gangs  # noqa: PLC0415 - slow to load

        return forecast_gangs(self.decoded, self.policies)

    @cached_property
    def victims(self) -> dict[str, Sequence[Pod]]:
        """Return `Preemptions.victims` with those of the gang scheduler."""
        forecasts = self.gang_forecast.pods.items()
        return self.preemptions.victims | {uid: f.victims for uid, f in forecasts if f.victims}

    @cached_property
    def after_evictions(self) -> Evaluation:
        """Return the evaluation once Kueue's victims are gone, and it has admitted other jobs instead."""
        from springtide.state.kueue.jobs import workload_finder  # noqa: PLC0415 - loads Kueue

        decoded, kueue = self.decoded, self.state.kueue
        assert kueue is not None
        assert decoded.kueue is not None
        evicted, find = set(map(id, kueue.victims().values())), workload_finder(decoded)
        workloads = tuple(item for item in decoded.kueue.workloads if id(item) not in evicted)
        decoded = replace(
            without_pods(decoded, [pod for pod in decoded.pods if id(find(pod)) in evicted]),
            manifests=tuple(pod for pod in decoded.manifests if id(find(pod)) not in evicted),
            kueue=replace(decoded.kueue, workloads=workloads),
        )
        state = AdmittedState(**asdict(build_cluster_state(decoded, policies=self.policies)))
        state = with_admissions(decoded, state, kueue.admissions(after_preemption=True))
        # The pods that start now have taken their room by then, whatever their priority.
        now = self.plannable
        overlay = Overlay(now.snapshot.ledger)
        with overlay.trial():
            placed = fill_nodes(now.snapshot.pending, now.tables, overlay, now.classifier).placed
        # Kueue has already kept those apart for which it chooses the nodes.
        confined = {pod.uid for gang in state.snapshot.gangs if gang.topology for pod in gang.pods}
        state = _with_placed(state, {pod.uid for pod, _ in placed} - confined)
        queues = Queues.VOLCANO | Queues.KAI
        return Evaluation(decoded, state, self.policies, scope=None, queues=queues)

    def has_old_pods(self, label: str, pods: Sequence[Pod]) -> bool:
        """Return whether new ones among a workload's `pods` must run beside old ones."""
        if rollout := self._rollout(label):
            return bool(rollout.last_old and rollout.old)
        return bool(earlier_revisions(label.partition("/")[0], pods))

    def without_old_pods(self, label: str, pods: Sequence[Pod]) -> tuple[int, Evaluation]:
        """Return how many old pods a workload's rollout has, and the evaluation once they are gone."""
        given = self.given
        if rollout := self._rollout(label):
            ended = {"first_steps": (), "last_old": 0}
            others = (replace(r, **ended) if r.label == label else r for r in given.rollouts)
            count, given = len(rollout.old), replace(given, rollouts=tuple(others))
        else:
            old = earlier_revisions(label.partition("/")[0], pods)
            count, given = len(old), without_pods(given, old)
        return count, evaluate(given, self.policies, scope=self.scope, demand=Demand.RELEVANT)

    def _rollout(self, label: str) -> Rollout | None:
        return next((item for item in self.decoded.rollouts if item.label == label), None)

    def blocker(self, pod: Pod) -> Gap | None:
        """Return what keeps an unscheduled pod from starting even if it gets a node."""
        return self._pod_checks.blocker(pod)

    @cached_property
    def steps(self) -> Steps:
        """Return what each stored job waits for, and who has not done their part."""
        return Steps(self.decoded, self.state, self.blocker, has_hidden_request)

    @cached_property
    def _pod_checks(self) -> PodChecks:
        return PodChecks(self.decoded, self.state)

    def check(
        self,
        pods: Sequence[Pod],
        *,
        fitting: Iterable[Pod] = (),
        unplaced: Sequence[Pod] = (),
        scaled_up: Collection[str] = (),
        with_certain: bool = True,
        overdue: Container[str] = (),
    ) -> Iterator[InputProblem]:
        """Yield the problems of a prediction for these unscheduled pods.

        It puts `fitting` on existing nodes, adds nodes to the `scaled_up` groups, and finds no
        node for `unplaced`. A report that states each pod's `blocker` itself goes without
        `with_certain`. It has already said what speaks against the pods that are `overdue`.
        """
        decoded, state = self.decoded, self.state
        released = [pod for pod in pods if not state.holds(pod)]
        yield from pending_problems(
            decoded, state, released, fitting=fitting, with_certain=with_certain, overdue=overdue
        )
        yield from queued_problems(decoded, state, filter(state.holds, pods))
        # Where a scale-up has failed, it does not matter which other groups there are.
        events = self.steps.events
        unplaced = [pod for pod in unplaced if not events.latest(pod, FAILED_SCALE_UP)]
        yield from pool_problems(decoded, state.snapshot, unplaced=unplaced, scaled_up=scaled_up)

    def conclude(
        self,
        *,
        subject: Subject | None = None,
        problems: Iterable[InputProblem] = (),
        notes: Iterable[str] = (),
        scheduled: Sequence[Pod] = (),
        started: Sequence[Pod] = (),
        scaled_up: Collection[str] = (),
        is_met: bool = True,
        never: Container[str] = (),
    ) -> Outcome:
        """Add a report's own problems and notes to those of the input, and decide about success.

        The input's problems count as far as they concern the `subject`, by default the whole scope.
        `scheduled` are the pods whose scheduling was predicted, and `is_met` says that the report
        has found room for them. Even so, it is no success if it is incomplete, or if admission or
        a queue stops a pod.
        The report adds nodes to the groups in `scaled_up`, and so uses the assumptions about them.
        It lets the pods in `started` run even if it is not met. The jobs in `never` cannot start.
        """
        state = self.state
        subject = subject or Subject(namespace=(self.scope or Scope()).namespace, covers_all=True)
        added, counted = dict.fromkeys(problems), []
        for problem in self.problems:
            if problem.hides_more_pods and problem.object in never:
                continue
            # The report may have found that it counts for one of its jobs.
            counted.append(problem if problem in added else self.relevance.judged(problem, subject))
        problems = tuple(dict.fromkeys((*counted, *added)))
        is_stopped = bool(state.snapshot.denied or state.held_pods() or state.held_jobs)
        extenders = state.extenders.summarize()
        notes = (
            *(state.notes if self.scope else ()),
            *state.snapshot.device_notes,
            *scheduler_notes(state.frameworks, scheduled, self.decoded.pod_selectors),
            *notes,
            *(extenders.notes if self.scope or scheduled else ()),
        )
        new = {pod.uid for pod in self.decoded.manifests}
        started = (*started, *(scheduled if is_met or scaled_up else ()))
        starts_new_pods = any(pod.uid in new for pod in started)
        # That a queue resumes its jobs is no assumption.
        unqueued = (pod for pod in (*scheduled, *started) if pod.uid not in state.admissions)
        subjects = {*scaled_up, *(pod.key for pod in unqueued)}
        summary = input_report(
            self.decoded, notes, subjects=subjects, starts_new_pods=starts_new_pods
        )
        return Outcome(
            is_complete=is_complete(problems),
            is_success=is_complete(problems) and is_met and not is_stopped,
            problems=problem_reports(problems),
            extenders=extenders.reports,
            input=replace(summary, pods=summary.pods - self._probes),
        )
