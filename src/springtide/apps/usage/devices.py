"""Lists every device with its pods, whether HAMi, MindCluster, DRA or a device plugin manages it."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import StrEnum
from itertools import chain
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.headroom.display_names import model, short_name
from springtide.apps.headroom.dra_devices import DraDevices, dra_devices
from springtide.apps.headroom.pools import GROUP, assign_pools
from springtide.apps.usage.node_status import node_status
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
from springtide.model.accelerators import (
    NEURON_CORES,
    PlainAccelerator,
    device_capacity,
    plain_accelerators,
)
from springtide.model.device import Inventory
from springtide.model.gang_job import GangInput
from springtide.model.ledger import Holding, Ledger
from springtide.model.node import Node
from springtide.model.node_labels import ZONE
from springtide.model.npu import ChipGrant, NpuNode, chip_ids
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.resources import amounts
from springtide.policies.gang.vnpu import MODELS
from springtide.state.cluster_state import ClusterState
from springtide.state.gang_policies.gang_input import GangInputBuilder
from springtide.state.gang_policies.gang_jobs import accelerator_request
from springtide.state.node_groups import registered_on
from springtide.wire.ascend.nodes import chip_resource
from springtide.wire.documents import DecodedInput

PLAIN_DEVICES_MAX: Final = 256
"""A node that advertises more units of one resource counts as a single shared device."""
CLAIM: Final = "claim "
"""The prefix of a holder that is a ResourceClaim without a pod."""
_VNPU_CORES: Final = {
    template.name: template.cores for chip in MODELS.values() for template in chip.templates
}
_NODE_RESOURCES: Final = {CPU: "CPU", MEMORY: "memory", PODS: "pod capacity"}

Holdings = Mapping[str, Holding]
"""The holdings of one node, by pod key."""


class DeviceState(StrEnum):
    ALLOCATED = "Allocated"
    IDLE = "Idle"
    UNAVAILABLE = "Unavailable"


class PodShare(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """What one pod holds of a device. Only DRA states the `fraction`."""

    pod: str
    memory_mib: int = 0
    cores: int = 0
    slots: int = 1
    fraction: float = 0.0


class DeviceCell(msgspec.Struct, frozen=True, kw_only=True, array_like=True, gc=False):
    """One device, encoded as an array that the page's `data.js` unpacks. A capacity of 0 is unknown.

    Without an `id`, Kubernetes does not report which of the node's devices a pod holds. `stranded`
    is the reason why its free capacity cannot be used.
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
    """A node, its place in the cluster and its devices. `problem` explains its `status`."""

    name: str
    group: str
    zone: str
    super_pod: str
    devices: Sequence[DeviceCell]
    status: NodeStatus = NodeStatus.READY
    problem: str = ""
    remedy: str = ""


_Listing = tuple[NodeCells, CountingGap | None]


class ClusterDevices(msgspec.Struct, frozen=True):
    """Every row of the ledger, also those without devices, and why some devices are missing."""

    nodes: Sequence[NodeCells]
    problems: Sequence[InputProblem]


def name_order(name: str) -> tuple[str, int, str]:
    """Sort gpu-2 before gpu-10."""
    return name.rstrip("0123456789"), len(name), name


class _NodeInput(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """All on which a node's cells depend. `errors` are why HAMi places no pod on it."""

    node: Node
    group: str
    pods: Sequence[Pod]
    inventories: Mapping[str, Inventory]
    hami_families: Sequence[str]
    errors: Sequence[str]
    npu: NpuNode | None
    claimable: Sequence[DeviceCell]
    smallest: Mapping[str, int]


class DeviceLister:
    """Lists the devices of successive states of a cluster, reading only the nodes that changed."""

    def __init__(self) -> None:
        self._cells = GenerationCache[_Listing]()
        self._npus = GangInputBuilder()

    def devices(self, decoded: DecodedInput, state: ClusterState) -> ClusterDevices:
        """Return the devices of this state."""
        ledger, residents = state.snapshot.ledger, state.snapshot.evictable.residents
        pools = assign_pools(ledger, decoded.groups, by=GROUP)
        dra = dra_devices(ledger, decoded.device_objects, decoded.pods)
        claimable, smallest = _dra_cells(dra, decoded.pods), _smallest_requests(decoded, state)
        npus = self._npu_input(decoded, state)

        def cells(source: _NodeInput) -> _Listing:
            return _node_cells(source, state, npus.grants)

        self._cells.advance()
        sources = (
            _NodeInput(
                node=node,
                group=pools.names[pool],
                pods=residents.on(row),
                inventories=ledger.inventories_at(row),
                hami_families=[
                    key for key, names in ledger.hami_nodes.items() if node.name in names
                ],
                errors=_errors(ledger, row),
                npu=npus.npu_nodes.get(node.name),
                claimable=claimable.get(row, ()),
                smallest=smallest,
            )
            for row, (node, pool) in enumerate(zip(ledger.nodes, pools.of_row, strict=True))
        )
        listed = [self._cells.get(source.node.name, cells, source) for source in sources]
        gaps = gap_problems((node.name, gap) for node, gap in listed if gap)
        return ClusterDevices([node for node, _ in listed], (*dra.problems, *gaps))

    def _npu_input(self, decoded: DecodedInput, state: ClusterState) -> GangInput:
        ledger, residents = state.snapshot.ledger, state.snapshot.evictable.residents
        has_npus = any(name.startswith("huawei.com/") for name in ledger.resources.names.values)
        nodes = tuple(filter(chip_resource, ledger.nodes)) if has_npus else ()
        pods = tuple(pod for node in nodes for pod in residents.on(ledger.rows[node.name]))
        return self._npus.build(replace(decoded, nodes=nodes, pods=pods), state)


def _errors(ledger: Ledger, row: int) -> list[str]:
    return [text for item in ledger.devices.values() for text in item.closed.get(row, {}).values()]


def _node_cells(
    source: _NodeInput, state: ClusterState, grants: Mapping[str, ChipGrant]
) -> _Listing:
    node, npu, errors = source.node, source.npu, list(source.errors)
    holdings = {pod.key: state.snapshot.ledger.holdings[pod.uid] for pod in source.pods}
    devices = [*_hami_devices(source, state, holdings), *source.claimable]
    if npu and npu.chips and not devices:
        devices += _npu_chips(npu, holdings, grants)
        errors += filter(None, (npu.error,))
    else:
        devices += _plain_devices(node, source.hami_families, holdings)
    gap = None if source.hami_families else _counting_gap(node, devices, holdings)
    status, problem, remedy = node_status(
        node,
        unhealthy=sum(device.is_unhealthy for device in devices),
        errors=errors,
        has_devices=bool(devices or gap),
    )
    is_closed = bool(errors) or status is NodeStatus.CORDONED
    blocker = _node_blocker(node, holdings, source.smallest)

    def classified(device: DeviceCell) -> DeviceCell:
        if (
            device.is_unhealthy
            or status is NodeStatus.NOT_READY
            or (is_closed and not device.shares)
        ):
            return replace(device, state=DeviceState.UNAVAILABLE)
        return replace(
            device,
            state=DeviceState.ALLOCATED if device.shares else DeviceState.IDLE,
            stranded="" if is_closed else _stranded(device, blocker),
        )

    cells = NodeCells(
        name=node.name,
        group=source.group,
        zone=node.labels.get(ZONE, ""),
        super_pod=f"Super pod {npu.super_pod}" if npu and npu.super_pod >= 0 else "",
        devices=list(map(classified, devices)),
        status=status,
        problem=problem,
        remedy=remedy,
    )
    return cells, gap


def _counting_gap(
    node: Node, devices: Sequence[DeviceCell], holdings: Holdings
) -> CountingGap | None:
    holders = {share.pod for device in devices for share in device.shares}
    uncharged = (holding for pod, holding in holdings.items() if pod not in holders)
    unknown = unknown_resources(node, uncharged, has_devices=bool(devices))
    return unknown or unlabelled_replicas(node)


def _hami_devices(
    source: _NodeInput, state: ClusterState, holdings: Holdings
) -> Iterator[DeviceCell]:
    shares = defaultdict(list)
    for pod, holding in holdings.items():
        for family, family_shares in holding.shares:
            for device_share in family_shares:
                share = PodShare(
                    pod, device_share.memory_mib, device_share.cores, device_share.slots
                )
                shares[family, device_share.position].append(share)
    inventories = source.inventories
    if not inventories and source.hami_families:
        # The ledger omits the devices of a plugin that has stopped.
        registered = registered_on(source.node, state.families).items()
        inventories = {name: item for name, item in registered if isinstance(item, Inventory)}
    for family, inventory in inventories.items():
        for position, device in enumerate(inventory.devices):
            yield DeviceCell(
                id=device.id,
                type=model(family, device.type),
                memory_mib=device.memory_mib,
                cores=device.cores,
                slots=device.slots,
                is_unhealthy=device.is_cordoned or not (device.is_healthy and source.inventories),
                shares=shares[family, position],
            )


def _npu_chips(
    npu: NpuNode, holdings: Holdings, grants: Mapping[str, ChipGrant]
) -> Iterator[DeviceCell]:
    cores = npu.cores_per_chip or 100
    pod_grants = {
        pod: grants[holding.uid] for pod, holding in holdings.items() if holding.uid in grants
    }
    for chip in chip_ids(npu.chips):
        yield DeviceCell(
            id=str(chip),
            type=npu.model or short_name(npu.resource),
            memory_mib=npu.shared_memory_mib,
            cores=cores,
            slots=0,
            is_unhealthy=npu.is_unhealthy or bool(npu.unhealthy >> chip & 1),
            shares=[
                PodShare(pod, grant.quota.memory_mib, grant.quota.cores_pct)
                if grant.quota
                else PodShare(pod, npu.shared_memory_mib, _VNPU_CORES.get(grant.template, cores))
                for pod, grant in pod_grants.items()
                if chip in grant.chips
            ],
        )


def _plain_devices(
    node: Node, hami_families: Sequence[str], holdings: Holdings
) -> Iterator[DeviceCell]:
    """Spread the pods evenly, as `headroom` does. `allocatable` lacks the unhealthy devices."""
    capacity = device_capacity(node)
    for kind, units in plain_accelerators(capacity, node.labels, hami_families=hami_families):
        slots = kind.replicas if kind.devices(units) <= PLAIN_DEVICES_MAX else units
        count, healthy = (
            -(-units // slots),
            -(-amounts(node.allocatable).get(kind.resource, 0) // slots),
        )
        spans, end = [], 0
        for pod, holding in holdings.items():
            if requested := _plain_units(node, kind, holding):
                spans.append((pod, end, end + requested))
                end += requested
        # Unit n is on device n modulo `used`.
        used = healthy if 0 < end <= healthy * slots else count
        for index in range(count):
            held = (
                (pod, len(range(start + (index - start) % used, stop, used)))
                for pod, start, stop in (spans if index < used else ())
            )
            yield DeviceCell(
                id="",
                type=kind.type,
                memory_mib=kind.memory_mib,
                slots=slots,
                is_unhealthy=index >= healthy,
                shares=[
                    PodShare(pod, kind.memory_mib * n // slots, slots=n) for pod, n in held if n
                ],
            )


def _plain_units(node: Node, kind: PlainAccelerator, holding: Holding) -> int:
    requests = dict(holding.amounts)
    units, cores = requests.get(kind.resource, 0), requests.get(NEURON_CORES, 0)
    if not cores or kind.family != "Neuron" or kind.resource == NEURON_CORES:
        return units
    # A chip is in use once a pod has any of its cores.
    offered = amounts(node.allocatable)
    return units - (-cores * offered.get(kind.resource, 0) // max(offered.get(NEURON_CORES, 0), 1))


def _dra_cells(dra: DraDevices, pods: Iterable[Pod]) -> dict[int, list[DeviceCell]]:
    """Return the cards by row. The pods of one claim hold equal parts of it."""
    keys = {pod.uid: pod.key for pod in pods} if dra.by_type else {}
    cells = defaultdict(list)
    for row, card in chain.from_iterable(dra.by_type.values()):
        shares: list[PodShare] = []
        for share in card.shares:
            holders = [keys[uid] for uid in share.pod_uids if uid in keys] or [CLAIM + share.claim]
            n = len(holders)
            shares += (
                PodShare(
                    pod, share.memory_mib // n, share.cores // n, int(not index), share.fraction / n
                )
                for index, pod in enumerate(holders)
            )
        cells[row].append(
            DeviceCell(
                id=card.name,
                type=card.type,
                memory_mib=card.memory_mib,
                cores=card.cores,
                slots=card.slots,
                is_unhealthy=card.is_tainted,
                shares=shares,
            )
        )
    return cells


def _smallest_requests(decoded: DecodedInput, state: ClusterState) -> dict[str, int]:
    """Return the least of each node resource that any device pod requests."""
    managed = {name for family in state.families.values() for name in family.resource_names()}
    specs = {pod.spec for pod in chain(decoded.pods, state.snapshot.pending) if not pod.is_finished}
    requests = [
        pod_requests(spec)
        for spec in specs
        if spec.device_claims
        or accelerator_request(spec)[1]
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


def _stranded(device: DeviceCell, node_blocker: str) -> str:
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
