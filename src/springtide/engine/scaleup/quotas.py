"""Cluster Autoscaler's resource quotas: limits on cores, memory, nodes and devices.

Quotas count node capacity, with cores rounded up, and ignore virtual nodes. There are two
differences from upstream. Each node is counted individually instead of assuming that a group is
uniform. Devices, both HAMi and plain, are counted by family and type instead of by one label and
extended resource.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from copy import copy
from typing import Final, Self

import msgspec

from springtide.base.quantity import NANO, Quantity, QuantityFormat
from springtide.base.resource_names import MEMORY
from springtide.base.selectors import Selector
from springtide.engine.scaleup.unschedulable import LIMIT
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.accelerators import plain_accelerators
from springtide.model.device import Inventory
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.rejection import Rejection

NODES: Final = "nodes"

_VIRTUAL: Final = ("type", "virtual-kubelet")

ResourceCounts = Mapping[str, int]
"""Amounts by resource, device family or device type, in whole units."""


class CapacityQuota(msgspec.Struct, frozen=True, kw_only=True):
    """Limits on the total capacity of all nodes, or of the selected ones.

    `cpu` is in cores, `memory` in bytes, device families and types in devices, and `nodes` and
    other resources in whole units.
    """

    name: str = "cluster-wide"
    limits: tuple[tuple[str, int], ...]
    selector: Selector | None = None

    def covers(self, node: Node) -> bool:
        return self.selector is None or self.selector.matches(node.labels)


class QuotaExcess(msgspec.Struct, frozen=True, kw_only=True):
    """A resource that would exceed its quota. `each` is the amount per new node."""

    resource: str
    limit: int
    left: int
    each: int

    @property
    def text(self) -> str:
        left, limit, each = (
            format_count(self.resource, count) for count in (self.left, self.limit, self.each)
        )
        return f"{left} of {limit} left, a new node has {each}"


class QuotaAllowance(msgspec.Struct, frozen=True, kw_only=True):
    """How many of the requested nodes may be added, and which quotas prevent more."""

    count: int
    exceeded: tuple[tuple[str, tuple[QuotaExcess, ...]], ...] = ()

    @property
    def refusal(self) -> Rejection:
        """Return the exceeded quotas as a rejection."""
        found = [excess for _, short in self.exceeded for excess in short]
        is_one = len(found) == 1
        return Rejection(
            rule=LIMIT,
            reasons=tuple(
                f'exceeded quota: "{name}", resources: {", ".join(each.resource for each in short)}'
                for name, short in self.exceeded
            ),
            detail="; ".join(
                each.text if is_one else f"{each.resource} {each.text}" for each in found
            ),
        )


class CapacityTracker:
    """Tracks the remainder of each quota as nodes are added."""

    def __init__(self, quotas: Sequence[CapacityQuota]) -> None:
        self._quotas = tuple(quotas)
        self._left = tuple(dict(quota.limits) for quota in quotas)

    def count(self, node: Node, inventories: Iterable[tuple[str, Inventory]] = ()) -> None:
        """Charge an existing node."""
        if self._quotas:
            self._take(node, node_counts(node, inventories), 1)

    def allowed(self, template: NodeTemplate, wanted: int) -> QuotaAllowance:
        """Return how many of the `wanted` nodes the quotas allow."""
        each = node_counts(template.node, template.inventories) if self._quotas else {}
        count, exceeded = wanted, []
        for quota, left in zip(self._quotas, self._left, strict=True):
            if not quota.covers(template.node):
                continue
            short = tuple(
                # The cluster may already exceed the quota.
                QuotaExcess(resource=name, limit=limit, left=max(0, left[name]), each=each[name])
                for name, limit in sorted(quota.limits)
                if each.get(name, 0) * wanted > max(0, left[name])
            )
            if short:
                count = min(count, *(excess.left // excess.each for excess in short))
                exceeded.append((quota.name, short))
        return QuotaAllowance(count=count, exceeded=tuple(exceeded))

    def consume(self, template: NodeTemplate, count: int) -> None:
        """Charge `count` new nodes."""
        if self._quotas:
            self._take(template.node, node_counts(template.node, template.inventories), count)

    def constraints(self, templates: Sequence[NodeTemplate]) -> Iterator[tuple[list[int], int]]:
        """Yield for each limit what a node of each template takes, and how much is left."""
        for quota, left in zip(self._quotas, self._left, strict=True):
            counts = [
                node_counts(each.node, each.inventories) if quota.covers(each.node) else {}
                for each in templates
            ]
            for name, amount in left.items():
                yield [each.get(name, 0) for each in counts], max(0, amount)

    def fork(self) -> Self:
        """Return an independent copy."""
        return copy(self)

    def _take(self, node: Node, each: ResourceCounts, count: int) -> None:
        # Copy on write, because forks share this tuple.
        self._left = tuple(
            {name: value - each.get(name, 0) * count for name, value in left.items()}
            if quota.covers(node)
            else left
            for quota, left in zip(self._quotas, self._left, strict=True)
        )


def shared_quotas(groups: Iterable[NodeGroup]) -> list[CapacityQuota]:
    """Return the limits that node groups share, each once."""
    documents = {id(group.limits): group.limits for group in groups}
    return [
        CapacityQuota(
            name=each.name,
            selector=each.selector,
            limits=tuple((name, amount.value()) for name, amount in each.resources),
        )
        for limits in documents.values()
        for each in limits
    ]


def build_tracker(ledger: Ledger, quotas: Sequence[CapacityQuota]) -> CapacityTracker:
    """Return a tracker with all nodes of the ledger charged."""
    tracker = CapacityTracker(quotas)
    if quotas:
        for row, node in enumerate(ledger.nodes):
            if row not in ledger.vacant:
                tracker.count(node, node_inventories(ledger, row))
    return tracker


def node_inventories(ledger: Ledger, row: int) -> Iterator[tuple[str, Inventory]]:
    """Yield the devices of a node by family."""
    for family, columns in ledger.devices.items():
        inventory = columns.inventory_at(row)
        if inventory is not None:
            yield family, inventory


def node_counts(node: Node, inventories: Iterable[tuple[str, Inventory]] = ()) -> ResourceCounts:
    """Return a node's non-zero quota charges."""
    key, value = _VIRTUAL
    if node.labels.get(key) == value:
        return {}
    counted = {name: quantity.value() for name, quantity in node.capacity}
    counted[NODES] = 1
    by_family = dict(inventories)
    plain: Counter[str] = Counter()
    for each, units in plain_accelerators(node.capacity, node.labels, hami_families=by_family):
        plain.update(dict.fromkeys((each.family, each.type), each.devices(units)))
    # Without a product label the type is the resource's name, which keeps counting units.
    counted = {**plain, **counted}
    for family, inventory in by_family.items():
        counted[family] = len(inventory.devices)
        counted |= Counter(device.type for device in inventory.devices)
    return {name: count for name, count in counted.items() if count > 0}


def format_count(name: str, count: int) -> str:
    """Format an amount, using binary suffixes for memory."""
    if name != MEMORY:
        return str(count)
    return Quantity(nano=count * NANO, format=QuantityFormat.BINARY_SI).canonical()
