"""The extender's scheduler never leaks or double-allocates, and a restart rebuilds its state."""

from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule
from msgspec.structs import replace

from springtide.base.quantity import parse
from springtide.engine.extender import (
    CommandFailed,
    CreateBinding,
    DeviceScheduler,
    DeviceSchedulerSettings,
    FailureKind,
    PatchNode,
    PatchPod,
    ReadNode,
)
from springtide.model.node import Node
from springtide.model.pod import GangLink, Pod
from springtide.model.quotas import NamespaceQuota
from tests.support.builders.records import card, pod
from tests.support.harness.device_scheduler import LOST, SchedulerCluster, gpu_node, stored
from tests.support.sampling import examples

NODES = ("n1", "n2", "n3")
FAILING_COMMANDS = st.sampled_from([PatchNode, PatchPod, CreateBinding, ReadNode])
FAILURES = st.sampled_from(
    [
        CommandFailed(fault=FailureKind.OTHER, message="apiserver 500"),
        CommandFailed(fault=FailureKind.CONFLICT, message="the object has been modified"),
        CommandFailed(fault=FailureKind.OTHER, message=LOST),
    ]
)
GPUMEM = "nvidia.com/gpumem"
GANG = (GangLink(api="scheduling.x-k8s.io", name="gang"),)


def node_of(name: str, cards: int) -> Node:
    return gpu_node(name, *(card(f"GPU-{name}-{index}", memory=1000) for index in range(cards)))


class LiveCluster(RuleBasedStateMachine):
    """Users, plugins, kubelets and faults around one scheduler."""

    writes_at_bind = False

    def __init__(self) -> None:
        super().__init__()
        self.cluster = SchedulerCluster(
            DeviceSchedulerSettings(
                reservation_timeout_s=120,
                scheduler_name="ours",
                writes_at_bind=self.writes_at_bind,
            )
        )
        self.number = 0

    @initialize(counts=st.lists(st.integers(0, 3), min_size=3, max_size=3))
    def begin(self, counts: list[int]) -> None:
        """Begin with three nodes."""
        for name, count in zip(NODES, counts, strict=True):
            self.cluster.add(node_of(name, count))

    def uids(self, *, pending: bool | None = None) -> list[str]:
        """Return the unfinished pods, optionally only pending or only bound ones."""
        return sorted(
            uid
            for uid, candidate in self.cluster.pods.items()
            if not candidate.is_finished
            and (pending is None or pending is not bool(candidate.node_name))
        )

    def draw_pod(self, data: st.DataObject, *, pending: bool | None = None) -> Pod:
        return self.cluster.pods[data.draw(st.sampled_from(self.uids(pending=pending)))]

    # Rules

    @rule(
        gpu=st.integers(1, 2),
        memory=st.sampled_from([200, 400, 1000]),
        names=st.lists(st.sampled_from(NODES), unique=True, min_size=1),
        is_lost=st.booleans(),
        is_member=st.booleans(),
    )
    def schedule(
        self, gpu: int, memory: int, names: list[str], *, is_lost: bool, is_member: bool
    ) -> None:
        """Filter a new pod; the patch may be lost."""
        self.number += 1
        new_pod = stored(pod(f"p{self.number}", gpu=gpu, gpumem=memory))
        new_pod = replace(new_pod, gang_links=GANG if is_member else ())
        self.cluster.filter(new_pod, names, is_lost=is_lost)

    @precondition(lambda self: self.uids(pending=True))
    @rule(data=st.data(), is_lost=st.booleans())
    def schedule_again(self, data: st.DataObject, *, is_lost: bool) -> None:
        """Filter a pending pod again."""
        names = data.draw(st.lists(st.sampled_from(NODES), unique=True))
        self.cluster.filter(self.draw_pod(data, pending=True), names, is_lost=is_lost)

    @precondition(lambda self: self.uids(pending=True))
    @rule(data=st.data(), faults=st.lists(st.tuples(FAILING_COMMANDS, FAILURES), max_size=3))
    def bind(self, data: st.DataObject, faults: list[tuple[type, CommandFailed]]) -> None:
        """Bind a pending pod, mostly to its reserved node; steps may fail."""
        pending_pod = self.draw_pod(data, pending=True)
        reserved = self.cluster.scheduler.pods.reservations.get(pending_pod.uid)
        own = NODES[0] if reserved is None else reserved.node
        for kind, failure in faults:
            self.cluster.bind_failures.setdefault(kind, []).append(failure)
        node = data.draw(st.sampled_from([own, own, own, *NODES]))
        self.cluster.bind(pending_pod.uid, node)
        self.cluster.bind_failures.clear()

    @rule(name=st.sampled_from(NODES))
    def allocate(self, name: str) -> None:
        """A plugin allocates and releases the lock."""
        if name in self.cluster.nodes:
            self.cluster.allocate(name)

    @precondition(lambda self: self.uids(pending=False))
    @rule(data=st.data(), phase=st.sampled_from(["Succeeded", "Failed"]))
    def end(self, data: st.DataObject, phase: str) -> None:
        """A pod ends."""
        self.cluster.update_pod(self.draw_pod(data, pending=False).uid, phase=phase)

    @precondition(lambda self: self.uids())
    @rule(data=st.data())
    def delete(self, data: st.DataObject) -> None:
        """A pod is deleted, terminating first or not."""
        uid = self.draw_pod(data).uid
        if data.draw(st.booleans()):
            self.cluster.update_pod(uid, is_terminating=True)
        else:
            self.cluster.delete(uid)

    @rule(name=st.sampled_from(NODES), cards=st.integers(0, 3))
    def change_node(self, name: str, cards: int) -> None:
        """A node registers other cards, or comes back."""
        before = self.cluster.nodes.get(name)
        fresh = node_of(name, cards)
        annotations = {} if before is None else dict(before.annotations)
        self.cluster.add(replace(fresh, annotations={**annotations, **fresh.annotations}))

    @rule(name=st.sampled_from(NODES))
    def remove_node(self, name: str) -> None:
        if name in self.cluster.nodes:
            self.cluster.remove_node(name)

    @rule(limit=st.sampled_from([None, 0, 700, 5000]))
    def limit(self, limit: int | None) -> None:
        """Create, change or delete a quota."""
        if limit is None:
            self.cluster.scheduler.delete_quota("default", "q")
            return
        limits = ((GPUMEM, parse(str(limit))),)
        quota = NamespaceQuota(namespace="default", name="q", limits=limits)
        self.cluster.scheduler.update_quota(quota)

    @rule(seconds=st.sampled_from([1, 29, 61, 130]))
    def wait(self, seconds: int) -> None:
        """Time passes."""
        self.cluster.wait(seconds)

    @rule(data=st.data())
    def relist(self, data: st.DataObject) -> None:
        for name in self.cluster.nodes:
            self.cluster.execute_all(self.cluster.notify_node(name))
        for uid in data.draw(st.permutations(sorted(self.cluster.pods))):
            self.cluster.notify_pod(uid)

    @rule()
    def restart(self) -> None:
        """Restart the scheduler from the stored objects."""
        self.cluster.scheduler = self.rebuilt()

    def rebuilt(self) -> DeviceScheduler:
        """Return a new scheduler built from the stored objects and quotas."""
        fresh = self.cluster.rebuilt()
        fresh.set_quota_limits(self.cluster.scheduler.ledger.quotas.limits)
        return fresh

    def rebuilt_with_reservations(self) -> DeviceScheduler:
        fresh, live = self.rebuilt(), self.cluster.scheduler
        # Which nodes are slow is learned over time, and is not in the stored objects.
        fresh.picker.congested = live.picker.congested
        for uid, reserved in live.pods.reservations.items():
            allocation = live.allocations.get(uid)
            if reserved.is_unwritten and allocation is not None:
                fresh.allocations.release(uid)
                fresh.allocations.hold(allocation)
        return fresh

    # Invariants

    @invariant()
    def columns_agree_with_holdings(self) -> None:
        """Nothing drifts."""
        self.cluster.scheduler.ledger.check()

    @invariant()
    def no_card_is_overcommitted(self) -> None:
        assert self.cluster.scheduler.ledger.overcommitted() == []

    @invariant()
    def only_pods_hold_devices(self) -> None:
        """Finished and deleted pods hold no devices."""
        holders = {allocation.uid for allocation in self.cluster.scheduler.allocations.all()}
        assert holders <= set(self.uids())

    @invariant()
    def tables_follow_every_change(self) -> None:
        """Refreshed tables equal new ones."""
        assert probe_decision(self.cluster.scheduler) == probe_decision(
            self.rebuilt_with_reservations()
        )

    @invariant()
    def restart_restores_the_allocations(self) -> None:
        """Stored objects restore all state except reservations deferred to the bind."""
        assert usage(self.cluster.scheduler) == usage(self.rebuilt_with_reservations())


def probe_decision(live: DeviceScheduler) -> object:
    """Return which node some pod would get, or why none would take it."""
    pod_class = live.class_of(stored(pod("probe", gpu=1, gpumem=300)))
    placement = live.picker.best(pod_class, NODES)
    if placement is None:
        return live.picker.rejections(pod_class, NODES)
    return live.ledger.names[placement.row], placement.shares


def usage(live: DeviceScheduler) -> dict[str, object]:
    """Return what every pod holds, by the names of nodes."""
    ledger = live.ledger
    by_pod = {
        uid: (ledger.names[holding.row], holding.shares, holding.charges)
        for uid, holding in ledger.holdings.items()
    }
    return {"holdings": by_pod, "quotas": ledger.quotas.counts()}


class LiveClusterAtBind(LiveCluster):
    """The same, where reservations are written when pods are bound."""

    writes_at_bind = True


TestLiveAtBind = LiveClusterAtBind.TestCase
TestLiveAtBind.settings = settings(max_examples=examples(30), stateful_step_count=40, deadline=None)
TestLive = LiveCluster.TestCase
TestLive.settings = settings(max_examples=examples(30), stateful_step_count=40, deadline=None)
