"""The steps that every report takes before and after its own work, so that all reports agree.

`evaluate` prepares the input, and `Evaluation.conclude` decides whether a result is a success.
A report that leaves out a step says so with an option.
"""

from collections.abc import Collection, Container, Iterable, Iterator, Sequence
from enum import Enum, auto
from functools import cached_property

import msgspec
from msgspec.structs import replace

from springtide.engine.placement.schedulable import fill_nodes
from springtide.model.capacity_request import CapacityObject, virtual_owner
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.state.capacity.bookings import (
    booked_requests,
    with_virtual_pods,
)
from springtide.state.checks.completeness import is_complete, pending_problems, queued_problems
from springtide.state.checks.events import FAILED_SCALE_UP
from springtide.state.checks.evidence import with_quoted_denials
from springtide.state.checks.gap import Gap
from springtide.state.checks.pods import PodChecks, has_hidden_request
from springtide.state.checks.pools import pool_problems
from springtide.state.checks.steps.pods import PodSteps
from springtide.state.cluster_state import ClusterState, ConnectExtenders, build_cluster_state
from springtide.state.extenders.clients import assume_extenders_agree
from springtide.state.inputs import input_report
from springtide.state.queues.admission import AdmittedState, Queues, apply_queues
from springtide.state.registry import PlacementPolicies
from springtide.state.reporting.reporter import NULL_REPORTER, Reporter, describe_input
from springtide.state.reporting.sections import (
    ExtenderReport,
    InputReport,
    ProblemReport,
    problem_reports,
)
from springtide.state.schedulers import scheduler_notes
from springtide.state.scope import Scope, scoped_problems
from springtide.state.workload_demand import with_workload_demand
from springtide.wire.documents import DecodedInput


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
) -> "Evaluation":
    """Prepare an input for a report. One without a `scope` is about the nodes, not about pods.

    `probes` are hypothetical pods, which use no quota. Raises the errors of `build_cluster_state`.
    """
    reporter.progress.begin(describe_input(decoded))
    # 1. Settle which pods there are. Later steps treat those of requests and buffers as any other.
    given = decoded
    decoded = _with_demand(with_workload_demand(decoded, scope), demand, scope or Scope())
    decoded = replace(decoded, manifests=(*decoded.manifests, *probes))
    # 2. Fill the ledger, and admit new pods as the API server would.
    namespace = scope.namespace if scope and scope.is_alone else ""
    if namespace:
        held = (j for j in decoded.held_jobs if j.is_expanded or j.workload.namespace == namespace)
        decoded = replace(decoded, held_jobs=tuple(held))
    state = build_cluster_state(
        decoded,
        policies=policies,
        namespace=namespace,
        probes=frozenset(pod.uid for pod in probes),
        with_preferences=with_preferences,
        connect=connect,
    )
    if demand is Demand.BOOKED:
        state = _with_partial_bookings(state)
    # 3. Add what the cluster has reported about the pods that admission denies.
    state = replace(state, snapshot=with_quoted_denials(decoded, state.snapshot))
    # 4. The queues decide last, because they see only the pods that were created.
    return Evaluation(
        decoded, state, policies, scope=scope, queues=queues, probes=len(probes), given=given
    )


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


def _with_partial_bookings(state: ClusterState) -> ClusterState:
    """Let the bookings whose nodes have not all joined take what there is."""
    snapshot = state.snapshot
    if not (pods := [pod for pod in snapshot.pending if virtual_owner(pod)]):
        return state
    fill_nodes(pods, state.tables, Overlay(snapshot.ledger), state.classifier)
    return replace(state, snapshot=snapshot.without_pending({pod.uid for pod in pods}))


class Evaluation:
    """An input that is ready for a report. The states share one ledger.

    - `given`: the input as it was read, and `decoded` with the pods that the report counts
    - `submitted`: the pods as the API server has them, before the queues' decisions
    - `state`: the pods as their queues leave them, with those that are held
    - `problems`: those of the input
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
        self.problems = tuple(scoped_problems(decoded, problems, scope)) if scope else problems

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
        state = self.released
        if not self.unevaluated:
            return state
        uids = {pod.uid for pod in self.unevaluated}
        return replace(state, snapshot=state.snapshot.without_pending(uids))

    def blocker(self, pod: Pod) -> Gap | None:
        """Return what keeps an unscheduled pod from starting even if it gets a node."""
        return self._pod_checks.blocker(pod)

    @cached_property
    def steps(self) -> PodSteps:
        """Return who has not done their part for which pod."""
        return PodSteps(self.decoded, self.state, self.blocker)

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
    ) -> Iterator[InputProblem]:
        """Yield the problems of a prediction for these unscheduled pods.

        It puts `fitting` on existing nodes, adds nodes to the `scaled_up` groups, and finds no
        node for `unplaced`. A report that states each pod's `blocker` itself goes without
        `with_certain`.
        """
        decoded, state = self.decoded, self.state
        released = [pod for pod in pods if not state.holds(pod)]
        yield from pending_problems(
            decoded, state, released, fitting=fitting, with_certain=with_certain
        )
        yield from queued_problems(decoded, state, filter(state.holds, pods))
        # Where a scale-up has failed, it does not matter which other pools there are.
        events = self.steps.events
        unplaced = [pod for pod in unplaced if not events.latest(pod, FAILED_SCALE_UP)]
        yield from pool_problems(decoded, state.snapshot, unplaced=unplaced, scaled_up=scaled_up)

    def conclude(
        self,
        *,
        problems: Iterable[InputProblem] = (),
        notes: Iterable[str] = (),
        scheduled: Sequence[Pod] = (),
        started: Sequence[Pod] = (),
        scaled_up: Collection[str] = (),
        is_met: bool = True,
        asked: Container[str] | None = None,
        never: Container[str] = (),
    ) -> Outcome:
        """Add a report's own problems and notes to those of the input, and decide about success.

        `scheduled` are the pods whose scheduling was predicted, and `is_met` says that the report
        has found room for them. Even so, it is no success if it is incomplete, or if admission or
        a queue stops a pod. `asked` has the UIDs of the pods that count for this, by default all.
        The report adds nodes to the groups in `scaled_up`, and so uses the assumptions about them.
        It lets the pods in `started` run even if it is not met. The jobs in `never` cannot start.
        """
        state = self.state
        own = (p for p in self.problems if not (p.hides_more_pods and p.object in never))
        problems = tuple(dict.fromkeys((*own, *problems)))
        stopped = [pod.uid for pod, _ in state.snapshot.denied]
        stopped += (pod.uid for pod in state.held_pods())
        if asked is None:
            is_stopped = bool(stopped or state.held_jobs)
        else:
            is_stopped = any(uid in asked for uid in stopped)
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
