"""DynamicResources: a node's DRA devices are in a numbered state, which a pod's claims change."""

import numpy as np

from springtide.engine.placement.lockstep.counters import NotModelledError
from springtide.engine.placement.lockstep.scope import Scope
from springtide.engine.scheduler.dra.states import NO_ROOM, DeviceStates, union_of_names
from springtide.engine.scheduler.framework.claims_check import ClaimsCheck
from springtide.engine.scheduler.framework.interface import PreFilterSuccess
from springtide.model.columns import Bool, Rows


class Claims:
    """`start` [N] has each node's state, and `demands` [W, N] what a pod would allocate on it.

    A demand depends on the node if a device plugin serves the pod on some nodes.
    """

    def __init__(self, scope: Scope) -> None:
        ledger, plugin = scope.ledger, scope.tables.framework.dra_plugin
        classes = [scope.tables.shared_class(workload.pod_class) for workload in scope.workloads]
        groups = {}
        for pod_class in dict.fromkeys(classes):
            prepared = plugin.prepare(pod_class.info, ledger)
            if isinstance(prepared, PreFilterSuccess) and isinstance(prepared.check, ClaimsCheck):
                groups[pod_class] = list(prepared.check.evaluators(ledger, scope.rows))
        names = [item.referenced_names for group in groups.values() for item, _ in group]
        self._states = DeviceStates(ledger, plugin.allocator.pool_index, union_of_names(names))
        self.start = self._states.of(scope.rows)
        self.demands: Rows = np.zeros((len(classes), len(scope.rows)), np.intp)
        for own, pod_class in zip(self.demands, classes, strict=True):
            for evaluator, among in groups.get(pod_class, ()):
                own[among] = self._states.demand(evaluator)

    def after(self, demands: Rows, states: Rows) -> Rows:
        """Return the next states. Raises `NotModelledError` once they are too many to keep."""
        if self._states.is_full:
            raise NotModelledError
        return self._states.after(demands, states)

    def fit(self, demands: Rows, states: Rows) -> Bool:
        fits: Bool = self.after(demands, states) != NO_ROOM
        return fits
