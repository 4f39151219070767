"""Finds the congested nodes, on which a new bind would probably time out. They are chosen last.

A node's device plugin serves one pod at a time. Its backlog is the binds in its queue and the pods
that its kubelet has yet to admit. Shorter delays are accepted, so that `binpack` still packs.
A plugin that fails every pod leaves its node free, so each replacement would otherwise return there.
After each failure the node is paused, for longer each time, and then one pod tries it.
"""

from math import inf
from typing import Final

import msgspec

from springtide.base.annotations import NODE_LOCK
from springtide.base.backoff import backoff_delay
from springtide.engine.extender import node_lock
from springtide.engine.extender.bind_queues import BindQueues
from springtide.engine.extender.binding import BindState
from springtide.engine.extender.kubelet_admissions import KubeletAdmissions
from springtide.engine.extender.node_cache import NodeCache
from springtide.model.pod import Pod

POD_S: Final = 1.6
"""The first estimate for a pod with one container: HAMi's plugins send 8 requests at 5 a second."""
POD_MAX_S: Final = 5.0
"""Bounds the estimate, so that one pause does not keep the queue too short to measure it again."""
BURST_BINDS: Final = 2
"""The first binds of a run are not measured: they pass faster, on the plugin's burst allowance."""
BACKLOG_SHARE: Final = 0.75
"""The share of the bind timeout that the backlog may take."""
STALL_SHARE: Final = 0.2
"""The share of the bind timeout after which a node that makes no progress counts as hung."""
FAILURES_MIN: Final = 3
"""The failed allocations in a row that count as a broken plugin."""
FAILURE_BACKOFF_S: Final = 300.0
"""How long such a node counts as hung after each further failure."""
FIRST_PAUSE_S: Final = 15.0
"""The kubelet updates its node every 10 s. By then a plugin is back, or the node shows no devices."""
PAUSE_MAX_S: Final = 120.0


class _Pace(msgspec.Struct, kw_only=True):
    """A node's estimate, and its last bind, which ended a run of `run` back-to-back binds."""

    pod_s: float = POD_S
    bound_s: float = -inf
    cost: float = 1.0
    run: int = 0
    failures: int = 0
    failed_s: float = -inf
    paused_until_s: float = -inf


class BindDelays:
    """`congested` has the expected delay of the congested nodes; it is infinite for hung ones."""

    def __init__(
        self,
        nodes: NodeCache,
        queues: BindQueues,
        admissions: KubeletAdmissions,
        *,
        timeout_s: float,
    ) -> None:
        self.congested: dict[str, float] = {}
        self._nodes = nodes
        self._queues = queues
        self._admissions = admissions
        self._timeout_s = timeout_s
        self._paces: dict[str, _Pace] = {}

    def on_bound(self, bind: BindState, *, now_s: float) -> None:
        """Measure how long the previous pod took, if this bind had to wait for it."""
        pace = self._paces.setdefault(bind.node, _Pace())
        pace.run = pace.run + 1 if bind.started_s <= pace.bound_s else 0
        if pace.run > BURST_BINDS:
            pace.pod_s = (pace.pod_s + min((now_s - pace.bound_s) / pace.cost, POD_MAX_S)) / 2
        pace.bound_s, pace.cost = now_s, _cost(bind)

    def on_admitted(self, pod: Pod, *, now_s: float) -> None:
        """Handle the kubelet's report on a pod that has an allocation."""
        pace = self._paces.setdefault(pod.node_name, _Pace())
        if pod.has_failed_allocation:
            pace.paused_until_s = now_s + backoff_delay(pace.failures, FIRST_PAUSE_S, PAUSE_MAX_S)
            pace.failures, pace.failed_s = pace.failures + 1, now_s
        elif pod.phase != "Failed":
            pace.failures = 0

    def is_paused(self, node: str, now_s: float) -> bool:
        """Return whether binds must wait, because an allocation has just failed on the node."""
        return node in self._paces and now_s < self._paces[node].paused_until_s

    def forget_node(self, name: str) -> None:
        self._paces.pop(name, None)

    def refresh_all(self, *, now_s: float) -> None:
        for node in {*self.congested, *self._queues.nodes(), *self._admissions.nodes()}:
            self.refresh(node, now_s=now_s)

    def refresh(self, node: str, *, now_s: float) -> None:
        pace, binds = self._paces.get(node) or _Pace(), self._queues.queued(node)
        unadmitted_s = self._unadmitted_since_s(node)
        waiting_s = max(binds[0].started_s, pace.bound_s) if binds else inf
        backlog = sum(map(_cost, binds)) + (pace.cost if unadmitted_s < inf else 0.0)
        is_broken = pace.failures >= FAILURES_MIN and now_s < pace.failed_s + FAILURE_BACKOFF_S
        is_stalled = now_s - min(unadmitted_s, waiting_s) > self._timeout_s * STALL_SHARE
        if is_broken or is_stalled or self.is_paused(node, now_s):
            self.congested[node] = inf
        elif backlog * pace.pod_s > self._timeout_s * BACKLOG_SHARE:
            self.congested[node] = backlog * pace.pod_s
        else:
            self.congested.pop(node, None)

    def _unadmitted_since_s(self, node: str) -> float:
        """Return since when the node has owed a pod its admission; infinite if it owes none."""
        since_s = self._admissions.since_s(node)
        cached = self._nodes.get(node)
        value = cached.locks.get(NODE_LOCK) if cached and since_s else None
        lock = None if value is None else node_lock.parse(value)
        # A lock shows the delay even after a restart, or without a kubelet. One that has no
        # unadmitted owner does not count: only a bind to this node would remove it.
        if isinstance(lock, node_lock.NodeLock) and "/".join(lock.owner or ()) in since_s:
            # The lock's time is rounded down to a second.
            return min(lock.acquired_s + 1, *since_s.values())
        return min(since_s.values(), default=inf) if self._admissions.has_kubelet(node) else inf


def _cost(bind: BindState) -> float:
    """Return a pod's requests in units of `POD_S`; half of them are repeated for each container."""
    return (1 + bind.containers) / 2
