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
        self._evaluator = DeviceEvaluator(families, DeviceOnlyPolicies({}))
        resolver = InventoryResolver(families, keeps_dynamic=True)
        self._inspector = NodeInspector(resolver, self._evaluator, lambda _text: ())

    def failed(
        self, pod: Pod, nodes: Sequence[Node]
    ) -> tuple[dict[str, tuple[str, ...]], list[str]]:
        """Return rejection reasons by node, and the nodes with malformed registrations.

        The service's reason comes first, followed by those of other families.
        """
        groups = filter_nodes(pod, nodes, self._inspector)
        failed: dict[str, tuple[str, ...]] = {}
        malformed: list[str] = []
        for group in groups:
            for position in group.positions if group.rejection is not None else ():
                node = nodes[position]
                assert group.rejection is not None
                failed[node.name] = (group.rejection.text, *self._other_reasons(pod, node))
                if group.rejection.text.startswith(MALFORMED):
                    malformed.append(node.name)
        return failed, malformed

    def _other_reasons(self, pod: Pod, node: Node) -> list[str]:
        devices = dict(self._inspector.inspect(node).state.devices)
        pod_class = self._evaluator.class_of(pod)
        reasons = []
        for request in pod_class.device_requests[1:]:
            view = devices[request.family]
            result = (
                view
                if isinstance(view, Rejection)
                else self._evaluator.exact.on_view(request, view)
            )
            if isinstance(result, Rejection):
                reasons.append(result.text)
        return reasons
