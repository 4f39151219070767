"""Indexes the accelerators that HAMi does not manage by the nodes that have them."""

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence

import msgspec

from springtide.engine.scheduler.dra.node_copy import slices_by_node
from springtide.model.accelerators import (
    PlainAccelerator,
    accelerator_family,
    is_accelerator_driver,
    plain_accelerators,
)
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.resource_claims import DraObjects
from springtide.model.resources import Resources

UnitsByRow = Mapping[PlainAccelerator, Mapping[int, int]]


class PlainDevices(msgspec.Struct, frozen=True, kw_only=True):
    """`units` are what device plugins advertise; DRA provides `dra_resources` on `dra_rows`."""

    units: UnitsByRow = {}
    dra_resources: Sequence[str] = ()
    dra_rows: frozenset[int] = frozenset()

    @property
    def rows(self) -> frozenset[int]:
        """Return the rows that have any of these devices."""
        return self.dra_rows.union(*self.units.values())


def plain_devices(ledger: Ledger, objects: DraObjects) -> PlainDevices:
    """Return the accelerators that pods can request as ordinary extended resources."""
    names = {device_class.extended_resource for device_class in objects.classes.values()}
    resources = sorted(filter(accelerator_family, names))
    rows = frozenset(
        ledger.rows[node]
        for node, slices in slices_by_node(objects.slices.values() if resources else ()).items()
        if node in ledger.rows and any(is_accelerator_driver(s.driver) for s in slices)
    )
    return PlainDevices(
        units=allocatable_units(ledger), dra_resources=resources if rows else (), dra_rows=rows
    )


def allocatable_units(ledger: Ledger) -> UnitsByRow:
    """Return each plain accelerator with its allocatable units by row, sorted by type."""
    return _units(ledger, lambda node: node.allocatable)


def capacity_units(ledger: Ledger) -> UnitsByRow:
    """Like `allocatable_units`, but with the unhealthy units, which the kubelet subtracts."""
    return _units(ledger, _capacity)


def _capacity(node: Node) -> Resources:
    pairs = sorted((*node.allocatable, *node.capacity), key=lambda pair: pair[1].nano)
    return tuple(dict(pairs).items())


def _units(ledger: Ledger, resources: Callable[[Node], Resources]) -> UnitsByRow:
    units: dict[PlainAccelerator, dict[int, int]] = defaultdict(dict)
    for row, node in enumerate(ledger.nodes):
        hami = [family for family, names in ledger.hami_nodes.items() if node.name in names]
        for accelerator, count in plain_accelerators(
            resources(node), node.labels, hami_families=hami
        ):
            units[accelerator][row] = count
    return {
        accelerator: units[accelerator]
        for accelerator in sorted(units, key=msgspec.structs.astuple)
    }
