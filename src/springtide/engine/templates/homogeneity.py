"""Derives a new node's devices from the existing nodes of its group.

Static fields must agree according to the homogeneity policy. IDs are generated, and all devices are
healthy and free. If samples disagree on a device's NUMA node, it gets a unique one, so that NUMA
binding never relies on it.
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence

from msgspec.structs import replace

from springtide.model.device import Device, Inventory
from springtide.model.device_profile import Homogeneity, with_unknown_numa
from springtide.model.rejection import Rejection

_FIELDS = (
    "type",
    "memory_mib",
    "cores",
    "slots",
    "mode",
    "mig_profiles",
    "links",
    "network",
    "attributes",
)


def common_inventory(
    group: str, samples: Sequence[tuple[str, Inventory]], policy: Homogeneity
) -> Inventory | Rejection:
    """Return a new node's inventory from (node name, inventory) samples, or a rejection."""
    family = samples[0][1].family
    result = common_devices(group, samples, policy)
    if isinstance(result, str):
        return Rejection(
            rule=family,
            reasons=(f"device profile heterogeneous: {result}",),
            is_unresolvable=True,
        )
    return Inventory(family, result)


def common_devices(
    group: str, samples: Sequence[tuple[str, Inventory]], policy: Homogeneity
) -> tuple[Device, ...] | str:
    """Return a new node's devices, or how the samples differ."""
    return _POLICIES[policy]([(node, reset_devices(group, item)) for node, item in samples])


Sample = tuple[str, tuple[Device, ...]]


def reset_devices(group: str, inventory: Inventory) -> tuple[Device, ...]:
    """Return the devices with template IDs, healthy and uncordoned."""
    ids = {
        device.id: f"template-{group}-{position}"
        for position, device in enumerate(inventory.devices)
    }
    return tuple(
        replace(
            device,
            id=ids[device.id],
            is_healthy=True,
            is_cordoned=False,
            status=(),
            links=tuple(
                sorted((ids[other], score) for other, score in device.links if other in ids)
            )
            if device.links
            else (),
        )
        for device in inventory.devices
    )


def _strict(samples: Sequence[Sample]) -> tuple[Device, ...] | str:
    node, first = samples[0]
    for other, devices in samples[1:]:
        if devices == first:
            continue
        if len(devices) != len(first):
            return f"{len(first)} devices on {node}, {len(devices)} on {other}"
        for position, (left, right) in enumerate(zip(first, devices, strict=True)):
            for field in _FIELDS:
                if getattr(left, field) != getattr(right, field):
                    return _diff(field, position, (node, left), (other, right))
    return _with_agreed_numa(first, [devices for _, devices in samples])


def _diff(field: str, position: int, left: tuple[str, Device], right: tuple[str, Device]) -> str:
    where = f"{field} of device {position}"
    if field in {"mig_profiles", "links", "attributes"}:
        return f"{where} on {left[0]} and {right[0]}"
    values = (getattr(device, field) for _, device in (left, right))
    return f"{where} is " + ", ".join(
        f"{value!r} on {node}" for value, node in zip(values, (left[0], right[0]), strict=True)
    )


def _minimum(samples: Sequence[Sample]) -> tuple[Device, ...] | str:
    count = min(len(devices) for _, devices in samples)
    ids = {device.id for device in samples[0][1][:count]}
    chosen = []
    for position in range(count):
        column = [devices[position] for _, devices in samples]
        if len({device.mode for device in column}) > 1:
            nodes = sorted({devices[position].mode: node for node, devices in samples}.values())
            return f"mode of device {position} differs on {', '.join(nodes)}"
        weakest = min(column, key=lambda device: (device.memory_mib, device.cores, device.slots))
        chosen.append(
            replace(
                weakest,
                memory_mib=min(device.memory_mib for device in column),
                cores=min(device.cores for device in column),
                slots=min(device.slots for device in column),
                links=tuple(pair for pair in weakest.links if pair[0] in ids),
            )
        )
    return _with_agreed_numa(tuple(chosen), [devices for _, devices in samples])


def _majority(samples: Sequence[Sample]) -> tuple[Device, ...] | str:
    counts = Counter(
        tuple(tuple(getattr(device, field) for field in _FIELDS) for device in devices)
        for _, devices in samples
    )
    shape, count = counts.most_common(1)[0]
    if 2 * count <= len(samples):
        return f"no inventory is on more than half of the {len(samples)} nodes"
    same = [
        devices
        for _, devices in samples
        if tuple(tuple(getattr(device, field) for field in _FIELDS) for device in devices) == shape
    ]
    return _with_agreed_numa(same[0], same)


def _with_agreed_numa(
    devices: tuple[Device, ...], samples: Sequence[tuple[Device, ...]]
) -> tuple[Device, ...]:
    return tuple(
        device
        if len({sample[position].numa for sample in samples}) == 1
        else with_unknown_numa(device, position)
        for position, device in enumerate(devices)
    )


_POLICIES: Mapping[Homogeneity, Callable[[Sequence[Sample]], tuple[Device, ...] | str]] = {
    Homogeneity.STRICT: _strict,
    Homogeneity.MINIMUM: _minimum,
    Homogeneity.MAJORITY: _majority,
}
