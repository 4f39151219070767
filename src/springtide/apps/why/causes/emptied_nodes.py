"""Shows that a job fits once other jobs have ended, by emptying a few of the busy cluster's nodes.

That is far quicker than building the idle cluster, and is enough for most jobs that wait. The
other nodes stay full, so it applies only to jobs that are no worse off when other pods end.
"""

from collections.abc import Callable, Hashable, Iterable, Sequence
from typing import Final

import numpy as np
from msgspec.structs import replace

from springtide.base.selectors import compile_selector
from springtide.base.selectors.index import SelectorIndex
from springtide.engine.gang_planning.allocation import allocate_gangs
from springtide.engine.gang_planning.target import ExistingNodes, trial
from springtide.engine.placement.classes import PodClass
from springtide.model.admission import PodSetUpdate
from springtide.model.columns import Rows
from springtide.model.gang import Gang
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.state.checks.pods import has_hidden_request
from springtide.state.evaluation import Evaluation
from springtide.state.gang_policies.gang_fit import uses_policies
from springtide.state.queues.admission import updated_pod

NODES_PER_POD: Final = 4
"""A gang may need all its nodes in one of several zones."""


class EmptiedNodes:
    """The nodes of the `held` pods are not emptied."""

    def __init__(self, evaluation: Evaluation, held: Iterable[Pod] = ()) -> None:
        self._evaluation = evaluation
        rows = evaluation.submitted.snapshot.ledger.rows
        self._held_rows = [rows[pod.node_name] for pod in held if pod.node_name in rows]
        self._state = state = evaluation.submitted
        has_policies = uses_policies(evaluation.decoded, state)
        self._pending = {} if has_policies else {pod.uid: pod for pod in state.snapshot.pending}
        # A queue's topology is no part of the gangs as they are submitted.
        for gang in evaluation.state.snapshot.gangs:
            if gang.topology:
                for pod in gang.pods:
                    self._pending.pop(pod.uid, None)
        self._gang_of = {pod.uid: gang for gang in state.snapshot.gangs for pod in gang.pods}
        self._limited = {quota.namespace for quota in evaluation.decoded.quotas}
        self._results: dict[Hashable, bool] = {}

    def have_room(self, job: Sequence[Pod]) -> bool:
        """Return True only if all of a job's pods are sure to fit the idle cluster."""
        if not all(pod.uid in self._pending for pod in job):
            return False
        pods = [as_admitted(self._pending[pod.uid], self._evaluation) for pod in job]
        if not all(map(self._is_ordinary, pods)):
            return False
        gangs = {id(gang): gang for pod in pods if (gang := self._gang_of.get(pod.uid))}
        if gangs:
            return self._try_gangs(pods, list(gangs.values()))
        # Many jobs differ only in their names.
        state = self._state
        key = tuple(state.tables.shared_class(state.classifier.classify(pod)) for pod in pods)
        if key not in self._results:
            self._results[key] = self._try(pods, ())
        return self._results[key]

    def _is_ordinary(self, pod: Pod) -> bool:
        """Return False if more than room decides, or if the pods that stay could be of help."""
        pod_class = self._state.classifier.classify(pod)
        return not (
            pod.nominated_node
            or pod.namespace in self._limited
            or pod.key in self._evaluation.decoded.owed_labels
            or has_hidden_request(pod)
            or pod.spec.neighbours.hard_spread
            or pod_class.info.default_selector is not None
            or self._state.tables.reads_other_nodes(pod_class)
        )

    def _try_gangs(self, pods: Sequence[Pod], gangs: Sequence[Gang]) -> bool:
        by_uid, admitted = {pod.uid: pod for pod in pods}, []
        for gang in gangs:
            if gang.error or any(pod.uid not in by_uid for pod in gang.pods):
                return False
            members = tuple(replace(item, pod=by_uid[item.pod.uid]) for item in gang.pending)
            admitted.append(replace(gang, pending=members))
        return self._try(pods, admitted)

    def _try(self, pods: Sequence[Pod], gangs: Sequence[Gang]) -> bool:
        state, rows = self._state, set[int]()
        for pod_class in set(map(state.classifier.classify, pods)):
            rows.update(self._large_enough(pod_class)[: NODES_PER_POD * len(pods)].tolist())
        ledger, residents = state.snapshot.ledger, state.snapshot.evictable.residents
        stays = staying_test(pods)
        leaving = [pod.uid for row in rows for pod in residents.on(row) if not stays(pod)]
        overlay = Overlay(ledger)
        existing = ExistingNodes(state.tables, overlay, state.classifier)
        with trial(existing):
            overlay.release_all([uid for uid in leaving if uid in ledger.holdings])
            allocate_gangs(pods, gangs, existing)
            return all(pod.uid in ledger.holdings for pod in pods)

    def _large_enough(self, pod_class: PodClass) -> Rows:
        """Return the rows that the pod selects and tolerates, and whose totals cover its requests."""
        ledger = self._state.snapshot.ledger
        is_suitable = ~self._state.tables.table(pod_class).permanent[: ledger.count]
        is_suitable[self._held_rows] = False
        for name, amount in pod_class.amounts:
            if (index := ledger.resources.find(name)) is None:
                continue
            totals = ledger.resources.allocatable[index, : ledger.count]
            # No node advertises the resources by which HAMi shares a card.
            if totals.any():
                is_suitable &= totals >= amount
        return np.flatnonzero(is_suitable)


def as_admitted(pod: Pod, busy: Evaluation) -> Pod:
    """Return a pod as its queue would release it."""
    admission = busy.state.admissions.get(pod.uid)
    updates = admission.updates if admission else ()
    update = next((item for item in updates if pod.uid in item.pods), None)
    if admission and admission.later_tolerations:
        update = PodSetUpdate(pods=admission.pods, tolerations=admission.later_tolerations)
    admitted = updated_pod(pod, update) if update else pod
    return replace(admitted, spec=replace(admitted.spec, scheduling_gates=()))


def staying_test(job: Sequence[Pod]) -> Callable[[Pod], bool]:
    """Return whether a pod stays when other jobs end: every node has it, or the job depends on it."""
    gangs = {(pod.namespace, link.name) for pod in job for link in pod.gang_links}
    terms = {term for pod in job for term in pod.spec.neighbours.affinity}
    selectors = [compile_selector(term.selector) for term in terms if term.selector is not None]
    index = SelectorIndex(selectors)

    def stays(pod: Pod) -> bool:
        if pod.is_daemon or pod.is_mirror:
            return True
        if pod.gang_links and any((pod.namespace, link.name) in gangs for link in pod.gang_links):
            return True
        if not selectors:
            return False
        return any(selectors[n].matches(pod.labels) for n in index.candidates(pod.labels.items()))

    return stays
