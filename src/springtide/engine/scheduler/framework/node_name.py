"""NodeName: the node matches the pod's `spec.nodeName`, if set."""

from springtide.engine.scheduler.framework.interface import (
    PluginResult,
    PluginScope,
    PreFilterResult,
    PreFilterSuccess,
    RowSelection,
)
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.model.columns import Bool
from springtide.model.ledger import Ledger

NOWHERE = -1


class NodeName:
    name = "NodeName"
    reads = PluginScope.NODE

    def prepare(self, ask: PodInfo, ledger: Ledger) -> PreFilterResult:
        nodes = frozenset({ask.node_name}) if ask.node_name else None
        return PreFilterSuccess(_NodeNameCheck(ask.node_name), nodes)


class _NodeNameCheck:
    def __init__(self, node_name: str) -> None:
        self._node_name = node_name

    def evaluate(self, ledger: Ledger, selected: RowSelection) -> PluginResult | None:
        if not self._node_name:
            return None
        rejected: Bool = selected.rows != ledger.rows.get(self._node_name, NOWHERE)
        return PluginResult(refused=rejected, unresolvable=rejected)

    def reasons(self, detail: int) -> tuple[str, ...]:
        assert detail
        return ("node(s) didn't match the requested node name",)
