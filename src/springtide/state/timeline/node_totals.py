"""Finds the pods that have room by the totals of a node, although none of its cards has any.

Cluster Autoscaler (`filterOutSchedulableByPacking`) and Karpenter first pack the pending pods onto
the nodes that exist, without asking an extender. They add nodes only for the pods that are left.
"""

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from functools import cache, cached_property
from typing import Final

import numpy as np

from springtide.engine.placement.classes import PodClass
from springtide.engine.scaleup.plan_types import ScaleUpPlan
from springtide.engine.scheduler.framework.filter_results import PASSES
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.columns import Int64, Rows
from springtide.model.node_labels import KARPENTER_POOL
from springtide.model.pod import Pod
from springtide.model.resources import amounts
from springtide.state.cluster_state import ClusterState
from springtide.state.reporting.upcoming import upcoming_names

_NEW_NODE: Final = "a new node for other pods"


class NodeTotals:
    """The results describe the node that seems to have room, by the key of the pod.

    Free amounts are matrices of the ledger's resources by its rows, which new nodes may follow.
    """

    def __init__(self, state: ClusterState) -> None:
        self._state = state
        self._ledger = state.snapshot.ledger
        self._classify = state.classifier.classify
        self._resources = tuple(self._ledger.resources.names.values)
        self._rows = cache(self._rows_for)
        self._requests = cache(self._requests_of)
        self._seeming: dict[PodClass, bool] = {}

    def in_plan(self, plan: ScaleUpPlan) -> dict[str, str]:
        """Return the pods of those new nodes of a plan that seem not to be needed."""
        groups = self._state.snapshot.groups
        upcoming = upcoming_names(groups)
        new_nodes: dict[str, list[Sequence[Pod]]] = defaultdict(list)
        for step in plan.steps:
            for node in step.nodes:
                if node.pods and node.name not in upcoming:
                    new_nodes[step.group.name].append(node.pods)
        free = self._free()
        for pod, name in plan.on_existing:
            if name in self._ledger.rows:
                free[:, self._ledger.rows[name]] -= self._requests(self._classify(pod))
        found: dict[str, str] = {}
        for item in groups:
            if item.group.name in new_nodes and isinstance(item.template, NodeTemplate):
                found |= self._left_over(item.template, new_nodes[item.group.name], free)
        return found

    def without_plan(self, pod: Pod) -> str:
        """Describe the node that only seems to have room for a pod, or return ''."""
        return self._all_without_plan.get(pod.key, "") if self._only_seems_to_fit(pod) else ""

    @cached_property
    def _all_without_plan(self) -> dict[str, str]:
        """Return the pods that only seem to have room, unless together they bring a new node."""
        pods = []
        for _, run in self._state.classifier.classify_runs(self._state.snapshot.pending):
            if self._only_seems_to_fit(run[0]):
                pods += run
        return self._pack(pods, self._free())

    def _only_seems_to_fit(self, pod: Pod) -> bool:
        tables = self._state.tables
        shared = tables.shared_class(self._classify(pod))
        if shared not in self._seeming:
            is_packed = bool(self._pack([pod], self._free()))
            self._seeming[shared] = is_packed and not len(tables.candidates(shared))
        return self._seeming[shared]

    def _left_over(
        self, template: NodeTemplate, nodes: Sequence[Sequence[Pod]], free: Int64
    ) -> dict[str, str]:
        """An autoscaler adds the planned `nodes` until the pods of the others all seem to fit."""
        spare = np.zeros((len(self._resources), len(nodes)), np.int64)
        # Karpenter, and Cluster Autoscaler for an empty pool, count a new node's physical cards.
        if template.origin and KARPENTER_POOL not in template.node.labels:
            allocatable = self._column(amounts(template.node.allocatable))
            for index, pods in enumerate(nodes):
                used = sum(self._requests(self._classify(pod)) for pod in (*template.pods, *pods))
                spare[:, index] = allocatable - used

        def pack_rest(added: int) -> dict[str, str]:
            rest = [pod for pods in nodes[added:] for pod in pods]
            return self._pack(rest, np.hstack((free, spare[:, :added])))

        last = len(nodes) - 1
        if not pack_rest(last):
            return {}
        return pack_rest(bisect_left(range(last), 1, key=lambda added: len(pack_rest(added))))

    def _pack(self, pods: Sequence[Pod], free: Int64) -> dict[str, str]:
        """Return where the pods seem to fit, or nothing unless they all do."""
        free, existing = free.copy(), self._ledger.count
        nodes = {}
        for pod_class, count in Counter(map(self._classify, pods)).items():
            is_known = all(name in self._resources for name, amount in pod_class.amounts if amount)
            if not (pod_class.device_requests and is_known):
                return {}
            rows, places = self._places(pod_class, free)
            if places.sum() < count:
                return {}
            # First fit: each node takes the pods that the nodes before it have left.
            taken = np.clip(count - (places.cumsum() - places), 0, places)
            free[:, rows] -= np.outer(self._requests(pod_class), taken)
            row = int(rows[taken > 0][0])
            nodes[pod_class] = (
                f"node {self._ledger.nodes[row].name}" if row < existing else _NEW_NODE
            )
        return {pod.key: nodes[self._classify(pod)] for pod in pods}

    def _places(self, pod_class: PodClass, free: Int64) -> tuple[Rows, Int64]:
        """Return the rows that seem suitable, and how many pods the totals of each hold."""
        rows = self._rows(self._state.tables.shared_class(pod_class))
        requests = self._requests(pod_class)
        is_untouched = (free[:, rows] == self._free()[:, rows]).all(axis=0)
        rules = pod_class.info.spec.neighbours
        keeps_apart = pod_class.ports or rules.anti_affinity or rules.affinity or rules.hard_spread
        # A plan that leaves real room unused has another reason than the cards, such as a gang's.
        is_suitable = ~(is_untouched & np.isin(rows, self._state.tables.candidates(pod_class)))
        if keeps_apart:
            # The filters have seen no planned pod, so their result holds only for a node's first.
            rows = rows[is_suitable & is_untouched]
        else:
            new_rows = np.arange(self._ledger.count, free.shape[1])
            rows = np.concatenate((rows[is_suitable], new_rows))
        is_requested = requests > 0
        places = (free[is_requested][:, rows] // requests[is_requested, None]).min(axis=0)
        return rows, np.clip(places, 0, 1 if keeps_apart else None)

    def _rows_for(self, pod_class: PodClass) -> Rows:
        """Return the rows that kube-scheduler's own filters accept."""
        ledger, framework = self._ledger, self._state.tables.framework_of(pod_class)
        prepared = framework.prepare(pod_class.info, ledger)
        results = framework.evaluate(prepared, ledger, np.arange(ledger.count))
        return np.flatnonzero(results.rule == PASSES)

    def _free(self) -> Int64:
        resources = self._ledger.resources
        return (resources.allocatable - resources.used)[
            : len(self._resources), : self._ledger.count
        ]

    def _requests_of(self, pod_class: PodClass) -> Int64:
        return self._column(dict(pod_class.amounts))

    def _column(self, by_name: Mapping[str, int]) -> Int64:
        return np.array([by_name.get(name, 0) for name in self._resources], np.int64)
