"""A small cluster for testing explanations, with an uncached fit check."""

from collections.abc import Sequence

from springtide.engine.explain import ExplainInput, PodExplanation, explain
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.result import Placement
from springtide.engine.placement.tables import ClassTables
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
        asked: Sequence[Pod] = (),
    ) -> None:
        found = DecodedInput(nodes=tuple(nodes), pods=(*placed, *asked), groups=tuple(groups))
        with open_cluster_state(
            found, policies=PlacementPolicies(), calls=None, clock=FixedClock()
        ) as stage:
            self.stage: ClusterState = stage
        self.scene = ExplainInput(
            tables=stage.tables,
            classifier=stage.classifier,
            overlay=Overlay(stage.picture.ledger),
            evictable=stage.picture.evictable,
            groups=stage.picture.groups,
            clock=FixedClock(),
        )

    def explain(self, who: Pod) -> PodExplanation:
        return explain(who, self.scene)

    def fits(self, who: Pod) -> bool:
        """Return whether any node fits the pod, using fresh tables."""
        stage = self.stage
        tables = ClassTables(stage.picture.ledger, stage.judges.framework, stage.families)
        pod_class = PodClassifier(stage.families, keys=stage.picture.read_keys).classify(who)
        rows = range(stage.picture.ledger.count)
        return any(isinstance(tables.place(pod_class, row), Placement) for row in rows)


def running(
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
    notes = {
        "hami.io/vgpu-node": on,
        "hami.io/vgpu-devices-allocated": f"{card},NVIDIA,{gpumem},{gpucores}:;",
        "hami.io/bind-phase": "success",
    }
    return pod(name, gpu=1, gpumem=gpumem, on=on, priority=priority, cpu=cpu, annotations=notes)
