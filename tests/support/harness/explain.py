"""A small cluster for testing explanations, with an uncached fit check."""

from collections.abc import Sequence

from springtide.engine.explain.explanation import ExplainInput, PodExplanation, explain
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.result import Placement
from springtide.engine.placement.tables import ClassTables
from springtide.model.disruption import DisruptionBudget
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.state.cluster_state import ClusterState, open_cluster_state
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput
from tests.support.builders.records import pod
from tests.support.fakes.clock import FixedClock


class ExplainCluster:
    def __init__(
        self,
        nodes: Sequence[Node],
        placed: Sequence[Pod] = (),
        *,
        groups: Sequence[NodeGroup] = (),
        pending: Sequence[Pod] = (),
        budgets: Sequence[DisruptionBudget] = (),
    ) -> None:
        decoded = DecodedInput(
            nodes=tuple(nodes),
            pods=(*placed, *pending),
            groups=tuple(groups),
            budgets=tuple(budgets),
        )
        with open_cluster_state(
            decoded, policies=PlacementPolicies(), calls=None, clock=FixedClock()
        ) as state:
            self.state: ClusterState = state
        self.explain_input = ExplainInput(
            tables=state.tables,
            classifier=state.classifier,
            overlay=Overlay(state.snapshot.ledger),
            evictable=state.snapshot.evictable,
            groups=state.snapshot.groups,
        )

    def explain(self, pod: Pod) -> PodExplanation:
        return explain(pod, self.explain_input)

    def fits(self, pod: Pod) -> bool:
        """Return whether any node fits the pod, using fresh tables."""
        state = self.state
        tables = ClassTables(state.snapshot.ledger, state.frameworks.framework, state.families)
        pod_class = PodClassifier(state.families, keys=state.snapshot.label_keys).classify(pod)
        rows = range(state.snapshot.ledger.count)
        return any(isinstance(tables.place(pod_class, row), Placement) for row in rows)


def running_pod(
    name: str,
    on: str,
    *,
    card: str = "",
    gpumem: int = 0,
    gpucores: int = 0,
    priority: int = 0,
    cpu: str | int = 0,
) -> Pod:
    """Return a pod that runs on a node and holds a part of one of its cards."""
    if not card:
        return pod(name, on=on, priority=priority, cpu=cpu)
    annotations = {
        "hami.io/vgpu-node": on,
        "hami.io/vgpu-devices-allocated": f"{card},NVIDIA,{gpumem},{gpucores}:;",
        "hami.io/bind-phase": "success",
    }
    return pod(
        name, gpu=1, gpumem=gpumem, on=on, priority=priority, cpu=cpu, annotations=annotations
    )
