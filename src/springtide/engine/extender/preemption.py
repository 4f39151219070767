"""Preemption on shared devices: checks kube-scheduler's victims, and optionally evicts others.

kube-scheduler cannot see device shares, so it never evicts a pod to free one. The search for victims
runs on ticks, a bounded part at a time, because a filter call blocks kube-scheduler's only loop.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

import msgspec

from springtide.engine.extender import events
from springtide.engine.extender.allocations import PodAllocation
from springtide.engine.extender.commands import (
    Command,
    CommandFailed,
    CommandResult,
    Commands,
    EvictPod,
    FailureKind,
)
from springtide.engine.extender.eviction_policy import EvictionPolicy
from springtide.engine.extender.nominations import Nomination, Nominations
from springtide.engine.extender.retries import PodRetries
from springtide.engine.placement.device_classes import DeviceClassifier
from springtide.engine.placement.tables import ClassTables
from springtide.engine.placement.victim_search import NodeTrial
from springtide.engine.scheduler.preemption.victims import NodeVictims
from springtide.model.pod import Pod

EVICTION: Final = "eviction:"
"""Prefix of the outcome key of an eviction; the preemptor's UID follows."""
STEPS_PER_TICK: Final = 500
"""Bounds how long a tick blocks the event loop. A step is about one trial placement."""
_PODS_PER_STEP: Final = 4
RETRY_S: Final = 30.0
CANDIDATES_TTL_S: Final = 30.0
"""How long the nodes of a filter call are trusted to pass kube-scheduler's own filters."""
SCHEDULER_WAIT_S: Final = 120.0
"""How long a preemption by kube-scheduler suspends ours for the same pod."""


class _Search(msgspec.Struct):
    """Progress through a pod's candidate nodes, which survives repeated filter calls."""

    pod: Pod
    rejected_s: float
    due_s: float
    position: int = 0

    def is_stale(self, now_s: float) -> bool:
        """Return whether the pod must be filtered again before anything is evicted for it."""
        return now_s - self.rejected_s >= CANDIDATES_TTL_S


class DevicePreemption:
    """Searches for victims, nominates preemptors, and evicts one victim at a time for each."""

    def __init__(
        self,
        tables: ClassTables,
        classes: DeviceClassifier,
        *,
        policy: EvictionPolicy,
        nominations: Nominations,
        retries: PodRetries,
    ) -> None:
        self._tables = tables
        self._ledger = tables.ledger
        self._classes = classes
        self._policy = policy
        self._nominations = nominations
        self._retries = retries
        self._searches: dict[str, _Search] = {}
        self._suspended_until: dict[str, float] = {}
        self._in_flight: dict[str, tuple[Pod, Pod]] = {}
        self._steps = 0
        self.evicted = 0

    def review(
        self, pod: Pod, victims: Mapping[str, Collection[str]], *, now_s: float
    ) -> list[str]:
        """Return the nodes on which kube-scheduler's victims would not be evicted in vain.

        Since 1.38 it also offers the nodes that lack only devices, without any victim. It evicts
        nothing there, so such a node must not suspend our own search.
        """
        if pod.uid in self._nominations.by_uid:
            return []
        offered = {node: uids for node, uids in victims.items() if uids}
        with self._nominations.applied_to(pod):
            nodes = [node for node, uids in offered.items() if self._helps(pod, node, uids)]
        if nodes and self._policy.is_confirmed(pod):
            self._suspended_until[pod.uid] = now_s + SCHEDULER_WAIT_S
        return nodes

    def on_rejected(self, pod: Pod, names: Sequence[str], *, now_s: float) -> None:
        """Queue a search for a pod that these nodes rejected, unless its nomination still holds."""
        self._retries.add(pod, names)
        if not self._policy.may_preempt(pod) or self._is_nominated(pod, names):
            return
        self._cancel(pod.uid)
        if pod.nominated_node in names:
            # kube-scheduler's victims are gone, and only devices are missing.
            self._suspended_until.pop(pod.uid, None)
        search = self._searches.setdefault(pod.uid, _Search(pod, now_s, now_s))
        search.pod, search.rejected_s = pod, now_s
        search.due_s = min(search.due_s, now_s)

    def on_accepted(self, uid: str) -> None:
        """Stop searching and evicting for a pod. Its nomination stays, in case the bind fails."""
        self._retries.discard(uid)
        self._searches.pop(uid, None)
        self._suspended_until.pop(uid, None)
        if uid in self._nominations.by_uid and self._nominations.by_uid[uid].victims:
            self._cancel(uid)

    def forget(self, uid: str) -> None:
        """Forget a pod that is no longer pending."""
        self.on_accepted(uid)
        self._cancel(uid)

    def tick(self, *, now_s: float) -> Commands:
        """Expire nominations and continue the searches."""
        self._policy.tick(now_s=now_s)
        for uid, nomination in list(self._nominations.by_uid.items()):
            if nomination.expires_s <= now_s or self._is_overtaken(nomination):
                self._cancel(uid)
                self._retries.force(uid)
        commands: list[Command] = []
        lowest = self._policy.lowest_priority() if self._searches else 0
        due = [
            item
            for item in self._searches.values()
            if item.due_s <= now_s and item.pod.spec.priority > lowest
        ]
        self._steps = 0
        for search in sorted(due, key=lambda item: (item.is_stale(now_s), item.due_s)):
            if self._steps < STEPS_PER_TICK and self._policy.is_confirmed(search.pod):
                commands += self._continue(search, now_s)
        return tuple(commands)

    def on_result(
        self, uid: str, result: CommandResult, *, may_evict: bool, now_s: float
    ) -> Commands:
        """Evict the preemptor's next victim, or give up the nomination if an eviction failed."""
        pod, victim = self._in_flight.pop(uid)
        if isinstance(result, CommandFailed) and result.fault is not FailureKind.NOT_FOUND:
            self._policy.protect(victim.uid, until_s=now_s + RETRY_S)
            self._cancel(uid)
            self._retries.force(uid)
            return (events.eviction_failed(pod, victim, result.message),)
        if not may_evict:
            self._cancel(uid)
        if isinstance(result, CommandFailed):
            return self._evict_next(pod)
        self.evicted += 1
        return (events.preempted(victim, pod), *self._evict_next(pod))

    def _trial(self, pod: Pod, node: str, evicted: Collection[str] = ()) -> NodeTrial:
        leaving = self._policy.leaving(node, evicted)
        return NodeTrial(
            self._tables, self._classes.classify(pod), self._ledger.rows[node], leaving
        )

    def _helps(self, pod: Pod, node: str, victims: Collection[str]) -> bool:
        """Return whether the devices fit without these victims and those that we could add."""
        if node not in self._ledger.rows:
            return False
        others = [other for other in self._policy.evictable(pod, node) if other.uid not in victims]
        with self._trial(pod, node, victims) as trial:
            return trial.place(self._policy.budgets.permitted(others)) is not None

    def _is_nominated(self, pod: Pod, names: Sequence[str]) -> bool:
        """Return whether the pod is nominated for a node that kube-scheduler still offers."""
        nomination = self._nominations.by_uid.get(pod.uid)
        if nomination is None:
            return False
        # kube-scheduler tries its own nominated node alone before it tries all nodes.
        return nomination.share.node in names or tuple(names) == (pod.nominated_node,)

    def _is_overtaken(self, nomination: Nomination) -> bool:
        """Return whether a preemptor would no longer fit on its node once the victims are gone."""
        pod, node = nomination.pod, nomination.share.node
        if node not in self._ledger.rows:
            return True
        # Checking only when nothing is leaving keeps ticks cheap during long grace periods.
        if pod.uid in self._ledger.holdings or self._policy.leaving(node, ()):
            return False
        with self._nominations.applied_to(pod), self._trial(pod, node) as trial:
            return trial.place() is None

    def _continue(self, search: _Search, now_s: float) -> Commands:
        """Advance a search. One that finds nothing is repeated, because budgets and pods change."""
        pod, start = search.pod, search.position
        if self._suspended_until.get(pod.uid, now_s) > now_s or pod.uid in self._in_flight:
            return ()
        self._steps += 1
        search.due_s = now_s + RETRY_S
        rows = self._retries.candidates(pod.uid)
        if rows is None or self._retries.fits(pod):
            self._retries.force(pod.uid)
            return ()
        nodes = [self._ledger.names[row] for row in rows.tolist()]
        with self._nominations.applied_to(pod):
            victims = self._without_evictions(pod, nodes) or self._search(search, nodes)
            if victims is not None and not search.is_stale(now_s):
                del self._searches[pod.uid]
                return self._nominate(pod, victims, now_s)
        if victims is not None:
            search.position = start
            self._retries.force(pod.uid)
        elif search.position < len(nodes):
            search.due_s = now_s
        else:
            search.position = 0
        return ()

    def _without_evictions(self, pod: Pod, nodes: Iterable[str]) -> NodeVictims | None:
        """Find a node on which enough pods are terminating already."""
        for node in sorted(self._policy.draining_nodes().intersection(nodes)):
            self._steps += 1
            with self._trial(pod, node) as trial:
                if placement := trial.place():
                    return NodeVictims(row=placement.row, pods=(), broken=0)
        return None

    def _search(self, search: _Search, nodes: Sequence[str]) -> NodeVictims | None:
        """Return the best victims among the nodes that one tick has time for."""
        best: NodeVictims | None = None
        limit = self._steps + STEPS_PER_TICK
        while search.position < len(nodes) and self._steps < limit:
            node = nodes[search.position]
            search.position += 1
            pods = self._policy.evictable(search.pod, node)
            with self._trial(search.pod, node) as trial:
                best = trial.smallest(pods, self._policy.budgets, best)
            self._steps += 1 + trial.steps + len(pods) // _PODS_PER_STEP
        return best

    def _nominate(self, pod: Pod, victims: NodeVictims, now_s: float) -> Commands:
        node = self._ledger.names[victims.row]
        with self._trial(pod, node) as trial:
            placement = trial.place(victims.pods)
        assert placement is not None
        self._nominations.by_uid[pod.uid] = Nomination(
            share=PodAllocation(
                uid=pod.uid,
                namespace=pod.namespace,
                node=node,
                allocations=placement.allocations,
                amounts=self._classes.classify(pod).kubelet_amounts,
            ),
            pod=pod,
            expires_s=now_s + self._policy.timeout_s,
            victims=list(victims.pods),
        )
        for victim in victims.pods:
            self._policy.mark_leaving(victim.uid, now_s=now_s)
        return (events.nominated(pod, node, len(victims.pods)), *self._evict_next(pod))

    def _evict_next(self, pod: Pod) -> Commands:
        nomination = self._nominations.by_uid.get(pod.uid)
        if nomination is None or not nomination.victims:
            return ()
        victim = nomination.victims.pop()
        self._in_flight[pod.uid] = pod, victim
        key = EVICTION + pod.uid
        return (EvictPod(uid=victim.uid, namespace=victim.namespace, name=victim.name, bind=key),)

    def _cancel(self, uid: str) -> None:
        nomination = self._nominations.by_uid.pop(uid, None)
        for victim in () if nomination is None else nomination.victims:
            self._policy.spare(victim.uid)
