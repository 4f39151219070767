"""Seeded faults around the live scheduler: slow and failing requests, watch lag, repeated filters
and abandoned binds.

Safety: no card is ever overcommitted. Liveness: once the faults stop, every bind has a response, every
pod that fits is bound, and nothing else is reserved. A rejected pod is retried only if it is woken.
"""

import random
from collections import Counter, defaultdict, deque
from collections.abc import Callable
from functools import partial

import pytest

from springtide.base.annotations import NODE, NODE_LOCK, RETRY_AT
from springtide.engine.extender import (
    AnswerBind,
    Command,
    Commands,
    DeviceSchedulerSettings,
    PatchPod,
)
from springtide.model.event import RecordEvent
from springtide.model.pod import Pod
from tests.support.builders.records import card, pod
from tests.support.harness.device_scheduler import (
    LOST,
    SchedulerCluster,
    gpu_node,
    server_error,
    stored,
)

NODES = ("n1", "n2")
MEMORY = 1000
MODES = {
    "write-at-filter": DeviceSchedulerSettings(),
    "write-at-bind": DeviceSchedulerSettings(writes_at_bind=True),
    "write-in-binding": DeviceSchedulerSettings(writes_at_bind=True, annotates_in_binding=True),
    "scheduler-chooses": DeviceSchedulerSettings(writes_at_bind=True, leaves_choice=True),
    "evict": DeviceSchedulerSettings(writes_at_bind=True, evicts=True),
}


class FaultyCluster(SchedulerCluster):
    """Requests, responses and watch events wait in FIFO channels, which advance in random order."""

    def __init__(self, settings: DeviceSchedulerSettings, seed: int) -> None:
        super().__init__(settings)
        self.rng = random.Random(seed)
        self.fault_rate = 0.2
        self.channels: dict[str, deque[Callable[[], object]]] = defaultdict(deque)
        self.requests: dict[str, tuple[Pod, int]] = {}
        self.binding: set[str] = set()
        self.rejected: dict[str, str | None] = {}
        self.add(*(gpu_node(name, card(name, memory=MEMORY)) for name in NODES))

    def is_unlucky(self) -> bool:
        return self.rng.random() < self.fault_rate

    def deliver(self, channel: str, event: Callable[..., Commands]) -> None:
        self.channels[channel].append(lambda: self.execute_all(event(now_s=self.now_s)))

    def notify_pod(self, uid: str) -> None:
        self.deliver(
            "pods",
            partial(self.scheduler.update_pod, self.pods[uid], version=self.pod_version(uid)),
        )

    def notify_node(self, name: str) -> Commands:
        version = str(self.versions[name])
        self.deliver(
            "nodes", partial(self.scheduler.update_node, self.nodes[name], version=version)
        )
        return ()

    def delete(self, uid: str) -> None:
        del self.pods[uid]
        self.deliver("pods", partial(self.scheduler.delete_pod, uid))

    def execute_all(self, commands: Commands) -> None:
        for command in commands:
            if isinstance(command, AnswerBind):
                self.binding.remove(command.uid)
            elif not isinstance(command, RecordEvent):
                channel = command.uid if isinstance(command, PatchPod) else f"for {command.bind}"
                self.channels[channel].append(partial(self.send, command, command.bind))

    def send(self, command: Command, key: str) -> None:
        if self.is_unlucky():
            self.failures[type(command)] = [server_error(self.rng.choice([LOST, "500"]))]
        versions, outcome = dict(self.versions), self.execute(command)
        assert outcome is not None
        for name, _ in self.versions.items() - versions.items():
            self.notify_node(name)
        if key:
            self.deliver(f"for {key}", partial(self.scheduler.outcome, key, outcome))

    def _try_patch(self, patch: PatchPod) -> bool:
        while self.channels[patch.uid]:
            self.channels[patch.uid].popleft()()
        return super()._try_patch(patch)

    def advance(self, steps: int) -> None:
        for _ in range(steps):
            busy = [channel for channel in self.channels.values() if channel]
            if not busy:
                return
            self.rng.choice(busy).popleft()()

    def submit(self) -> None:
        memory, priority = self.rng.choice([200, 400, 700]), self.rng.randrange(3)
        new = stored(pod(f"p{len(self.requests)}", gpu=1, gpumem=memory, priority=priority))
        self.requests[new.uid] = self.create(new), memory

    def schedule(self, uid: str) -> None:
        """Run one cycle of kube-scheduler, whose cache may be stale and which may skip the bind."""
        current = self.pods.get(uid)
        is_stale = current is None or current.node_name or self.is_unlucky()
        sent = self.requests[uid][0] if is_stale else self.pods[uid]
        self.rejected.pop(uid, None)
        result = self.scheduler.filter(sent, NODES, now_s=self.now_s)
        self.execute_all((*result.commands, *result.events))
        if result.patch and (self.is_unlucky() or not self._try_patch(result.patch)):
            self.execute_all(self.scheduler.roll_back(uid))
        elif result.refusals:
            self.rejected[uid] = (current or sent).annotations.get(RETRY_AT)
        elif not result.error and not self.is_unlucky():
            assert uid not in self.binding, "the earlier bind got no response"
            self.binding.add(uid)
            self.bind(uid, result.node or self.rng.choice(result.nodes))

    def run_peers(self) -> None:
        """Let kube-scheduler, the kubelets and the device plugins act once."""
        for uid, current in list(self.pods.items()):
            lock = (
                self.nodes[current.node_name].annotations.get(NODE_LOCK)
                if current.node_name
                else ""
            )
            if current.is_terminating:
                self.delete(uid)
            elif current.node_name and current.phase == "Pending":
                assert str(lock).endswith(f",{current.name}"), "the plugin would serve another pod"
                self.allocate(current.node_name)
            elif not current.node_name and uid not in self.binding:
                is_asleep = self.rejected.get(uid, "awake") == current.annotations.get(RETRY_AT)
                if not is_asleep:
                    self.schedule(uid)

    def allocated(self, priority: int = 0) -> Counter[str]:
        """Return the memory per node that bound pods of at least this priority use."""
        used: Counter[str] = Counter()
        for uid, current in self.pods.items():
            if current.node_name and current.spec.priority >= priority:
                assert current.annotations.get(NODE) == current.node_name
                used[current.node_name] += self.requests[uid][1]
        assert max(used.values(), default=0) <= MEMORY
        return used


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("seed", range(4))
def test_scheduling_converges_once_faults_stop(mode: str, seed: int) -> None:
    cluster = FaultyCluster(MODES[mode], seed)
    rng = cluster.rng
    for _ in range(60):
        if len(cluster.pods) < 7:
            cluster.submit()
        elif cluster.is_unlucky():
            cluster.delete(rng.choice(list(cluster.pods)))
        cluster.schedule(rng.choice(list(cluster.requests)))
        cluster.advance(rng.randrange(20))
        if rng.randrange(2):
            cluster.run_peers()
        cluster.wait(rng.choice([0, 0, 1, 1, 10]))
        cluster.allocated()

    cluster.fault_rate = 0
    # Longer than a lock that could not be released lasts, and shorter than a reservation.
    for _ in range(40):
        cluster.advance(10_000)
        cluster.run_peers()
        cluster.wait(10)

    live = cluster.scheduler
    live.ledger.check()
    bound = {uid for uid, current in cluster.pods.items() if current.node_name}
    assert not cluster.binding
    assert not live.pods.reservations
    assert not live.nominations.by_uid
    assert {allocation.uid for allocation in live.allocations.all()} == bound
    assert live.pods.pending.keys() == cluster.pods.keys() - bound
    for uid, current in live.pods.pending.items():
        used = cluster.allocated(current.spec.priority if cluster.settings.evicts else 0)
        assert all(used[name] + cluster.requests[uid][1] > MEMORY for name in NODES), uid
