"""The cluster as it would be if only one job ran. A job that does not fit it waits in vain."""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property

from msgspec.structs import replace

from springtide.apps.why.causes.emptied_nodes import EmptiedNodes, as_admitted, staying_test
from springtide.apps.why.causes.job_plan import JobPlan
from springtide.base.clock import Clock
from springtide.engine.gang_planning.allocation import allocate_gangs
from springtide.engine.gang_planning.target import ExistingNodes, trial
from springtide.engine.placement.demand import NPU_RESOURCE, accelerator_request
from springtide.engine.scheduler.dra.pod_claims import claim_keys
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.storage import WAIT_FOR_FIRST_CONSUMER, StorageObjects
from springtide.state.booking_labels import on_any_label
from springtide.state.claim_charges import ClaimCharges
from springtide.state.cluster_state import build_cluster_state
from springtide.state.evaluation import Evaluation
from springtide.state.gang_policies.gang_fit import find_policy_jobs
from springtide.state.queues.admission import Queues
from springtide.state.snapshot import ClusterSnapshot
from springtide.wire.documents import DecodedInput


class IdleClusters:
    """Plans each of the `jobs` alone. Building a cluster is slow, so they share one where they can.

    Most jobs have room even in the cluster with all jobs, in which they only have less than alone.
    Independent jobs leave no trace in a cluster until they are placed, so they share a second one.
    Only the given `groups` may add nodes.
    """

    def __init__(
        self,
        evaluation: Evaluation,
        jobs: Sequence[Sequence[Pod]],
        groups: Sequence[NodeGroup],
        clock: Clock,
    ) -> None:
        self._evaluation = evaluation
        self._groups = groups
        self._jobs = list(jobs)
        self._clock = clock

    def plan(self, job: Sequence[Pod]) -> JobPlan | None:
        """Return the plan for a job's pods, or None if they fit the existing nodes."""
        if self._emptied.have_room(job):
            return None
        shared = self._with_all
        if shared.has_room(job):
            return None
        is_independent = self._is_independent(job)
        if is_independent and self._with_independent is not shared:
            shared = self._with_independent
            if shared.has_room(job):
                return None
        others = shared.uids.difference(pod.uid for pod in job)
        if others and (shared.policy_jobs or not is_independent):
            return JobPlan(
                IdleCluster(self._evaluation, [job], self._groups).evaluation, self._clock
            )
        return JobPlan(shared.evaluation, self._clock, without=others)

    def plan_with(
        self, job: Sequence[Pod], nodes: Mapping[str, Node], groups: Sequence[NodeGroup]
    ) -> JobPlan:
        """Return the plan for a job's pods if these nodes replaced those of their names."""
        return JobPlan(IdleCluster(self._evaluation, [job], groups, nodes).evaluation, self._clock)

    @cached_property
    def _emptied(self) -> EmptiedNodes:
        return EmptiedNodes(self._evaluation)

    @cached_property
    def _with_all(self) -> IdleCluster:
        return IdleCluster(self._evaluation, self._jobs, self._groups)

    @cached_property
    def _with_independent(self) -> IdleCluster:
        jobs = list(filter(self._is_independent, self._jobs))
        if jobs == self._jobs:
            return self._with_all
        return IdleCluster(self._evaluation, jobs, self._groups)

    def _is_independent(self, job: Sequence[Pod]) -> bool:
        """Return whether the pods hold no node, claim or quota, and need no other pod."""
        limited = {quota.namespace for quota in self._evaluation.decoded.quotas}
        claims = self._claims
        return _gang_sizes(job).items() <= self._all_gang_sizes.items() and not any(
            pod.node_name
            or pod.spec.device_claims
            or pod.spec.neighbours.affinity
            or (pod.namespace in limited and (pod.uid in self._manifests or claims.has_claims(pod)))
            for pod in job
        )

    @cached_property
    def _all_gang_sizes(self) -> Counter[tuple[str, str]]:
        decoded = self._evaluation.decoded
        return _gang_sizes((*decoded.pods, *decoded.manifests))

    @cached_property
    def _claims(self) -> ClaimCharges:
        decoded = self._evaluation.decoded
        return ClaimCharges(decoded.device_objects, decoded.nodes)

    @cached_property
    def _manifests(self) -> set[str]:
        return {pod.uid for pod in self._evaluation.decoded.manifests}


class IdleCluster:
    """The cluster with only some jobs, which their queues have admitted."""

    def __init__(
        self,
        busy: Evaluation,
        jobs: Sequence[Sequence[Pod]],
        groups: Sequence[NodeGroup],
        nodes: Mapping[str, Node] | None = None,
    ) -> None:
        pods = [as_admitted(pod, busy) for job in jobs for pod in job]
        decoded = _idle_input(replace(busy.decoded, groups=tuple(groups)), pods)
        if nodes:
            decoded = replace(decoded, nodes=tuple(nodes.get(n.name, n) for n in decoded.nodes))
        state = build_cluster_state(decoded, policies=busy.policies)
        state = replace(state, snapshot=_with_queue_gangs(state.snapshot, busy.state.snapshot))
        self.uids = {pod.uid for pod in pods}
        self.evaluation = Evaluation(decoded, state, busy.policies, scope=None, queues=Queues.NONE)
        self.policy_jobs = find_policy_jobs(decoded, self.evaluation.plannable)

    def has_room(self, job: Sequence[Pod]) -> bool:
        """Return whether all of a job's pods are sure to fit the existing nodes."""
        state, uids = self.evaluation.plannable, {pod.uid for pod in job if not pod.node_name}
        pods = [pod for pod in state.snapshot.pending if pod.uid in uids]
        if len(pods) < len(uids):
            return False
        if self.policy_jobs:
            places, *others = set(map(self.policy_jobs.places, pods))
            if places or others:
                return bool(
                    places and not (others or places.short_by) and places.running == len(job)
                )
            if any(NPU_RESOURCE.fullmatch(accelerator_request(pod.spec)[0]) for pod in pods):
                return False
        gangs = [gang for gang in state.snapshot.gangs if any(p.uid in uids for p in gang.pods)]
        pods += (pod for gang in gangs for pod in gang.pods if pod.uid not in uids)
        existing = ExistingNodes(state.tables, Overlay(state.snapshot.ledger), state.classifier)
        with trial(existing):
            allocate_gangs(pods, gangs, existing)
            return all(uid in existing.ledger.holdings for uid in uids)


def _gang_sizes(pods: Iterable[Pod]) -> Counter[tuple[str, str]]:
    return Counter((pod.namespace, link.name) for pod in pods for link in pod.gang_links)


def _idle_input(decoded: DecodedInput, job: Sequence[Pod]) -> DecodedInput:
    """Return the input with these pods, what they depend on, and the pods that every node has."""
    own = {pod.key: replace(pod, nominated_node="", scheduled_reason="") for pod in job}
    own |= {key: on_any_label(pod) for key, pod in own.items() if key in decoded.owed_labels}
    stays = staying_test(job)

    def remaining(pods: Iterable[Pod]) -> tuple[Pod, ...]:
        return tuple(own.get(pod.key, pod) for pod in pods if pod.key in own or stays(pod))

    # A failed scale-up is retried.
    failed = {name for name, status in decoded.scale_ups.items() if status.failure}
    pods, manifests = remaining(decoded.pods), remaining(decoded.manifests)
    return replace(
        _without_unused_claims(_with_only(decoded, pods), (*pods, *manifests)),
        groups=tuple(
            replace(g, scale_up_blocked_by="") if g.name in failed else g for g in decoded.groups
        ),
        manifests=manifests,
        storage=_once_provisioned(decoded.storage),
        held_jobs=(),
        # The nodes that Kueue has assigned to other jobs are free too.
        kueue=decoded.kueue and replace(decoded.kueue, workloads=()),
        quotas=tuple(replace(quota, used=()) for quota in decoded.quotas),
    )


def _once_provisioned(storage: StorageObjects) -> StorageObjects:
    """Until its volume exists, a claim keeps its pods off all nodes, or off all but the selected one."""
    claims, volumes = {}, {}
    for key, claim in storage.claims.items():
        storage_class = storage.classes.get(claim.class_name)
        if claim.is_bound or not (storage_class and storage_class.can_provision):
            continue
        if claim.volume in storage.volumes:
            claims[key] = replace(claim, is_bound=True)
        elif claim.volume:
            continue
        elif storage_class.binding_mode != WAIT_FOR_FIRST_CONSUMER:
            volumes[claim.provisioned_name] = storage_class.provision(claim)
            claims[key] = replace(claim, volume=claim.provisioned_name, is_bound=True)
        elif claim.selected_node:
            claims[key] = replace(claim, selected_node=None)
    if not claims:
        return storage
    return replace(
        storage, claims={**storage.claims, **claims}, volumes={**storage.volumes, **volumes}
    )


def _with_only(decoded: DecodedInput, pods: tuple[Pod, ...]) -> DecodedInput:
    """Return the input with only these stored pods. All other claims are free, even those of unread pods."""
    uids = {pod.uid for pod in pods}
    claims = {
        key: replace(claim, allocation=None, reserved_for=())
        if claim.reserved_for and uids.isdisjoint(claim.reserved_for)
        else claim
        for key, claim in decoded.device_objects.claims.items()
    }
    objects = replace(decoded.device_objects, claims=claims)
    return replace(decoded, pods=pods, device_objects=objects)


def _without_unused_claims(decoded: DecodedInput, pods: Sequence[Pod]) -> DecodedInput:
    """Return the input without the claims that hold no device and are not for these pods.

    They would still count against a quota.
    """
    uids = {pod.uid for pod in pods}
    named = {key for pod in pods for key in claim_keys(pod)}
    claims = {
        key: claim
        for key, claim in decoded.device_objects.claims.items()
        if claim.allocation or key in named or (claim.owner and claim.owner.uid in uids)
    }
    return replace(decoded, device_objects=replace(decoded.device_objects, claims=claims))


def _with_queue_gangs(idle: ClusterSnapshot, admitted: ClusterSnapshot) -> ClusterSnapshot:
    """Add the gangs with a topology that exist only once a queue has admitted their pods."""
    # Such pods are placed with the tolerations that the queue sees.
    specs = {pod.uid: pod.spec for gang in admitted.gangs if gang.topology for pod in gang.pods}
    pods = {pod.uid: replace(pod, spec=specs.get(pod.uid, pod.spec)) for pod in idle.pending}
    added = [
        replace(gang, pending=tuple(replace(item, pod=pods[item.pod.uid]) for item in gang.pending))
        for gang in admitted.gangs
        if gang.topology and all(pod.uid in pods for pod in gang.pods)
    ]
    uids = {pod.uid for gang in added for pod in gang.pods}
    others = (gang for gang in idle.gangs if gang.pods[0].uid not in uids)
    return replace(idle, pending=tuple(pods.values()), gangs=(*others, *added))
