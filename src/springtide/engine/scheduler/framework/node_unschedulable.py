"""NodeUnschedulable: a cordoned node accepts only pods that tolerate its taint."""

from typing import Final

from springtide.base.taints import NO_SCHEDULE, Taint, tolerates
from springtide.engine.scheduler.framework.interface import (
    PluginResult,
    PluginScope,
    PreFilterResult,
    PreFilterSuccess,
    RowSelection,
)
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.model.ledger import Ledger

UNSCHEDULABLE: Final = Taint(key="node.kubernetes.io/unschedulable", effect=NO_SCHEDULE)


class NodeUnschedulable:
    name = "NodeUnschedulable"
    scope = PluginScope.NODE

    def prepare(self, info: PodInfo, ledger: Ledger) -> PreFilterResult:
        tolerations = info.spec.tolerations
        return PreFilterSuccess(
            _CordonCheck(any(tolerates(toleration, UNSCHEDULABLE) for toleration in tolerations))
        )


class _CordonCheck:
    def __init__(self, is_tolerated: bool) -> None:  # noqa: FBT001 - its only argument
        self._is_tolerated = is_tolerated

    def evaluate(self, ledger: Ledger, selected: RowSelection) -> PluginResult | None:
        if self._is_tolerated:
            return None
        rejected = ledger.unschedulable[selected.cells]
        return PluginResult(rejected=rejected, unresolvable=rejected)

    def reasons(self, detail: int) -> tuple[str, ...]:
        assert detail
        return ("node(s) were unschedulable",)
