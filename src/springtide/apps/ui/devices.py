"""Lists every device with its pods, whether HAMi, MindCluster, DRA or a device plugin manages it."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from itertools import chain
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.headroom.display_names import model, short_name
from springtide.apps.headroom.pools import GROUP, assign_pools
from springtide.base.resource_names import CPU, MEMORY, PODS
from springtide.engine.scheduler.dra.node_copy import slices_by_node
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.model.accelerators import is_accelerator_driver, plain_accelerators
from springtide.model.gang_job import GangInput
from springtide.model.ledger import Holding, Ledger
from springtide.model.node import Node
from springtide.model.node_labels import ZONE
from springtide.model.npu import ChipGrant, NpuNode, chip_ids
from springtide.model.resources import amounts
from springtide.policies.gang.vnpu import MODELS
from springtide.state.cluster_state import ClusterState
from springtide.state.gang_jobs import accelerator_request
from springtide.wire.documents import DecodedInput

PLAIN_DEVICES_MAX: Final = 256
"""A node that advertises more units of one resource is drawn as a single shared device."""
_VNPU_CORES: Final = {
    template.name: template.cores for chip in MODELS.values() for template in chip.templates
}
_NODE_RESOURCES: Final = {CPU: "CPU", MEMORY: "memory", PODS: "pod capacity"}

Holdings = Mapping[str, Holding]
"""The holdings of one node, by pod key."""


class PodShare(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """What one pod holds of a device."""

    pod: str
    memory_mib: int = 0
    cores: int = 0
    slots: int = 1


class DeviceCell(msgspec.Struct, frozen=True, kw_only=True, array_like=True, gc=False):
    """One device, encoded as an array that `static/data.js` unpacks. A capacity of 0 is unknown.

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


class NodeCells(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A node, its place in the cluster and its devices."""

    name: str
    group: str
    zone: str
    super_pod: str
    devices: Sequence[DeviceCell]


def list_nodes(decoded: DecodedInput, state: ClusterState, gangs: GangInput) -> Iterator[NodeCells]:
    """Yield every node, also those without devices."""
    ledger, residents = state.snapshot.ledger, state.snapshot.evictable.residents
    pools = assign_pools(ledger, decoded.groups, by=GROUP)
    claimable, smallest = _dra_devices(decoded), _smallest_requests(decoded, state)
    for row, node in enumerate(ledger.nodes):
        holdings = {pod.key: ledger.holdings[pod.uid] for pod in residents.on(row)}
        npu = gangs.npu_nodes.get(node.name)
        devices = [*_hami_devices(ledger, row, holdings), *claimable.get(node.name, ())]
        if npu and npu.chips and not devices:
            devices += _npu_chips(npu, holdings, gangs.grants)
            blocker = f"The node takes no NPU pods: {npu.error}." if npu.error else ""
        else:
            devices += _plain_devices(ledger, node, holdings)
            blocker = ""
        blocker = blocker or _node_blocker(node, holdings, smallest)
        yield NodeCells(
            name=node.name,
            group=pools.names[pools.of_row[row]],
            zone=node.labels.get(ZONE, ""),
            super_pod=f"Super pod {npu.super_pod}" if npu and npu.super_pod >= 0 else "",
            devices=[replace(device, stranded=_stranded(device, blocker)) for device in devices],
        )


def _hami_devices(ledger: Ledger, row: int, holdings: Holdings) -> Iterator[DeviceCell]:
    shares = defaultdict(list)
    for pod, holding in holdings.items():
        for family, family_shares in holding.shares:
            for device_share in family_shares:
                share = PodShare(
                    pod, device_share.memory_mib, device_share.cores, device_share.slots
                )
                shares[family, device_share.position].append(share)
    for family, inventory in ledger.inventories_at(row).items():
        for position, device in enumerate(inventory.devices):
            yield DeviceCell(
                id=device.id,
                type=model(family, device.type),
                memory_mib=device.memory_mib,
                cores=device.cores,
                slots=device.slots,
                is_unhealthy=device.is_cordoned or not device.is_healthy,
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


def _plain_devices(ledger: Ledger, node: Node, holdings: Holdings) -> Iterator[DeviceCell]:
    """Fill the devices in order. The kubelet leaves unhealthy ones out of `allocatable`."""
    hami = [family for family, names in ledger.hami_nodes.items() if node.name in names]
    capacity = tuple(dict((*node.allocatable, *node.capacity)).items())
    for kind, units in plain_accelerators(capacity, node.labels, hami_families=hami):
        slots = kind.replicas if kind.devices(units) <= PLAIN_DEVICES_MAX else units
        healthy = amounts(node.allocatable).get(kind.resource, 0)
        spans, end = [], 0
        for pod, holding in holdings.items():
            if count := dict(holding.amounts).get(kind.resource, 0):
                spans.append((pod, end, end + count))
                end += count
        for first in range(0, units, slots):
            yield DeviceCell(
                id="",
                type=kind.type,
                memory_mib=kind.memory_mib,
                slots=slots,
                is_unhealthy=first >= healthy,
                shares=[
                    PodShare(pod, kind.memory_mib * overlap // slots, slots=overlap)
                    for pod, start, stop in spans
                    if (overlap := min(stop, first + slots) - max(start, first)) > 0
                ],
            )


def _dra_devices(decoded: DecodedInput) -> dict[str, list[DeviceCell]]:
    """Return the node-local accelerators by node name. A claimed device counts as full."""
    objects, keys = decoded.device_objects, {pod.uid: pod.key for pod in decoded.pods}
    shares = defaultdict[tuple[str, str, str], list[PodShare]](list)
    for claim in objects.claims.values():
        pods = [keys[uid] for uid in claim.reserved_for if uid in keys] or [f"claim {claim.key}"]
        for result in claim.allocation.devices if claim.allocation else ():
            if not result.admin_access:
                shares[result.driver, result.pool, result.device] += map(PodShare, pods)
    return {
        node: [
            DeviceCell(
                id=device.name,
                type=str(dict(device.attributes).get("productName", resource_slice.driver)),
                is_unhealthy=any(taint.effect != "None" for taint in device.taints),
                shares=shares[resource_slice.driver, resource_slice.pool, device.name],
            )
            for resource_slice in slices
            if is_accelerator_driver(resource_slice.driver)
            and not any(
                other.pool_name == resource_slice.pool_name
                and other.generation > resource_slice.generation
                for other in slices
            )
            for device in resource_slice.devices
        ]
        for node, slices in slices_by_node(objects.slices.values()).items()
    }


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
    if node.is_unschedulable:
        return "The node is cordoned."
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
    if device.is_unhealthy or 0 < device.memory_mib <= sum(share.memory_mib for share in shares):
        return ""
    if 0 < device.cores <= sum(share.cores for share in shares):
        exhausted = "cores"
    elif 0 < device.slots <= sum(share.slots for share in shares):
        exhausted = "slots"
    else:
        return node_blocker
    is_memory_tracked = device.memory_mib and device.id
    return f"Memory is free, but all {exhausted} are allocated." if is_memory_tracked else ""
