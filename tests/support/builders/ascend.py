"""Builders for Ascend chips, pods and small clusters."""

from collections.abc import Mapping, Sequence

from springtide.base.quantity import parse
from springtide.model.device import Allocation, Device, DeviceUsage, DeviceView, Inventory
from springtide.model.node import Node
from springtide.model.pod import Container, Pod, PodSpec
from springtide.model.rejection import Rejection
from springtide.model.resources import Resources
from springtide.vendors.ascend import Ascend, AscendPodRequest
from springtide.wire.hami import register
from tests.support.harness.device_cluster import VGPU_NODE, DeviceCluster, admitted

SOFT = {"huawei.com/vnpu-mode": "hami-core"}
SOFT_NODE = {"hami-vnpu-core": "true"}
DEVICE_POLICY = "hami.io/gpu-scheduler-policy"
NODE_POLICY = "hami.io/node-scheduler-policy"


def allocated(chip_type: str) -> str:
    return f"hami.io/{chip_type}-devices-allocated"


def chip(
    device_id: str = "NPU-0",
    /,
    *,
    chip_type: str = "Ascend910B3",
    index: int = 0,
    slots: int = 4,
    memory_mib: int = 65536,
    cores: int = 20,
    mode: str = "",
    network: int | None = None,
    is_healthy: bool = True,
) -> Device:
    return Device(
        id=device_id,
        index=index,
        slots=slots,
        memory_mib=memory_mib,
        cores=cores,
        type=chip_type,
        mode=mode,
        network=network,
        is_healthy=is_healthy,
    )


def chips(
    *ids: str, chip_type: str = "Ascend910B3", networks: Sequence[int | None] | None = None
) -> list[Device]:
    network_ids = networks or [None] * len(ids)
    return [
        chip(device_id, chip_type=chip_type, index=index, network=network_ids[index])
        for index, device_id in enumerate(ids)
    ]


def view(*devices: Device, uses: Sequence[DeviceUsage] | None = None) -> DeviceView:
    free = [DeviceUsage()] * len(devices)
    return DeviceView(inventory=Inventory("Ascend", devices), usages=tuple(uses or free))


def resources(chip_type: str, amounts: Mapping[str, str | int]) -> Resources:
    """Return amounts of one kind of chip: `count`, `memory`, `core`; other names as they are."""
    names = {
        "count": f"huawei.com/{chip_type}",
        "memory": f"huawei.com/{chip_type}-memory",
        "core": f"huawei.com/{chip_type}-core",
    }
    quantities = {names.get(name, name): parse(str(amount)) for name, amount in amounts.items()}
    return tuple(sorted(quantities.items(), key=lambda pair: pair[0]))


def container(
    name: str = "main", chip_type: str = "Ascend910B3", /, **limits: str | int
) -> Container:
    amounts = resources(chip_type, limits)
    return Container(name=name, limits=amounts, requests=amounts)


def pod(
    *containers: Container,
    init: Sequence[Container] = (),
    annotations: Mapping[str, str] | None = None,
    name: str = "pod",
) -> Pod:
    return Pod(
        namespace="team-a",
        name=name,
        uid=f"uid-{name}",
        spec=PodSpec(containers=containers, init_containers=tuple(init)),
        annotations=dict(annotations or {}),
    )


def pod_request(pod: Pod, *, family: Ascend | None = None) -> AscendPodRequest:
    """Return the pod's device request after admission."""
    family = family or Ascend()
    result = family.parse_pod_request(admitted(family, pod))
    assert isinstance(result, AscendPodRequest), result
    return result


def limits_after(
    container: Container,
    *,
    annotations: Mapping[str, str] | None = None,
    family: Ascend | None = None,
) -> Resources | str:
    """Return the container's limits after admission, or why the pod is denied."""
    result = (family or Ascend()).admit(pod(container, annotations=annotations))
    return result.text if isinstance(result, Rejection) else result.containers[0].limits


def place(pod: Pod, node: DeviceView, *, family: Ascend | None = None) -> list[list[str]] | str:
    """Return each container's chip IDs, or the rejection text."""
    family = family or Ascend()
    result = family.place(pod_request(pod, family=family), node)
    return result.text if isinstance(result, Rejection) else ids(result)


def ids(allocation: Allocation) -> list[list[str]]:
    return [[grant.device_id for grant in grants] for grants in allocation.containers]


def registered_node(
    *devices: Device, name: str = "n1", annotations: Mapping[str, str] | None = None
) -> Node:
    """Return a node that registers these chips by type."""
    registrations = {
        f"hami.io/node-register-{chip_type}": register.encode(
            [device for device in devices if device.type == chip_type]
        )
        for chip_type in {device.type for device in devices}
    }
    return Node(name=name, annotations=registrations | dict(annotations or {}))


class AscendCluster(DeviceCluster):
    """Nodes and running pods with NPUs."""

    def __init__(self, *nodes: Node, family: Ascend | None = None) -> None:
        super().__init__(family or Ascend(), *nodes)

    def run(self, name: str, node: str, chip_type: str, text: str) -> None:
        """Add a running pod with this allocation."""
        self.hold(pod(name=name, annotations={VGPU_NODE: node, allocated(chip_type): text}))

    def placements(self, pod: Pod) -> dict[str, list[list[str]] | str]:
        """Return each node's chips by container, or its rejection text."""
        return {
            name: ids(result) if isinstance(result, Allocation) else result.text
            for name, result in self.place_on_nodes(pod).items()
        }
