"""Which pods may preempt, which may be evicted, and which are about to release their devices."""

from collections.abc import Collection
from math import inf

from springtide.engine.extender.allocations import AllocationStore
from springtide.engine.extender.reservations import PodTracker
from springtide.engine.extender.settings import DeviceSchedulerSettings
from springtide.engine.placement.victim_search import is_evictable
from springtide.engine.scheduler.preemption.budgets import EvictionBudgets
from springtide.model.pod import Pod


class EvictionPolicy:
    """Classifies the bound pods that hold devices.

    A pod that is terminating, or chosen as a victim, is leaving. If it is still there after `timeout_s`
    it is stuck, and preemptors stop waiting for it.
    """

    def __init__(
        self, pods: PodTracker, allocations: AllocationStore, settings: DeviceSchedulerSettings
    ) -> None:
        self._pods = pods
        self._bound = pods.bound
        self._allocations = allocations
        self._is_enabled = settings.evicts
        self._leaving_since: dict[str, float] = {}
        self._stuck_before_s = -inf
        self.timeout_s = settings.reservation_timeout_s
        self.budgets = EvictionBudgets()

    def may_preempt(self, pod: Pod) -> bool:
        """Return whether to evict for this pod. A gang member may not start even if it gets devices."""
        return self._is_enabled and pod.spec.may_preempt and not pod.gang_links

    def is_confirmed(self, pod: Pod) -> bool:
        """Return whether the informer has delivered the pod: a filter call alone evicts nothing."""
        return self._pods.is_watched(pod.uid)

    def lowest_priority(self) -> float:
        """Return the lowest priority of any pod that holds devices."""
        return min((pod.spec.priority for pod in self._bound.values()), default=inf)

    def evictable(self, preemptor: Pod, node: str) -> list[Pod]:
        """Return the preemptor's possible victims on a node, before disruption budgets."""
        if not self.may_preempt(preemptor):
            return []
        pods = (self._bound.get(uid) for uid in sorted(self._allocations.on(node)))
        return [
            pod
            for pod in pods
            if pod is not None
            and pod.spec.priority < preemptor.spec.priority
            and pod.uid not in self._leaving_since
            and is_evictable(pod)
        ]

    def leaving(self, node: str, also: Collection[str]) -> list[str]:
        """Return the UIDs of a node's pods that are leaving or listed in `also`."""
        return [
            uid
            for uid in self._allocations.on(node)
            if uid in also or self._leaving_since.get(uid, -inf) > self._stuck_before_s
        ]

    def draining_nodes(self) -> set[str]:
        """Return the nodes that have leaving or stuck pods."""
        return {self._bound[uid].node_name for uid in self._leaving_since if uid in self._bound}

    def mark_leaving(self, uid: str, *, now_s: float) -> None:
        """Record that a pod is terminating or will be evicted."""
        if uid in self._bound:
            self._leaving_since.setdefault(uid, now_s)

    def spare(self, uid: str) -> None:
        """Stop counting on the departure of a pod, unless it is still terminating."""
        if uid not in self._bound or not self._bound[uid].is_terminating:
            self._leaving_since.pop(uid, None)

    def protect(self, uid: str, *, until_s: float) -> None:
        """Spare a pod whose eviction failed, and do not choose it for a while."""
        self.spare(uid)
        self.budgets.denied_until[uid] = until_s

    def tick(self, *, now_s: float) -> None:
        """Apply the timeouts."""
        self._stuck_before_s = now_s - self.timeout_s
        denied = self.budgets.denied_until.items()
        self.budgets.denied_until = {uid: until_s for uid, until_s in denied if until_s > now_s}
