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

NO_ROW = -1


class NodeName:
    name = "NodeName"
    scope = PluginScope.NODE

    def prepare(self, info: PodInfo, ledger: Ledger) -> PreFilterResult:
        nodes = frozenset({info.node_name}) if info.node_name else None
        return PreFilterSuccess(_NodeNameCheck(info.node_name), nodes)


class _NodeNameCheck:
    def __init__(self, node_name: str) -> None:
        self._node_name = node_name

    def evaluate(self, ledger: Ledger, selected: RowSelection) -> PluginResult | None:
        if not self._node_name:
            return None
        rejected: Bool = selected.rows != ledger.rows.get(self._node_name, NO_ROW)
        return PluginResult(rejected=rejected, unresolvable=rejected)

    def reasons(self, detail: int) -> tuple[str, ...]:
        assert detail
        return ("node(s) didn't match the requested node name",)
