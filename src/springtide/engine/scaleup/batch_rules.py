"""Reduces the rules between pending pods to what they mean on the copies of one template.

The copies share every topology domain but the hostname. So a rule either keeps two classes off the
same node, or limits how many pods of a class all copies take together. Neither depends on the size
of the node, so the instance types of one zone share the results.
"""

from collections import defaultdict
from collections.abc import Collection, Hashable, Mapping, Sequence
from contextlib import suppress
from functools import cached_property

import numpy as np

from springtide.base.selectors import MalformedSelectorError
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaleup.batches import PodBatch
from springtide.engine.scaleup.estimation_context import EstimationContext
from springtide.engine.scaleup.sequential_packer import reads_node_names
from springtide.engine.scheduler.framework.inter_pod_affinity import InterPodAffinity, scope_of
from springtide.engine.scheduler.framework.node_ports import NodePorts, conflicts
from springtide.engine.scheduler.framework.pod_topology_spread import (
    PodTopologySpread,
    spread_query,
)
from springtide.engine.scheduler.framework.volume_restrictions import restricted_disks
from springtide.model.ledger import Holding
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.pod_label_index import IndexedPod, PodLabelIndex, PodQuery
from springtide.model.storage import READ_WRITE_ONCE_POD, StorageObjects


class ClassRules:
    """What the pods of one class need on a copy, besides devices.

    `checked` are the requests that must fit. No pod shares a node with one of the `rivals`. The pods
    of the `counted` classes limit how many fit the domains of the topology `keys`.
    """

    def __init__(self, pod_class: PodClass, tables: ClassTables) -> None:
        framework, info = tables.framework_of(pod_class), pod_class.info
        self._pod_class, self._tables = pod_class, tables
        self.checked = [
            (name, amount)
            for name, amount in pod_class.amounts
            if amount > 0 and framework.checks_resource(name, info)
        ]
        self.rivals: set[PodClass] = set()
        self.counted: list[PodClass] = []
        self.keys: set[str] = set()
        self.needs_filters = (
            reads_node_names(pod_class)
            or has_exclusive_volumes(pod_class, framework.storage)
            or tables.claims_devices(pod_class)
            or any(term.topology_key == HOSTNAME_LABEL for term in info.spec.neighbours.affinity)
        )
        """Whether only the filters themselves can tell, for one pod at a time."""

    @cached_property
    def takes_volumes(self) -> bool:
        """Return whether a pod may take an existing volume away from the next one."""
        if not self._pod_class.claims:
            return False
        framework = self._tables.framework_of(self._pod_class)
        return not framework.prepare(self._pod_class.info, self._tables.ledger).is_row_local

    def count(self, other: PodClass, key: str) -> None:
        self.keys.add(key)
        if other not in self.counted:
            self.counted.append(other)


class BatchRules:
    """The rules of some batches. They hold as long as the ledger stays as it is."""

    def __init__(self, batches: Sequence[PodBatch], tables: ClassTables) -> None:
        self._tables = tables
        self._classes = list(dict.fromkeys(batch.pod_class for batch in batches))
        self._spread_queries: list[PodQuery] = []
        self._is_spread_by: dict[IndexedPod, bool] = {}
        self._allowances: dict[Hashable, int] = {}

    @cached_property
    def by_class(self) -> Mapping[PodClass, ClassRules]:
        rules = {pod_class: ClassRules(pod_class, self._tables) for pod_class in self._classes}
        self._add_ports(rules)
        if constrained := [item for item in self._classes if item.info.has_pod_constraints]:
            index = PodLabelIndex(len(self._classes))
            for number, pod_class in enumerate(self._classes):
                if pod_class.indexed_pod is not None:
                    index.count(number, pod_class.indexed_pod)
            for pod_class in constrained:
                # Every node rejects a class with a malformed selector.
                with suppress(MalformedSelectorError):
                    self._add_anti_affinity(pod_class, rules, index)
                    self._add_spread(pod_class, rules[pod_class], index)
        return rules

    def need_filters(self, batches: Sequence[PodBatch], context: EstimationContext) -> bool:
        """Return whether these rules do not tell where the batches fit a template's copies."""
        rules, classes = self.by_class, [batch.pod_class for batch in batches]
        if any(rules[pod_class].needs_filters for pod_class in classes):
            return True
        if not any(pod_class.info.has_pod_constraints for pod_class in classes):
            return False
        # Other pods may open a copy to a class that the empty one rejects.
        if any(context.rejections[pod_class] is not None for pod_class in classes):
            return True
        if any(rules[pod_class].takes_volumes for pod_class in classes):
            return True
        return any(self._counts_for_spread(holding.indexed_pod) for holding in context.holdings)

    def allowance(
        self, batch: PodBatch, context: EstimationContext, placed: Mapping[PodClass, int]
    ) -> int:
        """Return how many pods of a batch the copies may take, once they have the `placed` ones."""
        rules = self.by_class[batch.pod_class]
        if not rules.counted:
            return len(batch.pods)
        domains = tuple(map(context.template.node.labels.get, rules.keys))
        counts = tuple(placed.get(other, 0) for other in rules.counted)
        key = (batch.pod_class, len(batch.pods), domains, counts)
        if key not in self._allowances:
            before = dict(zip(rules.counted, counts, strict=True))
            self._allowances[key] = self._count_passing(batch, context, before)
        return self._allowances[key]

    def _count_passing(
        self, batch: PodBatch, context: EstimationContext, placed: Mapping[PodClass, int]
    ) -> int:
        """Put pods on one copy, whatever their size, until the filters close an empty one."""
        overlay, pod_class = context.overlay, batch.pod_class
        framework = self._tables.framework_of(pod_class)
        with overlay.trial():
            row = overlay.add_node(context.template.node, name=context.name(0))
            empty = np.array([overlay.add_node(context.template.node, name=context.name(1))])

            def hold(other: PodClass) -> None:
                uid = f"counted-{len(overlay.ledger.holdings)}"
                overlay.hold(Holding(uid=uid, row=row, indexed_pod=other.indexed_pod))

            for other, count in placed.items():
                for _ in range(count):
                    hold(other)
            for count in range(len(batch.pods)):
                if not len(framework.passing_cluster(pod_class.info, overlay.ledger, empty)):
                    return count
                hold(pod_class)
        return len(batch.pods)

    def _add_ports(self, rules: Mapping[PodClass, ClassRules]) -> None:
        by_port: dict[int, list[PodClass]] = defaultdict(list)
        for pod_class in self._classes:
            for port in pod_class.ports:
                by_port[port.port].append(pod_class)
        for users in by_port.values():
            for pod_class in users:
                if self._tables.framework_of(pod_class).is_filter_enabled(NodePorts.name):
                    rivals = (other for other in users if conflicts(pod_class.ports, other.ports))
                    rules[pod_class].rivals.update(rivals)

    def _add_anti_affinity(
        self, pod_class: PodClass, rules: Mapping[PodClass, ClassRules], index: PodLabelIndex
    ) -> None:
        for term in pod_class.info.spec.neighbours.anti_affinity:
            query = PodQuery((scope_of(term, pod_class.info, self._tables.ledger),))
            for other in self._selected(query, index):
                # A term also keeps the pods that it selects away from its owner.
                for incoming, placed in ((pod_class, other), (other, pod_class)):
                    if term.topology_key != HOSTNAME_LABEL:
                        rules[incoming].count(placed, term.topology_key)
                    elif self._tables.framework_of(incoming).is_filter_enabled(
                        InterPodAffinity.name
                    ):
                        rules[incoming].rivals.add(placed)

    def _add_spread(self, pod_class: PodClass, rules: ClassRules, index: PodLabelIndex) -> None:
        plugin = PodTopologySpread(self._tables.framework_of(pod_class).config.default_spread)
        for constraint, selector in plugin.constraints(pod_class.info):
            # Each copy is a new domain of such a spread, and so changes the results of all nodes.
            rules.needs_filters |= constraint.topology_key == HOSTNAME_LABEL
            query = spread_query(selector, pod_class.info, self._tables.ledger)
            self._spread_queries.append(query)
            for other in self._selected(query, index):
                rules.count(other, constraint.topology_key)

    def _selected(self, query: PodQuery, index: PodLabelIndex) -> Collection[PodClass]:
        return [self._classes[number] for number in index.match_counts(query).nonzero()[0]]

    def _counts_for_spread(self, pod: IndexedPod | None) -> bool:
        """Return whether a spread selects a template's own pod, of which each copy adds one."""
        if pod is None:
            return False
        if pod not in self._is_spread_by:
            labels = dict(pod.labels)
            self._is_spread_by[pod] = any(q.contains(pod, labels) for q in self._spread_queries)
        return self._is_spread_by[pod]


def has_exclusive_volumes(pod_class: PodClass, storage: StorageObjects | None) -> bool:
    """Return whether pods of the class can conflict over a shared disk or claim."""
    claims = storage.claims if storage is not None else {}
    return bool(restricted_disks(pod_class.disks)) or any(
        READ_WRITE_ONCE_POD in claims[key].access_modes for key in pod_class.claims if key in claims
    )
