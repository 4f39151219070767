"""Indexes the accelerators that HAMi does not manage by the nodes that have them."""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Mapping

import msgspec

from springtide.base.resource_names import IMPLICIT_PREFIX
from springtide.engine.scheduler.dra.cards import idle_cards
from springtide.model.accelerators import (
    DRIVER_RESOURCES,
    PlainAccelerator,
    accelerator_family,
    device_capacity,
    plain_accelerators,
)
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.resource_claims import DraObjects
from springtide.model.resources import Resources
from springtide.state.usage.hardware import plain_supplies

UnitsByRow = Mapping[PlainAccelerator, Mapping[int, int]]


class PlainDevices(msgspec.Struct, frozen=True, kw_only=True):
    """`units` are what device plugins advertise.

    `dra_units` are the DRA cards by row, for each title and the resource that requests them.
    """

    units: UnitsByRow = {}
    dra_units: Mapping[tuple[str, str], Mapping[int, int]] = {}

    @property
    def rows(self) -> frozenset[int]:
        """Return the rows that have any of these devices."""
        return frozenset[int]().union(*self.units.values(), *self.dra_units.values())

    @property
    def types(self) -> list[tuple[str, Iterable[int]]]:
        """Return each device type with its rows."""
        return [
            *((accelerator.type, rows) for accelerator, rows in self.units.items()),
            *((title, rows) for (title, _), rows in self.dra_units.items()),
        ]


def plain_devices(ledger: Ledger, objects: DraObjects) -> PlainDevices:
    """Return the accelerators that pods can request as ordinary extended resources."""
    backed = {entry.extended_resource for entry in objects.classes.values()}
    partitions = sorted(filter(accelerator_family, backed - set(DRIVER_RESOURCES.values())))
    units: dict[tuple[str, str], Counter[int]] = defaultdict(Counter)
    for row in range(ledger.count if backed else 0):
        for card in idle_cards(ledger.slices_at(row)):
            name = resource = card.resource
            if resource not in backed:
                # A driver's whole cards are in the class of its name.
                name, resource = card.driver, IMPLICIT_PREFIX + card.driver
            if not card.is_partitioned and (name in backed or name in objects.classes):
                title = card.product or f"{name} via DRA"
                if card.is_shared:
                    # Which card a second share comes from is not up to the pod.
                    units[f"{title} share", resource][row] = 1
                else:
                    units[title, resource][row] += 1
            for partition in partitions:
                units[f"{partition} via DRA", partition][row] += max(card.slots, 1)
    return PlainDevices(units=allocatable_units(ledger), dra_units=dict(sorted(units.items())))


def allocatable_units(ledger: Ledger) -> UnitsByRow:
    """Return each plain accelerator with its allocatable units by row, sorted by type."""
    return _units(ledger, lambda node: node.allocatable)


def capacity_units(ledger: Ledger) -> UnitsByRow:
    """Like `allocatable_units`, but with the unhealthy units, which the kubelet subtracts."""
    return _units(ledger, device_capacity)


def _units(ledger: Ledger, resources: Callable[[Node], Resources]) -> UnitsByRow:
    units: dict[PlainAccelerator, dict[int, int]] = defaultdict(dict)
    for row, node in enumerate(ledger.nodes):
        hami = [family for family, names in ledger.hami_nodes.items() if node.name in names]
        supplies = plain_supplies(node, hami)
        corrected = {item.accelerator.resource: item.accelerator for item in supplies}
        for accelerator, count in plain_accelerators(
            resources(node), node.labels, hami_families=hami
        ):
            units[corrected.get(accelerator.resource, accelerator)][row] = count
    return {
        accelerator: units[accelerator]
        for accelerator in sorted(units, key=msgspec.structs.astuple)
    }
