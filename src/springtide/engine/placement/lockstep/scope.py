"""The workloads and nodes that are being compiled."""

from collections.abc import Iterable, Sequence

import numpy as np

from springtide.engine.placement.lockstep.counters import Domains
from springtide.engine.placement.scorer import Workload
from springtide.engine.placement.tables import ClassTables
from springtide.model.columns import Float32, Rows
from springtide.model.pod_label_index import IndexedPod, PodLabelIndex


class Scope:
    """The ledger has all new nodes, from row `existing` on. `rows` are the N nodes of the arrays.

    `configs` are the scoring settings in use, and `config_of` [W] has the position of each workload's.
    """

    def __init__(
        self, tables: ClassTables, workloads: Sequence[Workload], rows: Rows, existing: int
    ) -> None:
        self.tables = tables
        self.ledger = tables.ledger
        self.workloads = workloads
        self.rows = rows
        self.existing = existing
        self.configs = list(dict.fromkeys(workload.config for workload in workloads))
        self.config_of: Rows = np.array([self.configs.index(w.config) for w in workloads])
        self._domains: dict[str | None, Domains] = {}

    def domains(self, key: str | None) -> Domains:
        if key not in self._domains:
            self._domains[key] = Domains(self.ledger, self.rows, key)
        return self._domains[key]

    def weights(self, plugin: str) -> Float32:
        """Return the weight [W] of a score plugin."""
        weights = [dict(config.weights).get(plugin, 0) for config in self.configs]
        return np.array(weights, np.float32)[self.config_of]

    def index(self, pods: Iterable[IndexedPod | None]) -> PodLabelIndex:
        """Index one pod per workload with the workload as its row, so that queries return [W]."""
        index = PodLabelIndex(len(self.workloads))
        for number, pod in enumerate(pods):
            if pod is not None:
                index.count(number, pod)
        return index
