"""The ResourceSlices of a node template: written out, or derived from its number of GPUs."""

from collections.abc import Iterator, Sequence
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.model.accelerators import HAMI_DRIVER, NVIDIA_DRIVER, plain_accelerators
from springtide.model.node import Node
from springtide.model.resource_slices import (
    AttributeScalar,
    AttributeValue,
    CounterSet,
    DeviceCapacity,
    ResourceSlice,
    SliceDevice,
    VersionAttribute,
)
from springtide.model.template_devices import (
    DEVICES_MAX,
    described_device,
    described_slice,
    with_dra_accelerators,
)
from springtide.wire import strict
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import dra_schema
from springtide.wire.k8s.resource_slices import to_slice
from springtide.wire.k8s.unknown_fields import set_aside
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath

_UNKNOWN: Final = "unknown_"
_NVIDIA_CARDS: Final = {
    "T4": ("Tesla T4", 15360, "Turing", "7.5.0"),
    "A10G": ("NVIDIA A10G", 23028, "Ampere", "8.6.0"),
    "L4": ("NVIDIA L4", 23034, "Ada Lovelace", "8.9.0"),
    "L40S": ("NVIDIA L40S", 46068, "Ada Lovelace", "8.9.0"),
    "A100 40": ("NVIDIA A100-SXM4-40GB", 40960, "Ampere", "8.0.0"),
    "A100 80": ("", 81920, "Ampere", "8.0.0"),
    "H100 80": ("NVIDIA H100 80GB HBM3", 81559, "Hopper", "9.0.0"),
    "H200": ("NVIDIA H200", 143771, "Hopper", "9.0.0"),
}
"""By the catalog's model, and its GiB if there are several: what NVML reports as the product, MiB,
architecture and compute capability. The catalog's nominal sizes would promise too much. Clouds use
both the SXM and the PCIe version of the A100 with 80 GB."""


class SliceEntry(
    msgspec.Struct,
    frozen=True,
    kw_only=True,
    rename="camel",
    forbid_unknown_fields=True,
    omit_defaults=True,
):
    """One pool of a new node's DRA devices."""

    driver: str
    """Name of the DRA driver."""
    devices: tuple[dict[str, Any], ...]
    """As in a ResourceSlice's `spec.devices`."""
    shared_counters: tuple[dict[str, Any], ...] = ()
    """As in a ResourceSlice's `spec.sharedCounters`."""
    partial: bool = False
    """The real devices have more attributes and capacities, whose values are unknown."""


def read_slices(
    entries: Sequence[SliceEntry], *, origin: Origin, path: FieldPath
) -> Iterator[ResourceSlice]:
    """Yield one complete pool for each entry, or raise InvalidDocumentError."""
    for index, entry in enumerate(entries):
        location = replace(origin, path=(*origin.path, *path, index))
        value = msgspec.json.decode(msgspec.json.encode(replace(entry, partial=False)))
        found: list[str] = []
        set_aside(value, dra_schema.ResourceSliceSpec, found)
        unknown = tuple(f"spec.{field}" for field in found)
        spec = strict.read(value, dra_schema.ResourceSliceSpec, origin=location)
        try:
            part = to_slice(dra_schema.ResourceSlice(spec=spec, unknown_fields=unknown))
        except MalformedObjectError as error:
            raise origin.error((*path, index), str(error).removeprefix("spec.")) from error
        if len({device.name for device in part.devices}) < len(part.devices):
            reason = "two devices have the same name; rename one."
            raise origin.error((*path, index, "devices"), reason)
        devices = tuple(replace(device, is_partial=entry.partial) for device in part.devices)
        yield replace(part, name=str(index), pool=f"{index:03}", slice_count=1, devices=devices)


def with_dra_driver(node: Node, driver: str, instance_type: str) -> Node | None:
    """Return a template whose accelerators this driver publishes, or None if their number is unusable."""
    count = sum(
        kind.devices(units) for kind, units in plain_accelerators(node.capacity, node.labels)
    )
    if not 0 < count <= DEVICES_MAX:
        return None
    is_known = instance_type and driver in {NVIDIA_DRIVER, HAMI_DRIVER}
    device = described_device(driver, *(_nvidia_card(instance_type) if is_known else ({}, 0)))
    return with_dra_accelerators(node, [described_slice(driver, [device] * count)])


def usable_memory_mib(model: str, listed_mib: int) -> int:
    """Return the memory of a card in the catalog, but no more than NVML is known to report."""
    card = _known_card("T4" if model == "T4g" else model, listed_mib)
    return min(card[1], listed_mib) if card else listed_mib


def _known_card(model: str, listed_mib: int) -> tuple[str, int, str, str] | None:
    return _NVIDIA_CARDS.get(model) or _NVIDIA_CARDS.get(f"{model} {listed_mib >> 10}")


def _nvidia_card(instance_type: str) -> tuple[dict[str, AttributeValue], int]:
    from springtide.wire import catalog  # noqa: PLC0415 - rarely needed

    instance = catalog.instance_type(instance_type)
    assert instance is not None
    card = _known_card(instance.gpu_name, instance.gpu_memory_mib)
    if card is None:
        return {}, 0
    product, memory_mib, architecture, capability = card
    attributes: dict[str, AttributeValue] = {
        "architecture": architecture,
        "cudaComputeCapability": VersionAttribute(capability),
    }
    return attributes | ({"productName": product} if product else {}), memory_mib


def slice_entries(slices: Sequence[ResourceSlice]) -> tuple[SliceEntry, ...]:
    """Return what `read_slices` needs to restore the pools of a template."""
    pools = (
        [part for part in slices if part.pool_name == name]
        for name in dict.fromkeys(part.pool_name for part in slices)
    )
    return tuple(
        SliceEntry(
            driver=parts[0].driver,
            devices=tuple(_device(device, parts) for part in parts for device in part.devices),
            shared_counters=tuple(
                _counters("name", counters) for part in parts for counters in part.shared_counters
            ),
            partial=any(device.is_partial for part in parts for device in part.devices),
        )
        for parts in pools
    )


def _device(device: SliceDevice, pool: Sequence[ResourceSlice]) -> dict[str, Any]:
    # The name of an unknown field is enough for the restored device to be unknown too.
    paths = [*device.unknown_fields, *(path for part in pool for path in part.unknown_fields)]
    unknown = {f"{_UNKNOWN}{path.rpartition('.')[2]}": True for path in paths}
    return unknown | _present(
        name=device.name,
        attributes={name: _attribute(value) for name, value in device.attributes},
        capacity={capacity.name: _capacity(capacity) for capacity in device.capacity},
        consumesCounters=[_counters("counterSet", use) for use in device.consumes],
        taints=[{"key": t.key, "value": t.value, "effect": t.effect} for t in device.taints],
        allowMultipleAllocations=device.allows_multiple,
        bindsToNode=device.binds_to_node,
        bindingConditions=device.binding_conditions,
        bindingFailureConditions=device.binding_failure_conditions,
    )


def _attribute(value: AttributeValue) -> dict[str, object]:
    if isinstance(value, tuple):
        return {f"{_typed(value[0])[0]}s": [_typed(item)[1] for item in value]}
    return dict([_typed(value)])


def _typed(value: AttributeScalar) -> tuple[str, object]:
    """Return the field of an attribute that holds a value of this type, and the value as JSON."""
    if isinstance(value, VersionAttribute):
        return "version", value.text
    return "string" if isinstance(value, str) else type(value).__name__, value


def _capacity(capacity: DeviceCapacity) -> dict[str, object]:
    if (policy := capacity.policy) is None:
        return {"value": str(capacity.value)}
    bounds = policy.range
    limits = {"min": bounds.low, "max": bounds.high, "step": bounds.step} if bounds else {}
    return {
        "value": str(capacity.value),
        "requestPolicy": _present(
            default=None if policy.default is None else str(policy.default),
            validValues=[str(value) for value in policy.values or ()],
            validRange={name: str(value) for name, value in limits.items() if value is not None},
        ),
    }


def _counters(name_field: str, counters: CounterSet) -> dict[str, Any]:
    amounts = {name: {"value": str(amount)} for name, amount in counters.counters}
    return {name_field: counters.name, "counters": amounts}


def _present(**fields: object) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value}
