"""Lists every device with its pods, whether HAMi, MindCluster, DRA or a device plugin manages it.

Only bound pods and allocated claims hold devices. Bookings and nominations do not.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.model.accelerators import (
    NEURON_CORES,
    PlainAccelerator,
    accelerator_family,
    is_partition,
)
from springtide.model.device import DeviceShare, Inventory, model_name
from springtide.model.ledger import Holding, Ledger
from springtide.model.node import Node
from springtide.model.npu import has_npus
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from springtide.model.resources import amounts
from springtide.state.cluster_state import ClusterState
from springtide.state.node_groups import registered_on
from springtide.state.usage.availability import (
    blocking_condition,
    is_cordoned,
    is_down,
    is_running,
    may_be_starting,
    young_nodes,
)
from springtide.state.usage.dra_devices import DraDevices, dra_devices
from springtide.state.usage.hardware import PlainSupply, missing_devices, plain_supplies
from springtide.state.usage.records import (
    CLAIM,
    CountedDevice,
    DeviceKind,
    Manager,
    NodeDevices,
    NpuChips,
    PodShare,
)
from springtide.vendors.nvidia import mig
from springtide.wire.documents import DecodedInput

PLAIN_DEVICES_MAX: Final = 256
"""A node that advertises more units of one resource counts as a single shared device."""
_OFFERED_TWICE: Final = (
    "A device plugin and a DRA driver both offer its devices, so two pods may get the same one"
)


class NodeInput(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """All on which a node's devices depend. `errors` are why HAMi places no pod on it."""

    node: Node
    pods: Sequence[Pod]
    inventories: Mapping[str, Inventory]
    hami_families: Sequence[str]
    errors: Sequence[str]
    npu: NpuChips | None
    claimable: Sequence[CountedDevice]
    has_unlisted: bool


def count_devices(decoded: DecodedInput, state: ClusterState, dra: DraDevices) -> list[NodeDevices]:
    """Return the devices of each row of the ledger."""
    return [node_devices(source, state) for source in _all_inputs(decoded, state, dra)]


def starting_nodes(decoded: DecodedInput, state: ClusterState) -> set[str]:
    """Return the nodes that are not ready or offer no devices, and are too young for that to be a fault."""
    ledger = state.snapshot.ledger
    young = young_nodes(ledger.nodes, decoded)
    if not young:
        return set()
    dra = dra_devices(ledger, decoded.device_objects, decoded.pods)
    starting = set()
    for source in _all_inputs(decoded, state, dra):
        node = source.node
        if node.name in young and may_be_starting(node, node_devices(source, state)):
            starting.add(node.name)
    return starting


def _all_inputs(decoded: DecodedInput, state: ClusterState, dra: DraDevices) -> Iterator[NodeInput]:
    npus = {}
    if has_npus(state.snapshot.ledger.resources.names.values):
        from springtide.state.usage.npu_chips import NpuLister  # noqa: PLC0415 - slow to load

        npus = NpuLister().by_node(decoded, state)
    return node_inputs(decoded, state, dra, npus)


def node_inputs(
    decoded: DecodedInput, state: ClusterState, dra: DraDevices, npus: Mapping[str, NpuChips]
) -> Iterator[NodeInput]:
    """Yield the input of each row."""
    ledger, residents = state.snapshot.ledger, state.snapshot.evictable.residents
    claimable = _dra_cards(dra, decoded.pods)
    for row, node in enumerate(ledger.nodes):
        yield NodeInput(
            node=node,
            pods=residents.on(row),
            inventories=ledger.inventories_at(row),
            hami_families=[key for key, names in ledger.hami_nodes.items() if node.name in names],
            errors=_errors(ledger, row),
            npu=npus.get(node.name),
            claimable=claimable.get(row, ()),
            has_unlisted=node.name in dra.unlisted,
        )


def node_devices(source: NodeInput, state: ClusterState) -> NodeDevices:
    """Return the devices of one node."""
    node, npu = source.node, source.npu
    error = f"It takes no device pods: {source.errors[0]}" if source.errors else ""
    is_closed = bool(error or blocking_condition(node)) or is_cordoned(node)
    devices = list(_hami_devices(source, state))
    ledger, plain = state.snapshot.ledger, plain_supplies(node, source.hami_families)
    # Static vNPUs have resources of their own, and their pods name no chips.
    has_only_chips = npu and all(item.accelerator.resource == npu.node.resource for item in plain)
    if npu and npu.chips and has_only_chips and not (devices or source.claimable):
        devices += npu.chips
        error = npu.node.error and f"MindCluster places no pods on it: {npu.node.error}"
        is_closed |= npu.is_closed
    else:
        for supply in plain:
            devices += _plain_devices(source, supply, ledger)
    for family in dict.fromkeys(card.kind.family for card in source.claimable):
        cards = [card for card in source.claimable if card.kind.family == family]
        advertised = [device for device in devices if device.kind.family == family]
        devices = [device for device in devices if device.kind.family != family]
        devices += _counted_once(advertised, cards)
        if not all(device.is_unhealthy for device in advertised):
            error = error or _OFFERED_TWICE
    missing = []
    if devices or not source.has_unlisted:
        missing = missing_devices(node, devices, {} if devices else _held_units(source, ledger))
    devices = _with_missing(source, devices, missing, ledger) if missing else devices
    has_unhealthy = any(device.is_unhealthy for device in devices)
    return NodeDevices(
        devices=devices,
        running=frozenset(pod.key for pod in source.pods if has_unhealthy and is_running(pod)),
        missing=len(missing),
        error=error,
        is_down=is_down(node),
        is_closed=is_closed,
    )


def _counted_once(
    advertised: Sequence[CountedDevice], cards: Sequence[CountedDevice]
) -> list[CountedDevice]:
    """Join a plugin's and a DRA driver's lists of the same hardware.

    The fuller list counts, and the other's devices that are in use take the place of free ones.
    """
    full, other = advertised, cards
    if len(advertised) < len(cards) or all(device.is_unhealthy for device in advertised):
        full, other = cards, advertised
    joined = [device for device in other if device.shares]
    replaced = len(joined)
    for device in full:
        if replaced and not (device.shares or device.is_unhealthy):
            replaced -= 1
        else:
            joined.append(device)
    return joined


def _errors(ledger: Ledger, row: int) -> list[str]:
    return [text for item in ledger.devices.values() for text in item.closed.get(row, {}).values()]


def _hami_devices(source: NodeInput, state: ClusterState) -> Iterator[CountedDevice]:
    inventories = source.inventories
    if not inventories and source.hami_families:
        # The ledger omits the devices of a plugin that has stopped.
        registered = registered_on(source.node, state.families).items()
        inventories = {name: item for name, item in registered if isinstance(item, Inventory)}
    if not inventories:
        return
    shares, opaque = defaultdict(list), set()
    for pod in source.pods:
        held = state.snapshot.ledger.holdings[pod.uid].shares
        for family, family_shares in held or _recorded_shares(pod, inventories, state):
            for share in family_shares:
                key = family, share.position
                shares[key].append(PodShare(pod.key, share.memory_mib, share.cores, share.slots))
                if share.is_opaque:
                    opaque.add(key)
    for family, inventory in inventories.items():
        for position, device in enumerate(inventory.devices):
            key, model = (family, position), model_name(family, device.type)
            used_mib = sum(share.memory_mib for share in shares[key])
            is_measured = device.memory_mib and key not in opaque
            yield CountedDevice(
                kind=DeviceKind(manager=Manager.HAMI, family=family, type=device.type, model=model),
                id=device.id,
                uuid=device.id,
                is_partitioned=device.mode == mig.MODE,
                memory_mib=device.memory_mib,
                cores=device.cores,
                slots=device.slots,
                is_unhealthy=device.is_cordoned or not (device.is_healthy and source.inventories),
                shares=shares[key],
                used=used_mib / device.memory_mib if is_measured else float(bool(shares[key])),
            )


def _recorded_shares(
    pod: Pod, inventories: Mapping[str, Inventory], state: ClusterState
) -> Iterator[tuple[str, tuple[DeviceShare, ...]]]:
    """Yield what a pod's annotations say that it holds of devices that the ledger omits."""
    for name, inventory in inventories.items() if pod.annotations else ():
        allocation = state.families[name].decode(pod)
        if allocation is not None and not isinstance(allocation, Rejection):
            yield name, state.families[name].shares(allocation, inventory)


def _plain_devices(source: NodeInput, supply: PlainSupply, ledger: Ledger) -> list[CountedDevice]:
    """Return the devices behind one resource. `allocatable` lacks the unhealthy ones."""
    node, accelerator, name = source.node, supply.accelerator, supply.accelerator.type
    count, slots = supply.count, accelerator.replicas
    if count > PLAIN_DEVICES_MAX:
        count, slots = 1, supply.units
    kind = DeviceKind(
        manager=Manager.DEVICE_PLUGIN, family=accelerator.family, type=name, model=name
    )
    device = CountedDevice(
        kind=kind,
        is_partitioned=is_partition(accelerator, node.labels),
        memory_mib=accelerator.memory_mib,
        slots=slots,
        is_unhealthy=False,
        shares=(),
        used=0.0,
    )
    offered = amounts(node.allocatable).get(accelerator.resource, 0)
    healthy = count if offered >= supply.units else -(-offered // slots)
    held = [(pod, _plain_units(node, accelerator, ledger.holdings[pod.uid])) for pod in source.pods]
    return _spread(device, held, count=count, healthy=healthy)


def _spread(
    device: CountedDevice, held: Sequence[tuple[Pod, int]], *, count: int, healthy: int
) -> list[CountedDevice]:
    """Spread the pods' units evenly over `count` such devices, since the API does not say."""
    if healthy < count:
        # The unhealthy devices come last, and are most likely those of the pods that do not run.
        held = sorted(held, key=lambda item: not is_running(item[0]))
    spans, end, slots = [], 0, device.slots
    for pod, units in held:
        if units:
            spans.append((pod.key, end, end + units))
            end += units
    # Unit n is on device n modulo `spread`.
    spread = healthy if 0 < end <= healthy * slots else count
    shares = defaultdict(list)
    for pod_key, start, stop in spans:
        for unit in range(start, min(stop, start + spread)):
            units = len(range(unit, stop, spread))
            memory_mib = device.memory_mib * units // slots
            shares[unit % spread].append(PodShare(pod_key, memory_mib, slots=units))
    return [
        replace(
            device,
            is_unhealthy=index >= healthy,
            shares=shares[index],
            used=len(range(index, end, spread)) / slots if index < spread else 0.0,
        )
        for index in range(count)
    ]


def _held_units(source: NodeInput, ledger: Ledger) -> Counter[str]:
    """Return the units of each accelerator resource that the running pods hold."""
    held = Counter[str]()
    if any(accelerator_family(name) for name, _ in source.node.capacity):
        for pod in filter(is_running, source.pods):
            held.update(dict(ledger.holdings[pod.uid].amounts))
    return held


def _with_missing(
    source: NodeInput, listed: list[CountedDevice], missing: list[CountedDevice], ledger: Ledger
) -> list[CountedDevice]:
    """Join the devices. Pods that hold more than the plugin still lists are on the missing ones."""
    device, count = missing[0], len(listed) + len(missing)
    if device.kind.manager is not Manager.DEVICE_PLUGIN:
        return listed + missing
    units = Counter[str]()
    for share in chain.from_iterable(item.shares for item in listed):
        units[share.pod] += share.slots
    if not listed:
        for pod in source.pods:
            for name, amount in ledger.holdings[pod.uid].amounts:
                if accelerator_family(name) == device.kind.family:
                    units[pod.key] += amount
    held, total = [(pod, units[pod.key]) for pod in source.pods], units.total()
    if total <= len(listed) * device.slots:
        return listed + missing
    # More units than cards are slices or partitions, which the stopped plugin no longer shows.
    device = replace(device, slots=max(device.slots, -(-total // count)))
    healthy = sum(not item.is_unhealthy for item in listed)
    return _spread(device, held, count=count, healthy=healthy)


def _plain_units(node: Node, kind: PlainAccelerator, holding: Holding) -> int:
    requests = dict(holding.amounts)
    units, cores = requests.get(kind.resource, 0), requests.get(NEURON_CORES, 0)
    if not cores or kind.family != "Neuron" or kind.resource == NEURON_CORES:
        return units
    # A chip is in use once a pod has any of its cores.
    offered = amounts(node.allocatable)
    return units - (-cores * offered.get(kind.resource, 0) // max(offered.get(NEURON_CORES, 0), 1))


def _dra_cards(dra: DraDevices, pods: Iterable[Pod]) -> dict[int, list[CountedDevice]]:
    """Return the cards by row. The pods of one claim hold equal parts of it."""
    keys = {pod.uid: pod.key for pod in pods} if dra.by_type else {}
    cards = defaultdict(list)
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
        kind = DeviceKind(manager=Manager.DRA, family=card.family, type=card.type, model=card.type)
        cards[row].append(
            CountedDevice(
                kind=kind,
                id=card.name,
                uuid=card.uuid,
                is_partitioned=card.is_partitioned,
                memory_mib=card.memory_mib,
                cores=card.cores,
                slots=card.slots,
                is_unhealthy=card.is_tainted,
                shares=shares,
                used=card.used,
            )
        )
    return cards
