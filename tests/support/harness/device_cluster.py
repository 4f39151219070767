"""Small clusters that use one device family's decoding, placement and accounting."""

import numpy as np
from msgspec import structs

from springtide.engine.devices.family import DeviceFamily, PodDeviceRequest
from springtide.model.device import Allocation
from springtide.model.ledger import Holding, Ledger
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

VGPU_NODE = "hami.io/vgpu-node"


def admitted(family: DeviceFamily, pod: Pod) -> Pod:
    """Return the pod as admission stores it."""
    spec = family.admit(pod)
    assert not isinstance(spec, Rejection), spec.text
    return structs.replace(pod, spec=spec)


class DeviceCluster:
    """Nodes and running pods. Every query checks vectorized against exact placement."""

    def __init__(self, family: DeviceFamily, *nodes: Node) -> None:
        self.family = family
        self.ledger = Ledger()
        for node in nodes:
            inventory = family.inventory(node)
            assert not isinstance(inventory, Rejection), inventory
            self.ledger.add_node(node, {} if inventory is None else {family.name: inventory})

    def hold(self, running: Pod) -> None:
        """Charge the allocation in a pod's annotations."""
        allocation = self.family.decode(running)
        assert isinstance(allocation, Allocation), allocation
        row = self.ledger.rows[running.annotations[VGPU_NODE]]
        inventory = self.ledger.devices[self.family.name].inventory_at(row)
        assert inventory is not None
        shares = self.family.shares(allocation, inventory)
        self.ledger.hold(Holding(uid=running.uid, row=row, shares=((self.family.name, shares),)))

    def parse_pod_request(self, pod: Pod) -> PodDeviceRequest:
        """Return the pod's device request after admission."""
        result = self.family.parse_pod_request(admitted(self.family, pod))
        assert result is not None
        assert not isinstance(result, Rejection), result.text
        return result

    def place_on_nodes(self, pod: Pod) -> dict[str, Allocation | Rejection]:
        """Return each node's allocation or rejection."""
        request = self.parse_pod_request(pod)
        results: dict[str, Allocation | Rejection] = {}
        for name, row in self.ledger.rows.items():
            node = self.ledger.view(row, self.family.name)
            assert node is not None, f"{name} registered nothing"
            results[name] = self.family.place(request, node)
            self._assert_vectorized_agrees(request, row, results[name])
        return results

    def schedule(self, pod: Pod) -> tuple[str, Allocation]:
        """Place the pod on the best node and charge it there."""
        fits = {
            name: result
            for name, result in self.place_on_nodes(pod).items()
            if isinstance(result, Allocation)
        }
        rows = np.array([self.ledger.rows[name] for name in fits])
        columns = self.ledger.devices[self.family.name]
        scores = self.family.scores(
            self.parse_pod_request(pod), columns, rows, loads=columns.load.take(rows)
        )
        node = list(fits)[int(scores.argmax())]
        annotations = self.family.encode(fits[node]) | {VGPU_NODE: node}
        placed = admitted(self.family, pod)
        self._hold_and_release(
            structs.replace(placed, annotations=dict(placed.annotations) | annotations)
        )
        assert not self.ledger.overcommitted()
        return node, fits[node]

    def _hold_and_release(self, placed: Pod) -> None:
        """Charge a pod and check that releasing it would restore the node."""
        row = self.ledger.rows[placed.annotations[VGPU_NODE]]
        before = self.ledger.view(row, self.family.name)
        self.hold(placed)
        self.ledger.check()
        self.ledger.release(placed.uid)
        assert self.ledger.view(row, self.family.name) == before
        self.hold(placed)

    def usage(self, node: str) -> dict[str, tuple[int, int, int]]:
        """Return slots, MiB and cores in use by device id."""
        view = self.ledger.view(self.ledger.rows[node], self.family.name)
        assert view is not None
        return {
            device.id: (use.slots, use.memory_mib, use.cores)
            for device, use in zip(view.inventory.devices, view.usages, strict=True)
        }

    def _assert_vectorized_agrees(
        self, request: PodDeviceRequest, row: int, result: Allocation | Rejection
    ) -> None:
        columns = self.ledger.devices[self.family.name]
        verdicts = self.family.evaluate(request, columns, np.array([row]))
        if isinstance(result, Allocation):
            assert verdicts.fits[0]
        elif verdicts.is_exact[0]:
            assert not verdicts.fits[0]
            assert self.family.rejection(request, verdicts.codes[0]) == result
