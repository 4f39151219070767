"""Device allocations by pod and node, mirrored in the ledger.

A pod counts against its namespace quota even if its node or devices are unknown. When a node's
inventory changes, its allocations are applied again; those on unregistered devices are ignored.
"""

from collections.abc import Iterable, Mapping

import msgspec

from springtide.engine.devices.family import DeviceFamily
from springtide.model.device import Allocation, DeviceShare, Inventory
from springtide.model.ledger import Holding, Ledger
from springtide.model.node import Node
from springtide.model.rejection import Rejection
from springtide.model.resources import AmountList

BlockedFamilies = tuple[tuple[str, str], ...]
"""(family, reason) pairs for families whose usage on a node is unknown."""


class PodAllocation(msgspec.Struct, frozen=True, kw_only=True):
    """One pod's allocations. Without a node, they count only against its quota."""

    uid: str
    namespace: str
    node: str
    allocations: tuple[Allocation, ...] = ()
    closures: BlockedFamilies = ()


class AllocationStore:
    """All allocations. No other component may write holdings to the ledger."""

    def __init__(self, ledger: Ledger, families: Mapping[str, DeviceFamily]) -> None:
        self.ledger = ledger
        self._families = families
        self._held: dict[str, PodAllocation] = {}
        self._on: dict[str, set[str]] = {}

    def __contains__(self, uid: str) -> bool:
        return uid in self._held

    def get(self, uid: str) -> PodAllocation | None:
        return self._held.get(uid)

    def all(self) -> Iterable[PodAllocation]:
        return self._held.values()

    def on(self, node: str) -> Iterable[str]:
        """Return the UIDs of the pods that hold devices of a node."""
        return self._on.get(node, ())

    def hold(self, held: PodAllocation) -> None:
        """Add the allocation of a pod that has none."""
        assert held.uid not in self._held, held.uid
        self._held[held.uid] = held
        self._on.setdefault(held.node, set()).add(held.uid)
        self._book(held)

    def update(self, held: PodAllocation) -> None:
        """Set a pod's allocation. The ledger is untouched if the usage stays the same, as at a bind."""
        before, booked = self._held.get(held.uid), self.ledger.holdings.get(held.uid)
        if (
            before is not None
            and booked is not None
            and (before.node, before.closures) == (held.node, held.closures)
            and booked == self._holding(held, booked.row)
        ):
            self._held[held.uid] = held
        else:
            self.release(held.uid)
            self.hold(held)

    def release(self, uid: str) -> PodAllocation | None:
        """Remove and return a pod's allocation, if any."""
        held = self._held.pop(uid, None)
        if held is not None:
            own = self._on[held.node]
            own.discard(uid)
            if not own:
                del self._on[held.node]
            self._unbook(held)
        return held

    def exceeded(self, uid: str) -> str:
        """Return the ID of an overcommitted device of the pod, or an empty string."""
        holding = self.ledger.holdings.get(uid)
        if holding is None:
            return ""
        for family, shares in holding.shares:
            columns = self.ledger.devices[family]
            inventory = self.ledger.inventories_at(holding.row)[family]
            for share in shares:
                device = inventory.devices[share.position]
                memory_mib, _, slots, _ = columns.used[:, holding.row, share.position].tolist()
                if slots > device.slots or memory_mib > device.memory_mib:
                    return device.id
        return ""

    def seat(
        self, node: Node, inventories: Mapping[str, Inventory], closed: BlockedFamilies
    ) -> None:
        """Set a node's inventories and blocked families, and reapply its allocations."""
        pods = self._unbooked(node.name)
        row = self.ledger.rows.get(node.name)
        if not inventories and not closed:
            if row is not None:
                self.ledger.vacate(row)
        elif row is not None or self.ledger.vacant:
            place = min(self.ledger.vacant) if row is None else row
            self.ledger.renew_node(place, node, inventories)
        else:
            self.ledger.add_node(node, inventories)
        for family, reason in closed:
            self.ledger.close(self.ledger.rows[node.name], family, "", reason)
        for held in pods:
            self._book(held)

    def unseat(self, node: str) -> None:
        """Remove a node's devices."""
        self.seat(Node(name=node), {}, ())

    def _unbooked(self, node: str) -> list[PodAllocation]:
        pods = [self._held[uid] for uid in sorted(self._on.get(node, ()))]
        for held in pods:
            self._unbook(held)
        return pods

    def _book(self, held: PodAllocation) -> None:
        row = self.ledger.rows.get(held.node)
        if row is None:
            self.ledger.quotas.stand(held.namespace, self.charges(held.allocations))
            self.ledger.log_quotas()
            return
        self.ledger.hold(self._holding(held, row))
        for family, reason in held.closures:
            self.ledger.close(row, family, held.uid, reason)

    def _holding(self, held: PodAllocation, row: int) -> Holding:
        return Holding(
            uid=held.uid,
            row=row,
            shares=self._shares(held.allocations, row),
            namespace=held.namespace,
            charges=self.charges(held.allocations),
        )

    def _unbook(self, held: PodAllocation) -> None:
        if held.uid not in self.ledger.holdings:
            self.ledger.quotas.unstand(held.namespace, self.charges(held.allocations))
            self.ledger.log_quotas()
            return
        row = self.ledger.release(held.uid).row
        for family, _ in held.closures:
            self.ledger.reopen(row, family, held.uid)

    def _shares(
        self, allocations: Iterable[Allocation], row: int
    ) -> tuple[tuple[str, tuple[DeviceShare, ...]], ...]:
        inventories = self.ledger.inventories_at(row)
        return tuple(
            (each.family, self._families[each.family].shares(each, inventories[each.family]))
            for each in allocations
            if each.family in inventories
        )

    def charges(self, allocations: Iterable[Allocation]) -> AmountList:
        """Return the quota charges of these allocations."""
        return tuple(
            pair for each in allocations for pair in self._families[each.family].charges(each)
        )


def blocked_family(family: str, refusal: Rejection) -> tuple[str, str]:
    """Block a family because an allocation cannot be decoded."""
    return family, refusal.text
