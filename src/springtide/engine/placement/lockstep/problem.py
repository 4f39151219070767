"""Compiles pods and the nodes that they may use to arrays, or declines."""

from collections.abc import Hashable, Sequence
from typing import Final
from zlib import crc32

import numpy as np
from msgspec.structs import replace

from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.lockstep.counters import Counters, NotModelledError
from springtide.engine.placement.lockstep.draws import Draw, uniform
from springtide.engine.placement.lockstep.filters import Filters
from springtide.engine.placement.lockstep.resources import Resources
from springtide.engine.placement.lockstep.scope import Scope
from springtide.engine.placement.lockstep.scores import Scores
from springtide.engine.placement.lockstep.usage import NodeStates
from springtide.engine.placement.scorer import PodScorer, Workload
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.dra.pod_claims import has_alternatives
from springtide.engine.scheduler.framework.filter_results import FIRST_PLUGIN, PASSES
from springtide.engine.scheduler.scoring.sampling import nodes_to_find
from springtide.model.columns import Bool, Rows

JOINS_MAX: Final = 16
"""With more new nodes than this, several join at a time."""
CELLS_MAX: Final = 1_000_000
"""Workloads times nodes. A larger problem would leave no memory for a useful number of orders."""
BYTES_MAX: Final = 96 * 2**20
"""The memory for the orders that are replayed at once."""
_BYTES_PER_ITEM: Final = 64
"""About what an order needs for each node and pod, besides its scores and counters."""
RANDOM_TIES: Final = 256
_MODELLED: Final = frozenset(
    {
        "DynamicResources",
        "InterPodAffinity",
        "NodeAffinity",
        "NodeDeclaredFeatures",
        "NodeName",
        "NodePorts",
        "NodeResourcesFit",
        "NodeUnschedulable",
        "NodeVolumeLimits",
        "PodTopologySpread",
        "TaintToleration",
        "VolumeBinding",
        "VolumeRestrictions",
        "VolumeZone",
    }
)
"""The filters, all of which must be enabled. Those without arrays give results that never change."""


class Problem:
    """Pods, and the nodes among those `allowed` that some of them fit, followed by all new nodes.

    The ledger must have the new nodes, from row `existing` on, and is not needed afterwards. Each
    order may plan any of them. Raises `NotModelledError`.
    """

    def __init__(
        self,
        workloads: Sequence[Workload],
        tables: ClassTables,
        scorer: PodScorer,
        *,
        allowed: Bool,
        existing: int,
    ) -> None:
        ledger = tables.ledger
        if not all(_is_modelled(w.pod_class, tables) for w in workloads):
            raise NotModelledError
        classes = [tables.shared_class(workload.pod_class) for workload in workloads]
        by_class = {item: _usable_rows(item, tables) & allowed for item in dict.fromkeys(classes)}
        usable = np.array([by_class[pod_class] for pod_class in classes])
        rows = np.flatnonzero(usable.any(axis=0) | (np.arange(ledger.count) >= existing))
        if not 0 < len(workloads) * len(rows) <= CELLS_MAX or len(workloads) ** 2 > CELLS_MAX:
            raise NotModelledError
        self.pods = [pod for workload in workloads for pod in workload.pods]
        counts = [len(workload.pods) for workload in workloads]
        self.workload_of: Rows = np.repeat(np.arange(len(workloads)), counts)
        self.is_created: Bool = np.array([bool(pod.created) for pod in self.pods])
        self.names = [ledger.names[row] for row in rows.tolist()]
        self.node_keys: Rows = np.array([crc32(name.encode()) for name in self.names])
        self.new_nodes = ledger.count - existing
        self.first_new = len(rows) - self.new_nodes
        scope, sizes = Scope(tables, workloads, rows, existing), range(existing, ledger.count + 1)
        self.config_of = scope.config_of
        self.samples = np.array([
            [nodes_to_find(size, percentage=config.percentage) for size in sizes]
            for config in scope.configs
        ])  # fmt: skip
        """How many feasible nodes the scheduler looks for, by config and by how many have joined."""
        ties = uniform(Draw.TIES, np.arange(RANDOM_TIES), self.node_keys)
        self.ties = (np.vstack((ties, np.linspace(1, 0, len(rows)))) / 2).astype(np.float32)
        """Each cycle breaks its ties by one of these rows. The last one prefers the first node."""
        self.resources = Resources(scope, usable[:, rows])
        self.node_states = NodeStates(self.resources)
        self.filters = Filters(scope)
        kinds: dict[Hashable, int] = {}
        self.kind_of: Rows = np.array([
            kinds.setdefault((shape, self.filters.rules_of(number)), len(kinds))
            for number, shape in enumerate(self.resources.shape_of.tolist())
        ])  # fmt: skip
        """Workloads of one kind fit the same nodes at any time."""
        self.scores = Scores(scope, scorer)
        self.counters = Counters(
            (*self.filters.counters, *self.scores.counters), len(workloads), len(rows)
        )
        size = self.counters.bytes_per_order
        size += (len(rows) + len(self.pods)) * _BYTES_PER_ITEM + 2 * len(rows) * len(workloads)
        self.orders_max = max(1, BYTES_MAX // size)
        """How many orders may be replayed at once."""


def _is_modelled(pod_class: PodClass, tables: ClassTables) -> bool:
    info, framework = pod_class.info, tables.framework_of(pod_class)
    by_node = dict(info.device_model.per_node).keys()
    return (
        not (pod_class.device_requests or pod_class.rejection or pod_class.extender_key)
        and not (pod_class.disks or tables.reads_other_nodes(pod_class))
        and not has_alternatives(info.resolved_claims)
        and not info.device_model.foreign
        and by_node.isdisjoint(dict(pod_class.amounts))
        and all(
            plugin.name in _MODELLED
            and framework.is_filter_enabled(plugin.name)
            and framework.is_pre_filter_enabled(plugin.name)
            for plugin in framework.plugins
        )
    )


def _usable_rows(pod_class: PodClass, tables: ClassTables) -> Bool:
    """Return the rows that pass all filters but the two that placed pods can satisfy."""
    ledger, framework, info = tables.ledger, tables.framework_of(pod_class), pod_class.info
    prepared = framework.prepare(info, ledger)
    if not prepared.is_row_local or prepared.rejection or prepared.error:
        raise NotModelledError
    if info.spec.neighbours.affinity:
        spec = replace(info.spec, neighbours=replace(info.spec.neighbours, affinity=()))
        prepared = framework.prepare(replace(info, spec=spec), ledger)
    checks = tuple(
        (code, check)
        for code, check in prepared.cluster_checks
        if framework.plugins[code - FIRST_PLUGIN].name != "PodTopologySpread"
    )
    rows = np.arange(ledger.count)
    usable: Bool = (
        framework.evaluate(replace(prepared, cluster_checks=checks), ledger, rows).rule == PASSES
    )
    _, claims = framework.claims_check(prepared)
    if claims is not None and claims.errors:
        raise NotModelledError
    return usable
