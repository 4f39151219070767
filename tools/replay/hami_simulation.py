"""Replays recorded simulations through the simulation service.

Registrations are used unchanged, as in HAMi; by default the service would reset node-specific
state. A node with several families may report the reason of any.
"""

from collections.abc import Mapping, Sequence

from springtide.engine.devices.family import DeviceFamily
from springtide.engine.simulation.evaluator import DeviceEvaluator, DeviceOnlyPolicies
from springtide.engine.simulation.inventory import InventoryResolver
from springtide.engine.simulation.stateless import NodeInspector, filter_nodes
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

MALFORMED = "device registration malformed"


class SimulationChecker:
    """The service on the families of one scenario."""

    def __init__(self, families: Mapping[str, DeviceFamily]) -> None:
        self._judge = DeviceEvaluator(families, DeviceOnlyPolicies({}))
        supplier = InventoryResolver(families, keeps_dynamic=True)
        self._sight = NodeInspector(supplier, self._judge, lambda _text: ())

    def failed(
        self, pod: Pod, nodes: Sequence[Node]
    ) -> tuple[dict[str, tuple[str, ...]], list[str]]:
        """Return rejection reasons by node, and the nodes with malformed registrations.

        The service's reason comes first, followed by those of other families.
        """
        groups = filter_nodes(pod, nodes, self._sight)
        failed: dict[str, tuple[str, ...]] = {}
        malformed: list[str] = []
        for group in groups:
            for position in group.positions if group.refusal is not None else ():
                node = nodes[position]
                assert group.refusal is not None
                failed[node.name] = (group.refusal.text, *self._others(pod, node))
                if group.refusal.text.startswith(MALFORMED):
                    malformed.append(node.name)
        return failed, malformed

    def _others(self, pod: Pod, node: Node) -> list[str]:
        devices = dict(self._sight.seen(node).place.devices)
        pod_class = self._judge.class_of(pod)
        found = []
        for ask in pod_class.asks[1:]:
            view = devices[ask.family]
            answer = view if isinstance(view, Rejection) else self._judge.exact.on(ask, view)
            if isinstance(answer, Rejection):
                found.append(answer.text)
        return found
