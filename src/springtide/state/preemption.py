"""Finds the pods that kube-scheduler preempts for pending ones. It does not wait for a scale-up."""

from collections import Counter, defaultdict
from collections.abc import Sequence
from functools import cache
from typing import Final

import numpy as np

from springtide.engine.placement.schedulable import fill_nodes
from springtide.engine.scheduler.framework.nominated import FilterRunner
from springtide.engine.scheduler.post_filter import run_post_filters
from springtide.engine.scheduler.preemption import NodeVictims
from springtide.model.capacity_request import virtual_owner
from springtide.model.columns import Rows
from springtide.model.gang import GANG_SCHEDULER, KAI_SCHEDULER
from springtide.model.ledger import Holding
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.state.cluster_state import ClusterState
from springtide.state.queues.admission import AdmittedState

SEARCHES_MAX: Final = 128
"""Each tries up to a hundred nodes. Further pods are taken not to preempt."""
OWN_PREEMPTION: Final = frozenset({"volcano", GANG_SCHEDULER})


def is_predictable(pod: Pod, state: ClusterState) -> bool:
    """Return whether kube-scheduler decides by itself whom a pod preempts, one pod at a time."""
    return not (
        pod.gang_links
        or pod.spec.scheduler_name in OWN_PREEMPTION
        or pod.spec.scheduler_name == KAI_SCHEDULER
        or state.classifier.classify(pod).device_requests
    )


class Preemptions:
    """Schedules the pending pods of a state in their order, as far as any may preempt.

    `victims` has an entry for each pod that gets an existing node, by its UID.
    """

    def __init__(self, state: AdmittedState) -> None:
        self._state = state
        self._residents = residents = state.snapshot.evictable.residents
        self._overlay = Overlay(state.snapshot.ledger)
        self._rows = np.arange(state.snapshot.ledger.count)
        self._has_lower = cache(lambda priority: residents.has_below(priority, self._rows).any())
        self._before: dict[int, list[Pod]] = {}
        self._gone: dict[int, list[Pod]] = defaultdict(list)
        self._taken: dict[int, Counter[str]] = defaultdict(Counter)
        self._hopeless: set[object] = set()
        self._searches = 0
        self.victims: dict[str, Sequence[Pod]] = {}
        priorities = [pod.spec.priority for pod in state.snapshot.pending if self._may_preempt(pod)]
        lowest = min(priorities, default=np.inf)
        queue = [pod for pod in state.snapshot.pending if pod.spec.priority >= lowest]
        try:
            with self._overlay.trial():
                for pod in sorted(queue, key=lambda pod: -pod.spec.priority):
                    self._schedule(pod)
        finally:
            for row, pods in self._before.items():
                residents.set(row, pods)

    def reserved(self) -> list[Holding]:
        """Return the free room that the preemptors need besides that of their victims.

        The scheduler keeps it from pods of lower priority, so a plan must too.
        """
        return [
            Holding(uid=f"nominated/{row}", row=row, amounts=tuple((+amounts).items()))
            for row, amounts in self._taken.items()
            if +amounts
        ]

    def _may_preempt(self, pod: Pod) -> bool:
        # A scheduler that has rejected a pod and nominated no node has found no victims.
        if not pod.spec.may_preempt or pod.scheduled_message or virtual_owner(pod):
            return False
        # Until Kueue has found room for a job, kube-scheduler sees none of its pods.
        if (admission := self._state.admissions.get(pod.uid)) and admission.lacks_room:
            return False
        return bool(self._has_lower(pod.spec.priority)) and is_predictable(pod, self._state)

    def _schedule(self, pod: Pod) -> None:
        """Bind a pod if it fits, by preemption if need be."""
        may_preempt, holdings = self._may_preempt(pod), self._overlay.ledger.holdings
        key = self._state.classifier.classify(pod), pod.spec.priority, may_preempt
        if key in self._hopeless:
            return
        # Only a preemptor can have the room of victims, who take a while to leave.
        if self._bind(pod, np.delete(self._rows, list(self._gone)) if self._gone else None):
            self.victims[pod.uid] = ()
            return
        if may_preempt and not (self._gone and self._bind(pod)) and (chosen := self._search(pod)):
            self._evict(chosen)
            self._bind(pod, np.array([chosen.row]))
        if (holding := holdings.get(pod.uid)) is None:
            self._hopeless.add(key)
            return
        self.victims[pod.uid] = tuple(self._gone[holding.row])
        self._taken[holding.row].update(dict(holding.amounts))

    def _evict(self, chosen: NodeVictims) -> None:
        residents, uids = self._residents.on(chosen.row), {victim.uid for victim in chosen.pods}
        self._before.setdefault(chosen.row, list(residents))
        self._residents.set(chosen.row, [pod for pod in residents if pod.uid not in uids])
        self._gone[chosen.row] += chosen.pods
        for holding in self._overlay.release_all(sorted(uids)):
            self._taken[chosen.row].subtract(dict(holding.amounts))
        self._hopeless.clear()

    def _bind(self, pod: Pod, among: Rows | None = None) -> bool:
        tables, classifier = self._state.tables, self._state.classifier
        return bool(fill_nodes([pod], tables, self._overlay, classifier, among=among).placed)

    def _search(self, pod: Pod) -> NodeVictims | None:
        self._searches += 1
        if self._searches > SEARCHES_MAX:
            return None
        tables, pod_class = self._state.tables, self._state.classifier.classify(pod)
        # The ledger already counts nominated pods.
        runner = FilterRunner(
            tables.framework_of(pod_class), pod_class.info, overlay=self._overlay, nominated={}
        )
        rows = tables.preemption_candidates(pod_class, below=tables.ledger.count)
        evictable = self._state.snapshot.evictable
        result = run_post_filters(pod, runner, candidates=rows, evictable=evictable)
        return result.preempted.victims if result.preempted else None
