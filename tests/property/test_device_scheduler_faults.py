"""Seeded faults around the live scheduler: slow and failing requests, watch lag, repeated filters,
abandoned binds, pods that bypass the scheduler, forced deletions, reused pod names, and device
plugins and kubelets that stall or restart.

Safety: no card is given out twice, each scheduled container receives its own devices, and an
unexpected Allocate call or a restart fails at most one pod. Liveness: each event takes a bounded
number of steps. Once the faults stop, every bind has a response, every pod that fits is bound, and
nothing else is reserved. A rejected pod is retried only if it is woken.
"""

import random
from collections import Counter, defaultdict, deque
from collections.abc import Callable
from functools import partial
from typing import Any

import pytest
from msgspec.structs import replace

from springtide.base.annotations import BIND_PHASE, NODE, NODE_LOCK, RETRY_AT
from springtide.engine.extender import (
    AnswerBind,
    Command,
    CommandResult,
    Commands,
    CommandSucceeded,
    CreateBinding,
    DeviceSchedulerSettings,
    PatchPod,
    binding,
)
from springtide.model.event import RecordEvent
from springtide.model.pod import Pod, StatusReason
from springtide.wire.hami import containers
from tests.support.builders.records import card, pod, resources
from tests.support.fakes.kubernetes.device_plugin import (
    NVIDIA,
    PENDING,
    AllocationError,
    Grants,
    pop_container,
)
from tests.support.harness.device_scheduler import (
    LOST,
    SchedulerCluster,
    gpu_node,
    merged,
    server_error,
    stored,
)

NODES = ("n1", "n2")
MEMORY = 1000
ALLOCATED = "hami.io/vgpu-devices-allocated"
NAMES = tuple(f"p{index}" for index in range(7))
OUTAGES_S = (1, 3, 8, 26, 60)
NODE_STATUS_S = 10
"""How often a kubelet reports its devices."""
STEPS_MAX = 5 * len(NAMES)
REJECTED = StatusReason(reason="UnexpectedAdmissionError")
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
        self.paused_until_s: dict[str, float] = {}
        self.plugin_down_until_s = dict.fromkeys(NODES, 0.0)
        self.reported_s = dict.fromkeys(NODES, self.now_s)
        self.strays: set[str] = set()
        self.received_mib: dict[str, int] = {}
        self.may_fail: set[str] = set()
        """The restarts that have failed no pod yet, and the pods whose call another has taken."""
        self.steps = 0
        for name in NODES:
            daemon = replace(pod(f"daemon-{name}"), node_name=name, phase="Running")
            self.scheduler.update_pod(daemon, now_s=self.now_s)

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

    def count_step(self) -> None:
        self.steps += 1
        assert self.steps <= STEPS_MAX, "one event keeps the binds busy"

    def execute_all(self, commands: Commands) -> None:
        self.steps = 0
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

    def advance(self, steps: int, only: str = "") -> bool:
        """Return whether the channels ran empty within this many steps."""
        for _ in range(steps):
            busy = [
                channel
                for name, channel in self.channels.items()
                if channel and not self.is_paused(name) and name.startswith(only)
            ]
            if not busy:
                return True
            self.rng.choice(busy).popleft()()
        return False

    def is_paused(self, channel: str) -> bool:
        return self.now_s < self.paused_until_s.get(channel, 0)

    def is_plugin_down(self, node: str) -> bool:
        return self.now_s < self.plugin_down_until_s[node]

    def wait(self, seconds: float) -> None:
        if seconds > 1:
            self.advance(10_000, only="kubelet")
        self.now_s += seconds
        for node in NODES:
            is_due = self.reported_s[node] + NODE_STATUS_S <= self.now_s
            if is_due and not self.is_paused(f"kubelet status of {node}"):
                self.report_devices(node)
        super().wait(0)

    def report_devices(self, node: str) -> None:
        self.reported_s[node] = self.now_s
        allocatable = gpu_node(node, card(node, memory=MEMORY)).allocatable
        if self.is_plugin_down(node):
            allocatable = resources({"nvidia.com/gpu": 0})
        if allocatable != self.nodes[node].allocatable:
            self.add(replace(self.nodes[node], allocatable=allocatable))
            # A restart costs one pod only if this event takes less than the node's first pause.
            self.advance(10_000, only="nodes")

    def stall_plugin(self, node: str) -> None:
        self.paused_until_s[f"kubelet of {node}"] = self.now_s + self.rng.choice(OUTAGES_S)

    def stall_kubelet(self, node: str) -> None:
        self.stall_plugin(node)
        self.paused_until_s[f"kubelet status of {node}"] = self.paused_until_s[f"kubelet of {node}"]

    def restart_plugin(self, node: str) -> None:
        self.take_plugin_down(node, until_s=self.now_s + self.rng.choice(OUTAGES_S))

    def restart_kubelet(self, node: str) -> None:
        """The new kubelet admits pods before the plugin has registered with it."""
        self.stall_kubelet(node)
        back_s = self.paused_until_s[f"kubelet of {node}"]
        self.take_plugin_down(node, until_s=back_s + self.rng.randrange(5))

    def take_plugin_down(self, node: str, *, until_s: float) -> None:
        self.plugin_down_until_s[node] = until_s
        self.may_fail.add(f"{node} until {until_s}")

    def submit_stray(self, node: str) -> None:
        stray = stored(pod(f"stray{len(self.strays)}", gpu=1, gpumem=100))
        self.strays.add(stray.uid)
        self.create(replace(stray, node_name=node))
        self.channels[f"kubelet of {node}"].append(partial(self.admit, stray.uid, node))

    def _bind_pod(self, command: CreateBinding) -> CommandResult:
        result = super()._bind_pod(command)
        if isinstance(result, CommandSucceeded):
            admit = partial(self.admit, command.uid, command.node)
            self.channels[f"kubelet of {command.node}"].append(admit)
        return result

    def admit(self, uid: str, node: str) -> None:
        """Call Allocate, even for a pod that has been deleted, and report the result later."""
        is_expected = uid in self.pods and uid not in self.strays
        is_down = self.is_plugin_down(node)
        owner, grants = ("", ()) if is_down else self.serve_lock_owner(node)
        if not is_expected:
            self.may_fail.add(owner)
        if is_expected and grants:
            assert (grants,) == tuple(
                filter(None, containers.entries(self.pods[uid].annotations[ALLOCATED]))
            )
        if grants:
            # A lock that was left behind may name a pod whose card is on another node.
            (grant,) = grants
            self.received_mib[uid] = grant.memory_mib if grant.device_id == node else 0
        here = (other for other, current in self.pods.items() if current.node_name == node)
        assert sum(self.received_mib.get(other, 0) for other in here) <= MEMORY
        cause = f"{node} until {self.plugin_down_until_s[node]}" if is_down else uid
        self.channels[f"kubelet status of {node}"].append(partial(self.report, uid, cause))

    def report(self, uid: str, cause: str) -> None:
        if uid not in self.pods:
            return
        if uid in self.received_mib:
            self.update_pod(uid, phase="Running")
            return
        if uid not in self.strays:
            assert cause in self.may_fail
            self.may_fail.remove(cause)
        self.update_pod(uid, phase="Failed", status_reason=REJECTED)

    def serve_lock_owner(self, node: str) -> tuple[str, Grants]:
        """Act as the device plugin, which is not told for which pod it is called."""
        lock = self.nodes[node].annotations.get(NODE_LOCK)
        by_key = {current.key: current for current in self.pods.values()}
        waiting = (
            key
            for key, current in sorted(by_key.items())
            if (current.node_name, current.phase) == (node, "Pending")
            and current.annotations.get(BIND_PHASE) in PENDING
        )
        owner = by_key.get("/".join(lock.split(",")[1:]) if lock else next(waiting, ""))
        if owner is None:
            return "", ()
        try:
            grants, rest = pop_container(owner.annotations.get(NVIDIA.to_allocate, ""), 1)
            updates = {NVIDIA.to_allocate: rest, BIND_PHASE: "success"}
        except AllocationError:
            grants, updates = (), {BIND_PHASE: "failed"}
        self.update_pod(owner.uid, annotations=merged(owner.annotations, updates))
        self.annotate(node, {NODE_LOCK: None})
        return owner.uid, grants

    def submit(self, name: str) -> None:
        memory, priority = self.rng.choice([200, 400, 700]), self.rng.randrange(3)
        new = stored(pod(name, gpu=1, gpumem=memory, priority=priority))
        new = replace(new, uid=f"{name}-{len(self.requests)}")
        self.requests[new.uid] = self.create(new), memory

    def free_names(self) -> list[str]:
        return sorted(set(NAMES) - {current.name for current in self.pods.values()})

    def force_delete(self) -> None:
        """Delete a bound pod, if possible an unadmitted one. A StatefulSet may replace it at once."""
        placed = [current for current in self.pods.values() if current.node_name]
        if placed:
            victim = min(placed, key=lambda current: current.phase != "Pending")
            self.delete(victim.uid)
            if victim.name in NAMES and self.rng.randrange(2):
                self.submit(victim.name)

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
            node = result.node or self.rng.choice(result.nodes)
            self.execute_all(
                self.scheduler.bind(
                    uid=uid, namespace=sent.namespace, name=sent.name, node=node, now_s=self.now_s
                )
            )

    def run_peers(self) -> None:
        """Let kube-scheduler act once, and remove the pods that have ended."""
        for uid, current in list(self.pods.items()):
            has_exited = uid in self.strays and current.phase == "Running" and not self.fault_rate
            if current.is_terminating or current.is_finished or has_exited:
                self.delete(uid)
            elif not current.node_name and uid not in self.binding:
                is_asleep = self.rejected.get(uid, "awake") == current.annotations.get(RETRY_AT)
                if not is_asleep:
                    self.schedule(uid)

    def allocated(self, priority: int = 0) -> Counter[str]:
        """Return the memory per node that bound pods of at least this priority use."""
        used: Counter[str] = Counter()
        for uid, current in self.pods.items():
            is_holding = current.node_name and not current.is_finished and uid not in self.strays
            if is_holding and current.spec.priority >= priority:
                assert current.annotations.get(NODE) == current.node_name
                used[current.node_name] += self.requests[uid][1]
        assert max(used.values(), default=0) <= MEMORY
        return used


@pytest.mark.sampled
@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize(
    "seed", [*range(4), *(pytest.param(seed, marks=pytest.mark.soak) for seed in range(4, 24))]
)
def test_scheduling_converges_once_faults_stop(
    mode: str, seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster = FaultyCluster(MODES[mode], seed)
    rng, step = cluster.rng, binding.step

    def counted_step(*args: Any, now_s: float) -> binding.BindStep:
        cluster.count_step()
        return step(*args, now_s=now_s)

    monkeypatch.setattr(binding, "step", counted_step)
    outages = [
        cluster.stall_plugin,
        cluster.stall_kubelet,
        cluster.restart_plugin,
        cluster.restart_kubelet,
    ]
    for _ in range(120):
        if names := cluster.free_names():
            cluster.submit(rng.choice(names))
        elif cluster.is_unlucky():
            cluster.delete(rng.choice(list(cluster.pods)))
        if cluster.is_unlucky():
            rng.choice([cluster.submit_stray, rng.choice(outages)])(rng.choice(NODES))
        if cluster.is_unlucky():
            cluster.force_delete()
        cluster.schedule(rng.choice(list(cluster.requests)))
        cluster.advance(rng.randrange(60))
        if rng.randrange(2):
            cluster.run_peers()
        cluster.wait(rng.choice([0, 0, 1, 1, 10]))
        cluster.allocated()

    cluster.fault_rate = 0
    # Longer than a lock that could not be released lasts, and shorter than a reservation.
    for _ in range(40):
        assert cluster.advance(10_000)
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
