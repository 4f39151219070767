"""What a pod asks for and what nodes have for it, whether a device plugin or DRA supplies it.

Cards from DRA count under the resource that `class_resource` gives their DeviceClass.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from typing import TYPE_CHECKING

import numpy as np

from springtide.base.resource_names import CPU, IMPLICIT_PREFIX, MEMORY
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.dra.pod_claims import ClaimedDevices, pod_devices
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.model.accelerators import DRIVER_RESOURCES
from springtide.model.columns import Int64, Rows
from springtide.model.device_requests import (
    QUEUE_CLASS_PREFIX,
    accelerator_resource,
    class_resource,
    may_count_devices,
)
from springtide.model.ledger import Holding
from springtide.model.pod import Pod
from springtide.model.resource_claims import (
    DEVICES_MAX,
    ClaimContent,
    ClaimDeviceRequest,
    DraObjects,
    ExactRequest,
    HeldClaim,
)
from springtide.model.resource_slices import DeviceClass, PoolName

if TYPE_CHECKING:
    from springtide.engine.scheduler.dra.evaluator import DeviceSupply, Shortfall
    from springtide.engine.scheduler.dra.pool_index import NodePools


def pod_amounts(pod: Pod, objects: DraObjects | None) -> Mapping[str, int]:
    """Return a pod's requests, with the accelerators that it claims."""
    return _with_claimed(pod_requests(pod.spec), pod_devices(pod, objects))


def class_amounts(pod_class: PodClass) -> Mapping[str, int]:
    """Like `pod_amounts`, and with the pod's slot."""
    return _with_claimed(dict(pod_class.amounts), pod_class.claimed_devices)


def _with_claimed(
    requests: Mapping[str, int], claimed: Sequence[ClaimedDevices]
) -> Mapping[str, int]:
    if not claimed:
        return requests
    amounts = dict(requests)
    for devices in claimed:
        resource = class_resource(devices.device_class)
        if may_count_devices(resource):
            amounts[resource] = amounts.get(resource, 0) + devices.count
    return amounts


def size_of(amounts: Mapping[str, int]) -> tuple[int, int, int]:
    """Return the devices, CPU and memory among a pod's amounts, by which pods are ordered."""
    devices = sum(amount for name, amount in amounts.items() if may_count_devices(name))
    return devices, amounts.get(CPU, 0), amounts.get(MEMORY, 0)


def class_size(pod_class: PodClass) -> tuple[int, int, int]:
    return size_of(class_amounts(pod_class))


def by_falling_size(pods: Iterable[Pod], objects: DraObjects | None) -> list[Pod]:
    return sorted(pods, key=lambda pod: size_of(pod_amounts(pod, objects)), reverse=True)


def held_amount(holding: Holding, resource: str) -> int:
    """Return how much of a resource a pod has, by its requests or else by its claims."""
    requested = sum(amount for name, amount in holding.amounts if name == resource)
    if requested or not holding.device_claims:
        return requested
    devices = (device for claim in holding.device_claims for device in claim.allocation.devices)
    return sum(DRIVER_RESOURCES.get(d.driver) == resource and not d.admin_access for d in devices)


class ResourceAccount:
    """The current amounts of one resource on the ledger's rows, whichever pods use it.

    The cards of several DeviceClasses, or of a class and a plugin, may be the same. So the source
    that shows the most counts.
    """

    def __init__(self, tables: ClassTables, resource: str) -> None:
        self._ledger = tables.ledger
        self._index = tables.ledger.resources.index(resource)
        self._plugin = tables.framework.dra_plugin
        classes = tables.framework.devices.classes if tables.framework.devices else {}
        self._classes = [name for name, item in classes.items() if _supplies(item, resource)]

    def amounts(self) -> tuple[Int64, Int64]:
        """Return what is allocatable on each row, and what is free. Too much use makes that negative."""
        ledger, resources = self._ledger, self._ledger.resources
        sizes = resources.allocatable[self._index, : ledger.count]
        free = sizes - resources.used[self._index, : ledger.count]
        for name in self._classes:
            evaluator = self._plugin.allocator.evaluator(_plain_claims(name, 1))
            states = self._plugin.allocator.states(ledger, evaluator)
            has, has_free = states.counts(evaluator, states.of(np.arange(ledger.count)))
            sizes, free = np.maximum(sizes, has), np.where(has, np.maximum(free, has_free), free)
        return sizes, free

    def free(self, row: int) -> int:
        """Return what is free on one row, as in `amounts`."""
        ledger, cell = self._ledger, (self._index, row)
        free: int = ledger.resources.allocatable.item(cell) - ledger.resources.used.item(cell)
        for name in self._classes:
            evaluator = self._plugin.allocator.evaluator(_plain_claims(name, 1))
            count = evaluator.count(self._pools(row), ledger.held_claims.usage.for_pool)
            free = max(free, count.free) if count.allocatable else free
        return free

    def claims(self, row: int, amount: int) -> tuple[HeldClaim, ...]:
        """Return claims that take an amount of a row's free DRA devices, if it has so many."""
        from springtide.engine.scheduler.dra.results import claim_allocations  # noqa: PLC0415

        ledger, node = self._ledger, self._ledger.names[row]
        if amount <= 0:
            return ()
        for name in self._classes:
            evaluator = self._plugin.allocator.evaluator(_plain_claims(name, amount))
            if solution := evaluator.allocate(self._pools(row), ledger.held_claims.usage.for_pool):
                return tuple(HeldClaim("", item) for item in claim_allocations(solution, node=node))
        return ()

    def _pools(self, row: int) -> NodePools:
        ledger = self._ledger
        return self._plugin.allocator.pool_index.for_node(ledger.nodes[row], ledger.names[row])


def _supplies(device_class: DeviceClass, resource: str) -> bool:
    names = (prefix + device_class.name for prefix in (IMPLICIT_PREFIX, QUEUE_CLASS_PREFIX))
    return resource in {accelerator_resource(device_class), device_class.extended_resource, *names}


@lru_cache(maxsize=256)
def _plain_claims(class_name: str, count: int) -> tuple[ClaimContent, ...]:
    """Return claims for a number of devices of a class. One claim holds only so many."""
    sizes = [min(count - taken, DEVICES_MAX) for taken in range(0, count, DEVICES_MAX)]
    requests = (ClaimDeviceRequest(name="devices", class_name=class_name, count=n) for n in sizes)
    return tuple(ClaimContent(requests=(ExactRequest(request),)) for request in requests)


class Account:
    """The current amounts of the ledger's rows, as far as one class can use them.

    `requested` is what the pods need on any node. An estimate is left out, since a smaller node will do.
    """

    def __init__(self, tables: ClassTables, pod_class: PodClass) -> None:
        counted = [devices for devices in pod_class.claimed_devices if not devices.is_estimate]
        self.requested = _with_claimed(dict(pod_class.amounts), counted)
        self._tables = tables
        self.ledger = tables.ledger
        self._class = pod_class

    def allocatable(self, resource: str, rows: Sequence[int] | Rows) -> Int64:
        return self._amounts(resource, np.asarray(rows, np.intp))[0]

    def free(self, resource: str, rows: Sequence[int] | Rows) -> Int64:
        return self._amounts(resource, np.asarray(rows, np.intp))[1]

    def is_claimed(self, resource: str) -> bool:
        """Return whether the pods ask for a resource only by claims."""
        return resource in self.requested and resource not in dict(self._class.amounts)

    def shortfalls(self, rows: Sequence[int] | Rows) -> dict[Shortfall | None, list[int]]:
        """Group rows by what their DRA devices lack. None stands for nothing."""
        grouped: dict[Shortfall | None, list[int]] = defaultdict(list)
        if not self._tables.claims_devices(self._class):
            return {None: list(rows)}
        rows, remains = np.asarray(rows, np.intp), np.ones(len(rows), np.bool_)
        for supply, at in self._supplies(rows):
            if supply.shortfall is not None:
                grouped[supply.shortfall] += rows[at].tolist()
                remains[at] = False
        if remains.any():
            grouped[None] = rows[remains].tolist()
        return {shortfall: sorted(own) for shortfall, own in grouped.items()}

    def shortfall(self, row: int) -> Shortfall | None:
        return next((supply.shortfall for supply, _ in self._supplies(np.array([row]))), None)

    def exhausted_pools(self, row: int) -> set[PoolName]:
        """Return the pools of a row that would satisfy the pods' claims but for other claims."""
        check, shortfall = self._tables.claims_check(self._class), self.shortfall(row)
        if check is None or shortfall is None or shortfall.is_lasting:
            return set()
        return check.selected_pools(self.ledger, row)

    def plain_cards(self) -> tuple[str, str] | None:
        """Return the DeviceClass and resource of claims that nothing but a count decides, or None."""
        check = self._tables.claims_check(self._class)
        device_class = check and check.plain_class
        if not device_class or self._tables.reads_other_nodes(self._class):
            return None
        resource, rows = class_resource(device_class), np.arange(self.ledger.count)
        for supply, _ in self._supplies(rows):
            if resource not in supply.counts or supply.overlaps:
                return None
        return (device_class.name, resource) if resource in self.requested else None

    def summable(self) -> Iterator[tuple[str, int, Int64]]:
        """Yield each request that adds up over classes: its key, its amount, and what all rows have free."""
        resources, count = self.ledger.resources, self.ledger.count
        for name, amount in self._class.amounts:
            index = resources.index(name)
            yield name, amount, (resources.allocatable[index] - resources.used[index])[:count]
        if cards := self.plain_cards():
            name, resource = cards
            # On a node with a device plugin, a request gets other cards than a claim.
            key = f"{'claimed' if self.is_claimed(resource) else 'backed'} {name}"
            yield key, self.requested[resource], self.free(resource, np.arange(count))

    def clearable_rows(self) -> Rows:
        """Return the rows that reject the pods, but may take them once other pods have left.

        Unlike kube-scheduler's preemption, this counts on the devices of those pods' claims.
        """
        tables, count = self._tables, self.ledger.count
        rows = tables.preemption_candidates(self._class, below=count)
        if tables.claims_check(self._class) is None:
            return rows
        is_clearable = np.zeros(count, np.bool_)
        is_clearable[rows] = True
        unallocated = tables.rejected_for_claims(self._class)
        for shortfall, own in self.shortfalls(np.union1d(rows, unallocated)).items():
            if shortfall is not None:
                is_clearable[own] = not shortfall.is_lasting
        return np.flatnonzero(is_clearable)

    def usable_rows(self) -> list[int]:
        """Return the rows that take the pods now, or may once other pods have left."""
        return [*self._tables.candidates(self._class).tolist(), *self.clearable_rows().tolist()]

    def _amounts(self, resource: str, rows: Rows) -> tuple[Int64, Int64]:
        """Return what is allocatable on each row, and what is free."""
        resources = self.ledger.resources
        index = None if self.is_claimed(resource) else resources.find(resource)
        sizes, free = np.zeros(len(rows), np.int64), np.zeros(len(rows), np.int64)
        if index is not None:
            sizes = resources.allocatable[index, rows]
            free = np.maximum(sizes - resources.used[index, rows], 0)
        if "/" not in resource:
            return sizes, free
        for supply, at in self._supplies(rows):
            if resource in supply.counts:
                sizes[at], free[at] = supply.counts[resource]
        return sizes, free

    def _supplies(self, rows: Rows) -> Iterator[tuple[DeviceSupply, Rows]]:
        check = self._tables.claims_check(self._class)
        return iter(()) if check is None else check.supplies(self.ledger, rows)
