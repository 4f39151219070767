"""Describes each node's devices for `usage` and the page: their state, and what strands them."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from functools import partial
from itertools import chain
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from springtide.apps.headroom.pools import GROUP, assign_pools
from springtide.apps.usage.node_status import STARTING, node_status
from springtide.apps.usage.report import NodeStatus
from springtide.apps.usage.uncounted import (
    CountingGap,
    gap_problems,
    unknown_resources,
    unlabelled_replicas,
)
from springtide.base.generations import GenerationCache
from springtide.base.resource_names import CPU, MEMORY, PODS
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.model.device_requests import Certainty, pod_requests_devices
from springtide.model.ledger import Holding
from springtide.model.node import Node
from springtide.model.node_labels import ZONE
from springtide.model.problem import InputProblem
from springtide.model.resources import amounts
from springtide.state.cluster_state import ClusterState
from springtide.state.usage.availability import may_be_starting, young_nodes
from springtide.state.usage.devices import NodeInput, node_devices, node_inputs
from springtide.state.usage.dra_devices import dra_devices
from springtide.state.usage.hardware import device_model
from springtide.state.usage.npu_chips import NpuLister
from springtide.state.usage.records import CountedDevice, DeviceState, PodShare
from springtide.wire.documents import DecodedInput

_NODE_RESOURCES: Final = {CPU: "CPU", MEMORY: "memory", PODS: "pod capacity"}

Holdings = Mapping[str, Holding]
"""The holdings of one node, by pod key."""


class DeviceCell(msgspec.Struct, frozen=True, kw_only=True, array_like=True, gc=False):
    """A `CountedDevice` as the array that the page's `data.js` unpacks.

    `stranded` is the reason why its free capacity cannot be used.
    """

    id: str
    type: str
    memory_mib: int = 0
    cores: int = 0
    slots: int = 1
    is_unhealthy: bool = False
    stranded: str = ""
    shares: Sequence[PodShare] = ()
    state: DeviceState = DeviceState.IDLE


class NodeCells(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A node, its place in the cluster and its devices. `problem` explains its `status`.

    A node that `is_starting` offers no devices yet, and is too young for that to be a fault.
    """

    name: str
    group: str
    zone: str
    super_pod: str
    devices: Sequence[DeviceCell]
    status: NodeStatus = NodeStatus.READY
    problem: str = ""
    remedy: str = ""
    is_starting: bool = False


class _Listing(NamedTuple):
    """What is known of a node without the time, which decides whether it is still starting."""

    cells: NodeCells
    counted: Sequence[CountedDevice]
    gap: CountingGap | None
    may_be_starting: bool


class ClusterDevices(msgspec.Struct, frozen=True):
    """Every row of the ledger, also those without devices, and why some devices are missing."""

    nodes: Sequence[NodeCells]
    problems: Sequence[InputProblem]
    counted: Mapping[str, Sequence[CountedDevice]]
    """By node, the devices behind its cells."""


def name_order(name: str) -> tuple[str, int, str]:
    """Sort gpu-2 before gpu-10."""
    return name.rstrip("0123456789"), len(name), name


class DeviceLister:
    """Lists the devices of successive states of a cluster, reading only the nodes that changed."""

    def __init__(self) -> None:
        self._cells = GenerationCache[_Listing]()
        self._npus = NpuLister()

    def devices(self, decoded: DecodedInput, state: ClusterState) -> ClusterDevices:
        """Return the devices of this state."""
        ledger = state.snapshot.ledger
        pools = assign_pools(ledger, decoded.groups, by=GROUP)
        dra = dra_devices(ledger, decoded.device_objects, decoded.pods)
        smallest, cells, listed = (
            _smallest_requests(decoded, state),
            partial(_node_cells, state),
            [],
        )
        self._cells.advance()
        sources = node_inputs(decoded, state, dra, self._npus.by_node(decoded, state))
        for source, pool in zip(sources, pools.of_row, strict=True):
            group = pools.names[pool]
            listed.append(self._cells.get(source.node.name, cells, source, group, smallest))
        gaps = gap_problems((item.cells.name, item.gap) for item in listed if item.gap)
        return ClusterDevices(
            _with_starting(listed, ledger.nodes, decoded),
            (*dra.problems, *gaps),
            {item.cells.name: item.counted for item in listed},
        )


def _with_starting(
    listed: Sequence[_Listing], nodes: Sequence[Node], decoded: DecodedInput
) -> list[NodeCells]:
    """Return the cells, with the nodes marked that have not had their time to offer devices."""
    cells = [item.cells for item in listed]
    rows = [row for row, item in enumerate(listed) if item.may_be_starting]
    young = young_nodes([nodes[row] for row in rows], decoded)
    for row in rows:
        if nodes[row].name in young:
            cells[row] = replace(cells[row], is_starting=True, problem=STARTING, remedy="")
    return cells


def _node_cells(
    state: ClusterState, source: NodeInput, group: str, smallest: Mapping[str, int]
) -> _Listing:
    node, counted = source.node, node_devices(source, state)
    super_pod = source.npu.node.super_pod if source.npu else -1
    holdings = {pod.key: state.snapshot.ledger.holdings[pod.uid] for pod in source.pods}
    gap = None if source.hami_families else _counting_gap(node, counted.devices, holdings)
    status, problem, remedy = node_status(node, counted, source.pods)
    blocker = _node_blocker(node, holdings, smallest) if counted.devices else ""

    def cell(device: CountedDevice) -> DeviceCell:
        is_open = not (counted.is_closed or counted.is_down or device.is_unhealthy)
        return DeviceCell(
            id=device.id,
            type=device_model(node, device.kind.model),
            memory_mib=device.memory_mib,
            cores=device.cores,
            slots=device.slots,
            is_unhealthy=device.is_unhealthy,
            stranded=_stranded(device, blocker) if is_open else "",
            shares=device.shares,
            state=counted.state_of(device),
        )

    cells = NodeCells(
        name=node.name,
        group=group,
        zone=node.labels.get(ZONE, ""),
        super_pod=f"Super pod {super_pod}" if super_pod >= 0 else "",
        devices=list(map(cell, counted.devices)),
        status=status,
        problem=problem,
        remedy=remedy,
    )
    return _Listing(cells, counted.devices, gap, may_be_starting(node, counted))


def _counting_gap(
    node: Node, devices: Sequence[CountedDevice], holdings: Holdings
) -> CountingGap | None:
    holders = {share.pod for device in devices for share in device.shares}
    uncharged = (holding for pod, holding in holdings.items() if pod not in holders)
    unknown = unknown_resources(node, uncharged, has_devices=bool(devices))
    return unknown or unlabelled_replicas(node, len(devices))


def _smallest_requests(decoded: DecodedInput, state: ClusterState) -> dict[str, int]:
    """Return the least of each node resource that any device pod requests."""
    managed = {name for family in state.families.values() for name in family.resource_names()}
    pods = {
        pod.spec: pod for pod in chain(decoded.pods, state.snapshot.pending) if not pod.is_finished
    }
    requests = [
        pod_requests(spec)
        for spec, pod in pods.items()
        if pod_requests_devices(pod, decoded.device_objects) is Certainty.YES
        or not managed.isdisjoint(pod_requests(spec))
    ]
    return {PODS: 1} | {
        name: min((request.get(name, 0) for request in requests), default=0)
        for name in (CPU, MEMORY)
    }


def _node_blocker(node: Node, holdings: Holdings, smallest: Mapping[str, int]) -> str:
    """Return why no device pod can start on the node, or an empty string."""
    free = defaultdict(int, amounts(node.allocatable))
    for holding in holdings.values():
        for name, amount in holding.amounts:
            free[name] -= amount
    for name, label in _NODE_RESOURCES.items():
        if max(free[name], 0) < smallest[name]:
            return f"The node has too little {label} left for any of the cluster's device pods."
    return ""


def _stranded(device: CountedDevice, node_blocker: str) -> str:
    shares = device.shares
    if 0 < device.memory_mib <= sum(share.memory_mib for share in shares):
        return ""
    if 0 < device.cores <= sum(share.cores for share in shares):
        exhausted = "cores"
    elif 0 < device.slots <= sum(share.slots for share in shares):
        exhausted = "slots"
    else:
        return node_blocker
    is_memory_tracked = device.memory_mib and device.id
    return f"Memory is free, but all {exhausted} are allocated." if is_memory_tracked else ""
