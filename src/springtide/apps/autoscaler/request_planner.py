"""The part of a simulation that decides ProvisioningRequests.

Bookings take their capacity first. Atomic requests then join the plan as gangs, and have their
capacity once the plan needs no node for them that is still to start. Checks get what is left.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Sequence
from math import inf
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.autoscaler.admission_checks import Steering
from springtide.apps.autoscaler.marks import MarkPlanner
from springtide.apps.autoscaler.promises import Promise, keep_promises
from springtide.base import kueue_keys
from springtide.base.annotations import BOOKING_LABEL
from springtide.base.formatting import join_truncated, pluralize
from springtide.engine.autoscaler.nominations import hold_nominated, largest_first
from springtide.engine.autoscaler.provisioning import Reason, Verdict, adds_nodes, is_retried
from springtide.engine.gang_planning.topology import describe_domains
from springtide.engine.placement.classes import held_amounts
from springtide.engine.scaledown.inputs import ScaleDownInput
from springtide.engine.scaleup.plan_types import GangResult, ScaleUpPlan, SizedGroup
from springtide.engine.templates.builder import is_node_ready
from springtide.model.capacity_request import (
    ProvisioningRequest,
    RequestState,
    consumed_request,
    is_spare,
)
from springtide.model.gang import Gang, GangMember
from springtide.model.kueue import Workload
from springtide.model.overlay import Overlay
from springtide.model.pod import UNSCHEDULABLE, Pod
from springtide.state.cache import ClusterCache
from springtide.state.checks.pods import PodChecks
from springtide.state.claim_charges import ClaimCharges
from springtide.state.cluster_state import ClusterState
from springtide.state.queues.admission import Queues, apply_queues
from springtide.state.quota_admission import denied_by_quota

RETRY_S: Final = 30.0
"""Requests without capacity are not planned again for each pod that comes or goes."""

Placements = Sequence[tuple[Pod, str]]
FitExisting = Callable[[ClusterState, Sequence[Pod]], ScaleUpPlan]
"""Plans pods on the usable nodes, without adding any."""


class OpenRequest(msgspec.Struct, frozen=True, kw_only=True):
    """A request with its virtual pods, which are in the cache. Another controller's is a booking."""

    request: ProvisioningRequest
    gang: Gang
    is_ours: bool
    steering: Steering = Steering()

    @property
    def is_booked(self) -> bool:
        return self.request.state is RequestState.BOOKED


class RequestMemory(msgspec.Struct):
    """What only saves work, by request UID: where bookings are, and what has been evaluated.

    The `misses` stand until `retry_s`, or until the groups or the bookings change.
    """

    placements: dict[str, Placements] = {}
    checked: set[str] = set()
    misses: dict[str, tuple[Gang, Verdict]] = {}
    retry_s: float = inf
    supply: object = None

    def refresh(
        self, requests: Sequence[OpenRequest], groups: Sequence[SizedGroup], now_s: float
    ) -> None:
        """Forget what is out of date."""
        gangs = {item.request.uid: item.gang for item in requests}
        booked = {item.request.uid for item in requests if item.is_booked}
        if not self.misses or now_s >= self.retry_s or self.supply != (groups, booked):
            self.misses, self.retry_s, self.supply = {}, now_s + RETRY_S, (groups, booked)
        self.misses = {uid: miss for uid, miss in self.misses.items() if miss[0] is gangs.get(uid)}
        self.placements = {uid: at for uid, at in self.placements.items() if uid in gangs}
        self.checked &= gangs.keys()


class RequestPlanner:
    """Works on one simulation. `verdicts` are by request UID; `booked` nodes have to stay."""

    def __init__(
        self,
        requests: Sequence[OpenRequest],
        memory: RequestMemory,
        cache: ClusterCache,
        unusable: Collection[str],
    ) -> None:
        self.verdicts = {uid: verdict for uid, (_, verdict) in memory.misses.items()}
        self.booked: set[str] = set()
        self.awaited_groups: set[str] = set()
        self._cache = cache
        self._memory = memory
        self._unusable = unusable
        self._bookings = [item for item in requests if item.is_booked]
        self._pending = [item for item in requests if not item.is_booked]
        self.pod_uids = {pod.uid for item in requests for pod in item.gang.pods}
        self._remaining: dict[str, Gang] = {}
        self._promises: list[Promise] = []
        self._drop_decided()

    def withdraw(self, state: ClusterState) -> ClusterState:
        """Return the state without virtual pods, and without the real pods that have a booking."""
        if not self.pod_uids:
            return state
        self._reject_unknown(state)
        self._reject_over_quota()
        consumers = defaultdict(list)
        for pod in self._cache.pods.values() if self._bookings else ():
            if pod.annotations and (name := consumed_request(pod)) and pod.uid not in self.pod_uids:
                consumers[pod.namespace, name].append(pod)
        withdrawn = set(self.pod_uids)
        for item in self._bookings:
            pods = consumers[item.request.namespace, item.request.name]
            withdrawn.update(pod.uid for pod in self._open_booking(item, pods, state))
        return replace(state, snapshot=state.snapshot.without_pending(withdrawn))

    def add_atomic(self, state: ClusterState, pending: list[Pod]) -> tuple[ClusterState, list[Pod]]:
        """Add the requests for which nodes may be added, behind the real pods."""
        gangs = [item.gang for item in self._pending if adds_nodes(item.request)]
        return _with_gangs(state, gangs), [*pending, *(pod for gang in gangs for pod in gang.pods)]

    def keep_labels(self, marks: MarkPlanner) -> None:
        """Add the labels of bookings that the cache may not show yet."""
        for item in self._bookings:
            if item.is_ours and (label := item.request.details.get(BOOKING_LABEL)):
                marks.keep(label, (n for _, n in self._memory.placements.get(item.request.uid, ())))

    def hold_bookings(self, state: ClusterState, overlay: Overlay, fit: FitExisting) -> None:
        """Hold the capacity of each booking: where it was, or else anywhere in its domain."""
        moved = []
        for item in self._bookings:
            if gang := self._remaining.get(item.request.uid):
                uids = {pod.uid for pod in gang.pods}
                previous = self._memory.placements.get(item.request.uid, ())
                kept = [(pod, node) for pod, node in previous if pod.uid in uids]
                if len(kept) == len(uids) and self._hold(kept, state, overlay):
                    self._promise(item, kept)
                else:
                    moved.append(replace(item, gang=_pinned(gang, item)))
        if not moved:
            return
        # Another controller may report capacity before all of its nodes are there.
        gangs = [item.gang if item.is_ours else replace(item.gang, minimum=1) for item in moved]
        pods = largest_first([pod for gang in gangs for pod in gang.pods], state.classifier)
        result = fit(_with_gangs(state, gangs), pods)
        for item, placed in zip(moved, _by_request(moved, result.on_existing), strict=True):
            if placed and self._hold(placed, state, overlay):
                self._promise(item, placed)
            else:
                message = "The booked capacity was taken by other pods, or its nodes have gone."
                self._decide(item, Verdict(RequestState.EXPIRED, Reason.LOST, message))

    def decide_atomic(
        self,
        result: ScaleUpPlan,
        held: Iterable[tuple[Sequence[Pod], str]],
        never_fits: Callable[[Sequence[Pod]], bool],
    ) -> None:
        """Read the plan. The scale-up check has `held` some pods back."""
        items = [item for item in self._pending if adds_nodes(item.request)]
        if not items:
            return
        outcomes = {outcome.gang.identity: outcome for outcome in result.gangs}
        reasons = {pod.uid: reason for pods, reason in held for pod in pods}
        new_nodes = {
            pod.uid: (step.group.name, node.name)
            for step in result.steps
            for node in step.nodes
            for pod in node.pods
        }
        for item, placed in zip(items, _by_request(items, result.on_existing), strict=True):
            outcome, pods = outcomes.get(item.gang.identity), item.gang.pods
            if outcome is None:
                reason = next(filter(None, (reasons.get(pod.uid) for pod in pods)), "it is blocked")
                # It stays pending for the check, which would otherwise restart its timers.
                message = f"No node is added for pod {pods[0].key}: {reason}."
                self._decide(item, Verdict(RequestState.PENDING, Reason.NOT_FOUND, message))
            elif not outcome.is_met:
                message = _describe_miss(outcome, has_groups=True)
                if never_fits(pods):
                    message = f"It exceeds the empty cluster at its maximum size. {message}"
                    self._decide(item, Verdict(RequestState.FAILED, Reason.NOT_FOUND, message))
                else:
                    self._miss(item, message)
            elif len(placed) == len(pods) and all(self._is_ready(node) for _, node in placed):
                self._promise(item, placed, outcome)
            else:
                if ready := [(pod, node) for pod, node in placed if self._is_ready(node)]:
                    self._promise(item, ready)
                awaited = {new_nodes[pod.uid] for pod in pods if pod.uid in new_nodes}
                self.awaited_groups.update(group for group, _ in awaited)
                counts = sorted(Counter(group for group, _ in awaited).items())
                nodes = [f"{pluralize(count, 'node')} of {group}" for group, count in counts]
                message = (
                    f"Waiting for {join_truncated(nodes) or 'its nodes'}"
                    f"{describe_domains(outcome.domains)} to be ready with their devices."
                )
                self._decide(item, Verdict(RequestState.PENDING, Reason.PROVISIONING, message))

    def decide_checks(self, state: ClusterState, overlay: Overlay, fit: FitExisting) -> None:
        """Book what fits now. The overlay holds the capacity of everything that comes first."""
        items = [item for item in self._pending if not adds_nodes(item.request)]
        if not items:
            return
        gangs = [item.gang for item in items]
        result = fit(_with_gangs(state, gangs), [pod for gang in gangs for pod in gang.pods])
        outcomes = {outcome.gang.identity: outcome for outcome in result.gangs}
        for item, placed in zip(items, _by_request(items, result.on_existing), strict=True):
            outcome = outcomes[item.gang.identity]
            if not outcome.is_met:
                self._miss(item, _describe_miss(outcome, has_groups=False))
            elif self._hold(placed, state, overlay):
                self._promise(item, placed, outcome)
            else:
                self._miss(item, "The pods fit only on nodes that are not ready.")

    def release(self, state: ClusterState, overlay: Overlay, marks: MarkPlanner) -> None:
        """Book the requests that have their room, as far as their pods are sure to get it."""
        if not self._promises:
            return
        with overlay.trial():
            overlay.release_all([uid for uid in self.pod_uids if uid in overlay.ledger.holdings])
            self.verdicts |= keep_promises(self._promises, state, marks)

    def keep_booked(self, inputs: ScaleDownInput) -> ScaleDownInput:
        return replace(inputs, kept=self.booked.union(inputs.kept))

    @property
    def retry_s(self) -> float:
        """Return when the requests without capacity are to be planned again."""
        return self._memory.retry_s if self._memory.misses else inf

    def _reject_unknown(self, state: ClusterState) -> None:
        """Fail the requests whose pods need something that is not modelled or does not exist."""
        unchecked = [item for item in self._pending if item.request.uid not in self._memory.checked]
        if not unchecked:
            return
        problem_of = problem_finder(self._cache, state)
        for item in unchecked:
            for pod in {member.task: member.pod for member in reversed(item.gang.pending)}.values():
                if problem := problem_of(pod):
                    message = f"Pod {pod.key} cannot be evaluated: {problem}"
                    self._decide(item, Verdict(RequestState.FAILED, Reason.NOT_EVALUATED, message))
                    break
            else:
                self._memory.checked.add(item.request.uid)
        self._drop_decided()

    def _reject_over_quota(self) -> None:
        """No capacity helps pods that the API server would not admit."""
        quotas = self._cache.objects.quotas
        namespaces = {quota.namespace for quota in quotas if quota.hard}
        items = [item for item in self._pending if item.request.namespace in namespaces]
        claims = ClaimCharges(self._cache.objects.device_objects, self._cache.nodes.values())
        charged = defaultdict(list)
        for pod in self._cache.pods.values() if items else ():
            if pod.namespace in namespaces and not (pod.uid in self.pod_uids or is_spare(pod)):
                charged[pod.namespace].append(pod)
        gated = {key: list(filter(_is_gated, pods)) for key, pods in charged.items()}
        for item in items:
            others = charged[item.request.namespace]
            existing = self._existing_pods(item, gated.get(item.request.namespace, ()))
            pods = _without_consumed(item.gang, existing).pods
            if denied := denied_by_quota(quotas, claims, others, pods):
                pod, reason = next(iter(denied.values()))
                self._miss(item, f"Pod {pod.key} {reason}.")
            else:
                others += pods
        self._drop_decided()

    def _existing_pods(self, item: OpenRequest, gated: Sequence[Pod]) -> list[Pod]:
        """Return the gated pods that a request stands for. They have passed the quota already."""
        owner = item.request.owner
        if owner is None or owner.kind != "Workload":
            sizes = {held_amounts(pod.spec) for pod in item.gang.pods} if gated else set()
            return [pod for pod in gated if held_amounts(pod.spec) in sizes]
        workload = self._workload(item.request) if gated else None
        uids = set(workload.owner_uids if workload else ())
        return [
            pod
            for pod in gated
            if pod.uid in uids
            or owner.name == kueue_keys.named_workload(pod.labels, pod.annotations)
        ]

    def _drop_decided(self) -> None:
        self._pending = [item for item in self._pending if item.request.uid not in self.verdicts]

    def _open_booking(
        self, item: OpenRequest, consumers: Sequence[Pod], state: ClusterState
    ) -> list[Pod]:
        """Find the pods that a booking still holds capacity for, and return the real ones of those.

        A pod that has proved unschedulable differs from its template, or has lost its room. It is
        planned like any other, once its gang is complete.
        """
        holdings, request = state.snapshot.ledger.holdings, item.request
        alive = [pod for pod in consumers if pod.phase != "Failed" and not pod.is_terminating]
        count = len(item.gang.pending)
        served: list[Pod] = []
        waiting: list[Pod] = []
        for pod in alive:
            is_stuck = pod.scheduled_reason == UNSCHEDULABLE and (
                not pod.gang_links or len(alive) >= count
            )
            (served if pod.node_name or pod.uid in holdings or is_stuck else waiting).append(pod)
        if len(served) >= count:
            if sum(bool(pod.node_name) for pod in served) >= count:
                message = "All pods are scheduled."
                self._decide(item, Verdict(RequestState.EXPIRED, Reason.CONSUMED, message))
        elif not self._is_assigned(request):
            self._remaining[request.uid] = _without_consumed(item.gang, served)
            return waiting
        self.booked.update(node for _, node in self._memory.placements.get(request.uid, ()))
        return []

    def _is_assigned(self, request: ProvisioningRequest) -> bool:
        """Return whether Kueue has assigned nodes to the job, which the ledger already holds."""
        workload = self._workload(request)
        return workload is not None and any(a.topology_assignment for a in workload.assignments)

    def _workload(self, request: ProvisioningRequest) -> Workload | None:
        kueue, owner = self._cache.objects.kueue, request.owner
        if kueue is None or owner is None:
            return None
        key = request.namespace, owner.name
        return next((item for item in kueue.workloads if (item.namespace, item.name) == key), None)

    def _is_ready(self, name: str) -> bool:
        node = self._cache.nodes.get(name)
        return node is not None and name not in self._unusable and is_node_ready(node)

    def _hold(self, placed: Placements, state: ClusterState, overlay: Overlay) -> bool:
        """Hold all of these placements, or none."""
        if not all(self._is_ready(node) for _, node in placed):
            return False
        overlay.fork()
        if len(hold_nominated(placed, state.tables, overlay, state.classifier)) < len(placed):
            overlay.revert()
            return False
        overlay.commit()
        return True

    def _promise(
        self, item: OpenRequest, placed: Placements, outcome: GangResult | None = None
    ) -> None:
        promise = Promise(
            request=item.request, placed=placed, outcome=outcome, steering=item.steering
        )
        self._promises.append(promise)
        if outcome or item.is_booked:
            self._memory.placements[item.request.uid] = placed
            self.booked |= promise.nodes

    def _miss(self, item: OpenRequest, message: str) -> None:
        state = RequestState.PENDING if is_retried(item.request) else RequestState.FAILED
        verdict = Verdict(state, Reason.NOT_FOUND, message)
        self._memory.misses[item.request.uid] = item.gang, verdict
        self._decide(item, verdict)

    def _decide(self, item: OpenRequest, verdict: Verdict) -> None:
        if item.is_ours:
            self.verdicts[item.request.uid] = verdict


def problem_finder(cache: ClusterCache, state: ClusterState) -> Callable[[Pod], str]:
    """Return a function that says why a virtual pod cannot be evaluated, or ''."""
    decoded = cache.input()
    checks = PodChecks(decoded, apply_queues(decoded, state, Queues.NONE))
    blocked = {pod.uid: f"it {reason}." for pod, reason in state.snapshot.blocked}
    return lambda pod: blocked.get(pod.uid) or next((gap.message for gap in checks.gaps(pod)), "")


def _is_gated(pod: Pod) -> bool:
    return kueue_keys.ADMISSION_GATE in pod.spec.scheduling_gates


def _with_gangs(state: ClusterState, gangs: Sequence[Gang]) -> ClusterState:
    if not gangs:
        return state
    snapshot = state.snapshot
    known = {gang.identity for gang in gangs}
    others = (gang for gang in snapshot.gangs if gang.identity not in known)
    pending = (*snapshot.pending, *(pod for gang in gangs for pod in gang.pods))
    return replace(state, snapshot=replace(snapshot, pending=pending, gangs=(*others, *gangs)))


def _by_request(items: Sequence[OpenRequest], placed: Placements) -> list[Placements]:
    """Split placements by request, keeping their order, on which shared devices depend."""
    parts: list[list[tuple[Pod, str]]] = [[] for _ in items]
    part_of = {
        pod.uid: part for item, part in zip(items, parts, strict=True) for pod in item.gang.pods
    }
    for pod, node in placed:
        if pod.uid in part_of:
            part_of[pod.uid].append((pod, node))
    return list(parts)


def _without_consumed(gang: Gang, consumers: Sequence[Pod]) -> Gang:
    """Take one virtual pod off a gang for each real one, of the same size if there is any."""
    if not consumers:
        return gang
    sizes, members = Counter(held_amounts(pod.spec) for pod in consumers), []
    for member in gang.pending:
        if sizes[size := held_amounts(member.pod.spec)]:
            sizes[size] -= 1
        else:
            members.append(member)
    # A webhook may have added a container to the real pods.
    rest = tuple(members[sizes.total() :])
    return replace(gang, pending=rest, minimum=len(rest), tasks=(), topology=None)


def _pinned(gang: Gang, item: OpenRequest) -> Gang:
    """Return a gang whose pods select the domain that was booked."""
    # Other controllers also have details that are not labels.
    labels = {k: value for k, value in item.request.details.items() if item.is_ours or "/" in k}
    specs = {
        spec: replace(
            spec, node_selector=tuple(sorted((dict(spec.node_selector) | labels).items()))
        )
        for spec in {pod.spec for pod in gang.pods}
    }
    members = (GangMember(replace(m.pod, spec=specs[m.pod.spec]), m.task) for m in gang.pending)
    return replace(gang, pending=tuple(members))


def _describe_miss(outcome: GangResult, *, has_groups: bool) -> str:
    if outcome.constraint:
        return f"The job {outcome.constraint}."
    text = (
        f"There is room for {outcome.tally.running} of {pluralize(outcome.tally.minimum, 'pod')}."
    )
    if (obstacle := outcome.obstacle) is None:
        return text
    if not (has_groups and obstacle.on_groups):
        return f"{text} {obstacle.message}"
    groups = [f"{name} ({rejection.text})" for name, rejection in obstacle.on_groups]
    return f"{text} No group can add the rest: {join_truncated(groups)}."
