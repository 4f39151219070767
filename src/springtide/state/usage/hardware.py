"""The devices that a node is known to have, whatever its device plugin advertises."""

from collections.abc import Container, Mapping, Sequence
from functools import lru_cache
from typing import Final

import msgspec

from springtide.model.accelerators import (
    WHOLE_DEVICE_RESOURCES,
    PlainAccelerator,
    device_capacity,
    evident_resource,
    has_mig,
    is_unknown_device,
    labelled_cards,
    labelled_count,
    plain_accelerator,
    plain_accelerators,
)
from springtide.model.node import Node
from springtide.state.reporting.prices import cloud_instance_type
from springtide.state.usage.records import CountedDevice, DeviceKind, Manager

_CARDS_MAX: Final = 64
"""A label that promises more devices on one node is wrong."""


class _Cards(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The accelerators of an instance type. `count` is 0 if unknown."""

    resource: str
    model: str
    count: int


class PlainSupply(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A device plugin offers `count` devices as `units` of a resource, healthy or not."""

    accelerator: PlainAccelerator
    units: int
    count: int


def plain_supplies(node: Node, hami_families: Container[str]) -> list[PlainSupply]:
    """Return the devices behind each resource of a node's device plugins."""
    offered = list(
        plain_accelerators(device_capacity(node), node.labels, hami_families=hami_families)
    )
    # Only NVIDIA's plugin makes replicas. With several resources, the cards of each are unknown.
    nvidia = [accelerator for accelerator, _ in offered if accelerator.family == "NVIDIA"]
    supplies = []
    for accelerator, units in offered:
        count = accelerator.devices(units)
        if nvidia == [accelerator] and (cards := _cards_despite_label(node, accelerator, units)):
            sliced = msgspec.structs.replace(accelerator, replicas=-(-units // cards))
            supplies.append(PlainSupply(accelerator=sliced, units=units, count=cards))
        else:
            supplies.append(PlainSupply(accelerator=accelerator, units=units, count=count))
    return supplies


def _cards_despite_label(node: Node, accelerator: PlainAccelerator, units: int) -> int:
    """Return the number of cards if it shows the replicas label to be missing or wrong, or else 0."""
    known, labelled = _cards(cloud_instance_type(node)), labelled_cards(node)
    cards = known.count if known and known.resource.startswith("nvidia.com/") else 0
    cards, by_label = cards or labelled, accelerator.devices(units)
    if not 0 < cards <= units or by_label == cards or has_mig(node):
        return 0
    if by_label > cards:
        return cards
    # Too few devices may mean that cards have failed. Each of those takes all its replicas along.
    if units % accelerator.replicas or (units == cards and labelled != by_label):
        return cards
    return 0


def device_model(node: Node, model: str) -> str:
    """Return the model. Where only the resource names it, the instance type may know better."""
    if model in WHOLE_DEVICE_RESOURCES:
        cards = _cards(cloud_instance_type(node))
        if cards and cards.model and cards.resource == model:
            return cards.model
    return model


def missing_devices(
    node: Node, listed: Sequence[CountedDevice], held: Mapping[str, int]
) -> list[CountedDevice]:
    """Return the devices that the instance type or the labels promise beyond those listed.

    Without either, the units that running pods have `held`, by resource, are all that is known.
    """
    cards = _cards(cloud_instance_type(node))
    if not (listed or (cards and cards.count)):
        cards = _evident_cards(node, held)
    if cards is None or cards.count <= len(listed):
        return []
    if any(units.nano and is_unknown_device(name) for name, units in node.allocatable):
        return []
    accelerator = plain_accelerator(cards.resource, node.labels)
    if not listed:
        missing = _unlisted_device(accelerator)
    elif _are_whole_cards(listed, accelerator):
        missing = msgspec.structs.replace(listed[0], id="", is_unhealthy=True, shares=(), used=0.0)
    else:
        return []
    return [missing] * (cards.count - len(listed))


def _are_whole_cards(devices: Sequence[CountedDevice], accelerator: PlainAccelerator) -> bool:
    """Return whether the number of these devices is that of the cards behind them."""
    kind = devices[0].kind
    is_merged = kind.manager is Manager.DEVICE_PLUGIN and devices[0].slots > accelerator.replicas
    return (
        kind.family == accelerator.family
        and "mig" not in kind.type.lower()
        and not is_merged
        and all(device.kind == kind for device in devices)
    )


def _unlisted_device(accelerator: PlainAccelerator) -> CountedDevice:
    name = accelerator.type
    return CountedDevice(
        kind=DeviceKind(
            manager=Manager.DEVICE_PLUGIN, family=accelerator.family, type=name, model=name
        ),
        memory_mib=accelerator.memory_mib,
        slots=accelerator.replicas,
        is_unhealthy=True,
        shares=(),
        used=0.0,
    )


def _evident_cards(node: Node, held: Mapping[str, int]) -> _Cards | None:
    """Without a label that counts them, a node that shows evidence of devices has at least one."""
    # The kubelet still lists the resource of a plugin that has stopped, with a capacity of 0.
    in_use = (name for name, _ in node.capacity if name in WHOLE_DEVICE_RESOURCES and name in held)
    if not (resource := evident_resource(node) or next(in_use, "")):
        return None
    units = labelled_count(node, resource) or held.get(resource, 0)
    count = plain_accelerator(resource, node.labels).devices(units)
    return _Cards(resource=resource, model="", count=count if 0 < count <= _CARDS_MAX else 1)


@lru_cache(maxsize=1024)
def _cards(instance_type: str) -> _Cards | None:
    if not instance_type:
        return None
    from springtide.wire import catalog  # noqa: PLC0415 - keeps start-up fast

    row = catalog.instance_type(instance_type)
    if row and row.gpu_resource:
        return _Cards(resource=row.gpu_resource, model=row.gpu_name, count=row.gpus)
    if row and row.neurons:
        return _Cards(resource=catalog.NEURON, model=row.neuron_name, count=row.neurons)
    if row and row.tpus:
        return _Cards(resource=catalog.TPU, model=row.gke_accelerator, count=row.tpus)
    return None
