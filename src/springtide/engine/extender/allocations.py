"""Device allocations by pod and node, mirrored in the ledger.

A pod counts against its namespace quota even if its node or devices are unknown. When a node's
inventory changes, its allocations are applied again; those on unregistered devices are ignored.
"""

from collections.abc import Iterable, Mapping

import msgspec

from springtide.engine.devices.family import DeviceFamily
from springtide.engine.placement.kubelet import (
    kubelet_amounts,
    kubelet_resources,
    overcommitted_resource,
)
from springtide.model.device import Allocation, DeviceShare, Inventory
from springtide.model.ledger import Holding, Ledger
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from springtide.model.resources import AmountList

BlockedFamilies = tuple[tuple[str, str], ...]
"""(family, reason) pairs for families whose usage on a node is unknown."""


class PodAllocation(msgspec.Struct, frozen=True, kw_only=True):
    """One pod's allocations. Without a node, they count only against its quota.

    `amounts` are the device requests that the node's kubelet counts. A pod on a node with a stock
    device plugin has only those. Devices that a stray pod has taken have no namespace.
    """

    uid: str
    namespace: str
    node: str
    allocations: tuple[Allocation, ...] = ()
    blocked: BlockedFamilies = ()
    amounts: AmountList = ()


class AllocationStore:
    """All allocations. No other component may write holdings to the ledger."""

    def __init__(self, ledger: Ledger, families: Mapping[str, DeviceFamily]) -> None:
        self.ledger = ledger
        self._families = families
        self._kubelet_resources = kubelet_resources(*families.values())
        self._by_uid: dict[str, PodAllocation] = {}
        self._by_node: dict[str, set[str]] = {}

    def __contains__(self, uid: str) -> bool:
        return uid in self._by_uid

    def get(self, uid: str) -> PodAllocation | None:
        return self._by_uid.get(uid)

    def all(self) -> Iterable[PodAllocation]:
        return self._by_uid.values()

    def on(self, node: str) -> Iterable[str]:
        """Return the UIDs of the pods that hold devices of a node."""
        return self._by_node.get(node, ())

    def amounts_of(self, pod: Pod) -> AmountList:
        """Return the pod's device requests that a kubelet counts."""
        return kubelet_amounts(pod.spec, self._kubelet_resources)

    def hold(self, entry: PodAllocation) -> None:
        """Add the allocation of a pod that has none."""
        assert entry.uid not in self._by_uid, entry.uid
        self._by_uid[entry.uid] = entry
        self._by_node.setdefault(entry.node, set()).add(entry.uid)
        self._charge(entry)

    def update(self, entry: PodAllocation) -> None:
        """Set a pod's allocation. The ledger is untouched if the usage stays the same, as at a bind."""
        before, holding = self._by_uid.get(entry.uid), self.ledger.holdings.get(entry.uid)
        if (
            before is not None
            and holding is not None
            and (before.node, before.blocked) == (entry.node, entry.blocked)
            and holding == self._holding(entry, holding.row)
        ):
            self._by_uid[entry.uid] = entry
        else:
            self.release(entry.uid)
            self.hold(entry)

    def release(self, uid: str) -> PodAllocation | None:
        """Remove and return a pod's allocation, if any."""
        entry = self._by_uid.pop(uid, None)
        if entry is not None:
            uids = self._by_node[entry.node]
            uids.discard(uid)
            if not uids:
                del self._by_node[entry.node]
            self._uncharge(entry)
        return entry

    def has_usable_node(self, uid: str) -> bool:
        """Return whether a pod's node has usable devices of each family in its allocation."""
        entry, holding = self._by_uid[uid], self.ledger.holdings.get(uid)
        return holding is not None and len(holding.shares) == len(entry.allocations)

    def overcommitted_device(self, uid: str) -> str:
        """Return the ID or the resource of an overcommitted device of the pod, or ''."""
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
        return overcommitted_resource(self.ledger, dict(holding.amounts), holding.row)

    def set_node(
        self,
        node: Node,
        inventories: Mapping[str, Inventory],
        blocked: BlockedFamilies,
        *,
        is_stock: bool = False,
    ) -> None:
        """Set a node's inventories and blocked families, and reapply its allocations."""
        pods = self._uncharge_node(node.name)
        row = self.ledger.rows.get(node.name)
        if not inventories and not blocked and not is_stock:
            if row is not None:
                self.ledger.vacate(row)
        elif row is not None or self.ledger.vacant:
            target_row = min(self.ledger.vacant) if row is None else row
            self.ledger.replace_node(target_row, node, inventories)
        else:
            self.ledger.add_node(node, inventories)
        for family, reason in blocked:
            self.ledger.close(self.ledger.rows[node.name], family, "", reason)
        for entry in pods:
            self._charge(entry)

    def remove_node(self, node: str) -> None:
        """Remove a node's devices."""
        self.set_node(Node(name=node), {}, ())

    def _uncharge_node(self, node: str) -> list[PodAllocation]:
        pods = [self._by_uid[uid] for uid in sorted(self._by_node.get(node, ()))]
        for entry in pods:
            self._uncharge(entry)
        return pods

    def _charge(self, entry: PodAllocation) -> None:
        row = self.ledger.rows.get(entry.node)
        if row is None:
            self.ledger.quotas.add_on_unknown_node(entry.namespace, self.charges(entry.allocations))
            self.ledger.mark_quotas_changed()
            return
        self.ledger.hold(self._holding(entry, row))
        for family, reason in entry.blocked:
            self.ledger.close(row, family, entry.uid, reason)

    def _holding(self, entry: PodAllocation, row: int) -> Holding:
        return Holding(
            uid=entry.uid,
            row=row,
            amounts=entry.amounts,
            shares=self._shares(entry.allocations, row),
            namespace=entry.namespace,
            charges=self.charges(entry.allocations),
        )

    def _uncharge(self, entry: PodAllocation) -> None:
        if entry.uid not in self.ledger.holdings:
            self.ledger.quotas.remove_on_unknown_node(
                entry.namespace, self.charges(entry.allocations)
            )
            self.ledger.mark_quotas_changed()
            return
        row = self.ledger.release(entry.uid).row
        for family, _ in entry.blocked:
            self.ledger.reopen(row, family, entry.uid)

    def _shares(
        self, allocations: Iterable[Allocation], row: int
    ) -> tuple[tuple[str, tuple[DeviceShare, ...]], ...]:
        inventories = self.ledger.inventories_at(row)
        return tuple(
            (item.family, self._families[item.family].shares(item, inventories[item.family]))
            for item in allocations
            if item.family in inventories
        )

    def charges(self, allocations: Iterable[Allocation]) -> AmountList:
        """Return the quota charges of these allocations."""
        return tuple(
            pair for item in allocations for pair in self._families[item.family].charges(item)
        )


def blocked_family(family: str, rejection: Rejection) -> tuple[str, str]:
    """Block a family because an allocation cannot be decoded."""
    return family, rejection.text
