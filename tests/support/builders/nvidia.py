"""Builders for NVIDIA cards, pods and small clusters."""

from collections.abc import Iterable, Mapping, Sequence

import msgspec
from msgspec import structs

from springtide.base.quantity import parse
from springtide.model.device import (
    Allocation,
    Device,
    DeviceUsage,
    DeviceView,
    Inventory,
    MigPlacement,
    MigProfile,
)
from springtide.model.node import Node
from springtide.model.pod import Container, Pod, PodSpec
from springtide.model.rejection import Rejection
from springtide.model.resources import Resources
from springtide.vendors.nvidia import Nvidia, NvidiaPodRequest
from springtide.wire.hami import register
from tests.support.harness.device_cluster import VGPU_NODE, DeviceCluster, admitted

REGISTER = "hami.io/node-nvidia-register"
PAIR_SCORES = "hami.io/node-nvidia-score"
ALLOCATED = "hami.io/vgpu-devices-allocated"
TO_ALLOCATE = "hami.io/vgpu-devices-to-allocate"
MIG_ALLOCATIONS = "hami.io/vgpu-mig-allocations"
DEVICE_POLICY = "hami.io/gpu-scheduler-policy"
NODE_POLICY = "hami.io/node-scheduler-policy"

_NAMES = {
    "gpu": "nvidia.com/gpu",
    "mem": "nvidia.com/gpumem",
    "pct": "nvidia.com/gpumem-percentage",
    "cores": "nvidia.com/gpucores",
    "priority": "nvidia.com/priority",
}


def profile(
    name: str, memory_mib: int, cores: int, slices: int, *, starts: Iterable[int], size: int
) -> MigProfile:
    return MigProfile(
        name=name,
        memory_mib=memory_mib,
        cores=cores,
        slices=slices,
        placements=tuple(MigPlacement(start=start, size=size) for start in starts),
    )


A100_PROFILES = (
    profile("1g.5gb", 5120, 14, 1, starts=range(7), size=1),
    profile("2g.10gb", 10240, 28, 2, starts=(0, 2, 4), size=2),
    profile("3g.20gb", 20480, 42, 3, starts=(0, 4), size=4),
    profile("7g.40gb", 40960, 100, 7, starts=(0,), size=8),
)


def card(
    device_id: str = "GPU-a",
    *,
    index: int = 0,
    slots: int = 10,
    memory_mib: int = 24576,
    cores: int = 100,
    model: str = "NVIDIA-A10",
    numa: int = 0,
    mode: str = "hami-core",
    is_healthy: bool = True,
    links: Mapping[str, int] | None = None,
) -> Device:
    return Device(
        id=device_id,
        index=index,
        slots=slots,
        memory_mib=memory_mib,
        cores=cores,
        type=model,
        numa=numa,
        mode=mode,
        is_healthy=is_healthy,
        links=tuple(sorted((links or {}).items())),
    )


def mig_card(device_id: str = "GPU-m", *, index: int = 0) -> Device:
    whole = card(
        device_id, index=index, slots=7, memory_mib=40960, mode="mig", model="NVIDIA A100-PCIE-40GB"
    )
    return structs.replace(whole, mig_profiles=A100_PROFILES)


def cards(*ids: str, memory_mib: int = 24576, numa: Sequence[int] | None = None) -> list[Device]:
    nodes = numa or [0] * len(ids)
    return [
        card(device_id, index=index, memory_mib=memory_mib, numa=nodes[index])
        for index, device_id in enumerate(ids)
    ]


def inventory(*devices: Device) -> Inventory:
    return Inventory("NVIDIA", devices)


def view(*states: Device | tuple[Device, DeviceUsage]) -> DeviceView:
    pairs = [state if isinstance(state, tuple) else (state, DeviceUsage()) for state in states]
    return DeviceView(
        inventory=inventory(*(device for device, _ in pairs)), usages=tuple(use for _, use in pairs)
    )


def used(slots: int = 1, memory_mib: int = 0, cores: int = 0) -> DeviceUsage:
    return DeviceUsage(slots=slots, memory_mib=memory_mib, cores=cores)


def resources(amounts: Mapping[str, str | int]) -> Resources:
    quantities = {_NAMES.get(name, name): parse(str(amount)) for name, amount in amounts.items()}
    return tuple(sorted(quantities.items(), key=lambda pair: pair[0]))


def container(name: str = "main", /, **limits: str | int) -> Container:
    return Container(name=name, limits=resources(limits), requests=resources(limits))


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


def pod_request(pod: Pod, *, family: Nvidia | None = None) -> NvidiaPodRequest:
    """Return the pod's device request after admission."""
    family = family or Nvidia()
    result = family.parse_pod_request(admitted(family, pod))
    assert isinstance(result, NvidiaPodRequest), result
    return result


def place(pod: Pod, node: DeviceView, *, family: Nvidia | None = None) -> list[list[str]] | str:
    """Return each container's card IDs, or the rejection text."""
    family = family or Nvidia()
    result = family.place(pod_request(pod, family=family), node)
    if isinstance(result, Rejection):
        return result.text
    return ids(result)


def ids(allocation: Allocation) -> list[list[str]]:
    return [[grant.device_id for grant in grants] for grants in allocation.containers]


def registered_node(devices: Sequence[Device], *, name: str = "n1", **annotations: str) -> Node:
    """Return a node that registers these cards, their links included."""
    merged = {REGISTER: register.encode(devices)} | annotations
    links = [{"uuid": device.id, "score": dict(device.links)} for device in devices if device.links]
    if links:
        merged[PAIR_SCORES] = msgspec.json.encode(links).decode()
    return Node(name=name, annotations=merged)


class NvidiaCluster(DeviceCluster):
    """Nodes and running pods with NVIDIA cards."""

    def __init__(self, *nodes: Node, family: Nvidia | None = None) -> None:
        super().__init__(family or Nvidia(), *nodes)

    def run(self, name: str, node: str, allocated: str, **annotations: str) -> None:
        """Add a running pod with this allocation."""
        self.hold(pod(name=name, annotations={VGPU_NODE: node, ALLOCATED: allocated} | annotations))

    def texts(self, pod: Pod) -> dict[str, str]:
        """Return each node's allocation or rejection text."""
        return {
            name: self.family.encode(result)[ALLOCATED]
            if isinstance(result, Allocation)
            else result.text
            for name, result in self.place_on_nodes(pod).items()
        }


SMALL, MEDIUM = {"memory": 5120, "core": 14}, {"memory": 10240, "core": 28}
ALLOWED = [
    [SMALL | {"count": 7}],
    [SMALL | {"count": 3}, MEDIUM | {"count": 2}],
    [{"memory": 40960, "count": 1}],
]
MIG_CONFIG = {
    "nvidia": {
        "knownMigGeometries": [
            {"models": ["A30"], "allowedGeometries": [[MEDIUM | {"count": 2}]]},
            {"models": ["A100-PCIE-40GB"], "allowedGeometries": ALLOWED},
        ]
    }
}
