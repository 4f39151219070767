"""NodeDeclaredFeatures: the node declares the kubelet features that the pod requires."""

from typing import Final

import numpy as np

from springtide.engine.scheduler.framework.interface import (
    SKIPPED,
    PluginResult,
    PluginScope,
    PreFilterResult,
    PreFilterSuccess,
    RowSelection,
)
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.model.ledger import Ledger

UNDECLARED: Final = "node(s) didn't match Pod's required features"


class NodeDeclaredFeatures:
    name = "NodeDeclaredFeatures"
    scope = PluginScope.NODE

    def prepare(self, info: PodInfo, ledger: Ledger) -> PreFilterResult:
        required = frozenset(info.spec.required_features)
        return PreFilterSuccess(_FeaturesCheck(required)) if required else SKIPPED


class _FeaturesCheck:
    def __init__(self, required: frozenset[str]) -> None:
        self._required = required

    def evaluate(self, ledger: Ledger, selected: RowSelection) -> PluginResult | None:
        nodes = ledger.nodes
        lacking = [
            not self._required <= nodes[row].declared_features for row in selected.rows.tolist()
        ]
        rejected = np.array(lacking, np.bool_)
        return PluginResult(rejected=rejected, unresolvable=rejected)

    def reasons(self, detail: int) -> tuple[str, ...]:
        assert detail
        return (UNDECLARED,)
