"""The ledger: usage of node resources, host ports and devices, by pod and by node.

`holdings` maps each pod UID to its `Holding`, and the columns hold the totals per node and device.
Every mutation updates both and appends the row to the change log. `check` verifies that they agree.

The ledger does not enforce capacity, because a real cluster may be overcommitted. Callers check
that a pod fits before placing it.
"""

from collections import Counter
from collections.abc import Hashable, Mapping, Sequence
from typing import Final

import msgspec
import numpy as np
import numpy.typing as npt

from springtide.base.taints import Taint
from springtide.model.affinity_scores import Labels
from springtide.model.changelog import ChangeLog
from springtide.model.claim_usage import HeldClaims
from springtide.model.columns import Bool, Int32, Int64, Interner, ResourceColumns, grow_array
from springtide.model.device import DeviceShare, DeviceView, Inventory
from springtide.model.device_columns import DeviceColumns
from springtide.model.node import HOSTNAME_LABEL, Node, NodeImage
from springtide.model.pod import HostPort
from springtide.model.pod_label_index import IndexedPod, PodLabelIndex
from springtide.model.quotas import QuotaTracker
from springtide.model.resource_claims import ClaimAllocation, HeldClaim
from springtide.model.resource_slices import ResourceSlice
from springtide.model.resources import AmountList, amount_list
from springtide.model.volumes import DiskVolume

INITIAL_ROWS = 64
COPIED_NODES_MAX: Final = 4096

VACANT_NODE: Final = Node(name="")
"""The placeholder in a vacant row; it has no capacity."""

ScoringDefaults = tuple[int, int]
"""Default requests used in scoring: millicores and bytes."""


class Holding(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The resources (including `pods: 1`), ports and device shares of one pod on one row.

    - `claims`: its PersistentVolumeClaims, as `namespace/name`; `disks`: its inline disks.
    - `volumes`: the existing volumes that this placement chose for unbound claims, by claim.
    - `indexed_pod`: without one, inter-pod constraints ignore the pod.
    - `device_claims`: its allocated DRA claims, whether the API shows them or a plan chose them.
    - `default_requests`: the cpu and memory that scoring assumes for containers without requests.
    - `charges`: its usage of the quota of `namespace`, if there is one.
    """

    uid: str
    row: int
    amounts: tuple[tuple[str, int], ...] = ()
    ports: tuple[HostPort, ...] = ()
    shares: tuple[tuple[str, tuple[DeviceShare, ...]], ...] = ()
    claims: tuple[str, ...] = ()
    disks: tuple[DiskVolume, ...] = ()
    indexed_pod: IndexedPod | None = None
    device_claims: tuple[HeldClaim, ...] = ()
    default_requests: ScoringDefaults | None = None
    namespace: str = ""
    charges: AmountList = ()
    volumes: tuple[tuple[str, str], ...] = ()


class Ledger:
    """The state of a cluster's nodes and devices, one row per node.

    Rows never move, and only the last of the `count` rows can be dropped. The creator sets
    `namespaces` (labels by namespace) and `quotas` before any query or holding.

    - `added_at`: the change log position at which each row's node was set.
    - `kubernetes_minor`: the version of the newest node so far. See `kubernetes_version`.
    - `is_template`: rows that copy a node group's template under another name.
    - `vacant`: rows whose node was removed and that can be reused.
    - `names_version`: a counter of changes to the mapping of names to rows.
    - `ports`, `claims`, `disks`: usage counts per row; `claim_users` counts over all rows.
    - `labelset` (without the hostname), `taintset`, `imageset`: interned codes, so that plugins
      evaluate each distinct set once. `hostname` is interned too; 0 means none.
    - `default_requests`: the summed default cpu and memory requests used in scoring.
    - `held_claims`: all allocated DRA claims. `held_volumes` counts the holdings' `volumes`.
    - `hami_nodes`: by family, the nodes and templates that HAMi manages, registered or not.
    - `device_slices`: the node-local ResourceSlices of the real nodes, by node name.
    """

    def __init__(self) -> None:
        self.count = 0
        self.rows: dict[str, int] = {}
        self.vacant: set[int] = set()
        self.names_version = 0
        self.names: list[str] = []
        self.nodes: list[Node] = []
        self.hostnames: list[str | None] = []
        self.added_at: Int64 = np.zeros(INITIAL_ROWS, np.int64)
        self.last_added_at = 0
        self.kubernetes_minor = 0
        self.unschedulable: Bool = np.zeros(INITIAL_ROWS, np.bool_)
        self.is_template: Bool = np.zeros(INITIAL_ROWS, np.bool_)
        self.taintset: Int32 = np.zeros(INITIAL_ROWS, np.int32)
        self.labelset: Int32 = np.zeros(INITIAL_ROWS, np.int32)
        self.imageset: Int32 = np.zeros(INITIAL_ROWS, np.int32)
        self.default_requests: Int64 = np.zeros((2, INITIAL_ROWS), np.int64)
        self.hostname: Int32 = np.zeros(INITIAL_ROWS, np.int32)
        self.known_hostnames: Interner[str | None] = Interner((None,))
        self.taintsets: Interner[tuple[Taint, ...]] = Interner()
        self.labelsets: Interner[tuple[tuple[str, str], ...]] = Interner()
        self.imagesets: Interner[tuple[NodeImage, ...]] = Interner()
        self.resources = ResourceColumns(INITIAL_ROWS)
        self.devices: dict[str, DeviceColumns] = {}
        self.ports: dict[int, dict[HostPort, int]] = {}
        self.claims: dict[int, dict[str, int]] = {}
        self.disks: dict[int, dict[DiskVolume, int]] = {}
        self.claim_users: dict[str, int] = {}
        self.holdings: dict[str, Holding] = {}
        self.namespaces: Mapping[str, Mapping[str, str]] = {}
        self.hami_nodes: Mapping[str, frozenset[str]] = {}
        self.device_slices: Mapping[str, tuple[ResourceSlice, ...]] = {}
        self.pod_index = PodLabelIndex(INITIAL_ROWS)
        self.held_claims = HeldClaims()
        self.held_volumes: Counter[tuple[str, str]] = Counter()
        self.quotas = QuotaTracker()
        self.changes = ChangeLog()
        self._shadowed_rows: dict[int, int] = {}
        self._copied: dict[int, tuple[Node, int]] = {}

    # Nodes

    def add_node(
        self, node: Node, inventories: Mapping[str, Inventory] | None = None, *, name: str = ""
    ) -> int:
        """Add a node and return its row. `name` overrides both its name and hostname."""
        row = self._new_row()
        self.names.append("")
        self.nodes.append(VACANT_NODE)
        self.hostnames.append(None)
        self._set_node(row, node, inventories or {}, name=name)
        return row

    def replace_node(
        self,
        row: int,
        node: Node,
        inventories: Mapping[str, Inventory] | None = None,
        *,
        name: str = "",
    ) -> None:
        """Replace the node of an idle or vacant row.

        Neither the old nor the new name may be in use by another row.
        """
        self._clear_node(row)
        assert (name or node.name) not in self.rows, name or node.name
        self._set_node(row, node, inventories or {}, name=name)

    def vacate(self, row: int) -> None:
        """Remove the node of an idle row, leaving the row for reuse."""
        assert row not in self.vacant, "the row has no node"
        self._clear_node(row)
        self._set_node(row, VACANT_NODE, {})
        del self.rows[VACANT_NODE.name]
        self.vacant.add(row)

    def name_override(self, row: int) -> str:
        """Return the row's name override, or an empty string if it has none."""
        node, name = self.nodes[row], self.names[row]
        is_default = name == node.name and self.hostnames[row] == node.labels.get(HOSTNAME_LABEL)
        return "" if is_default else name

    def inventories_at(self, row: int) -> dict[str, Inventory]:
        inventories = ((name, columns.inventory_at(row)) for name, columns in self.devices.items())
        return {name: inventory for name, inventory in inventories if inventory is not None}

    def slices_at(self, row: int) -> tuple[ResourceSlice, ...]:
        """Return the node-local ResourceSlices of a real node, or of a copy of a template."""
        return self.nodes[row].device_slices or self.device_slices.get(self.names[row], ())

    def _set_node(
        self, row: int, node: Node, inventories: Mapping[str, Inventory], *, name: str = ""
    ) -> None:
        label = node.labels.get(HOSTNAME_LABEL)
        shadowed = self.rows.get(name or node.name)
        if shadowed is not None:
            self._shadowed_rows[row] = shadowed
        self.rows[name or node.name] = row
        if self.names[row] != (name or node.name):
            self.names_version += 1
        self.names[row] = name or node.name
        self.nodes[row] = node
        if node.kubelet_minor > self.kubernetes_minor:  # noqa: PLR1730 - saves a call for each node
            self.kubernetes_minor = node.kubelet_minor
        self.hostnames[row] = name or label
        self.hostname[row] = self.known_hostnames.code(name or label)
        self.added_at[row] = self.last_added_at = self.changes.position
        self.unschedulable[row] = node.is_unschedulable
        self.is_template[row] = name not in {"", node.name}
        self.taintset[row] = self.taintsets.code(node.taints)
        self.labelset[row] = self._labelset_of(node, is_copy=bool(name))
        self.imageset[row] = self.imagesets.code(node.images)
        self.resources.set_row(row, amount_list(node.allocatable))
        for family, inventory in inventories.items():
            self.device_columns(family).set_row(row, inventory)
        self.changes.append(row)

    def _labelset_of(self, node: Node, *, is_copy: bool) -> int:
        """Return the code of a node's labels. A template is copied many times, so its code is kept."""
        if known := self._copied.get(id(node)):
            return known[1]
        code = self.labelsets.code(labels_without_hostname(node))
        if is_copy:
            if len(self._copied) >= COPIED_NODES_MAX:
                self._copied.clear()
            self._copied[id(node)] = node, code
        return code

    def _clear_node(self, row: int) -> None:
        """Remove a row's name mapping and devices."""
        self._assert_idle(row)
        if row in self.vacant:
            self.vacant.discard(row)
        else:
            assert row not in self._shadowed_rows, "another row has this name too"
            assert row not in self._shadowed_rows.values(), "another row has this name too"
            del self.rows[self.names[row]]
        for columns in self.devices.values():
            columns.set_row(row, None)

    def _assert_idle(self, row: int) -> None:
        assert not self.resources.used[:, row].any(), "the row still has holdings"
        for columns in self.devices.values():
            assert not columns.used[:, row].any(), "devices are held on the row"

    def drop_last_node(self) -> None:
        """Remove the most recently added row, which must be idle."""
        row = self.count - 1
        assert row not in self.vacant, "the row has no node"
        shadowed = self._shadowed_rows.pop(row, None)
        if shadowed is None:
            del self.rows[self.names[row]]
        else:
            self.rows[self.names[row]] = shadowed
        self.names_version += 1
        for per_row in (self.names, self.nodes, self.hostnames):
            per_row.pop()
        for columns in self.devices.values():
            columns.set_row(row, None)
        self.count = row
        self.changes.append(row)

    def device_columns(self, family: str) -> DeviceColumns:
        """Return the family's columns, creating them on first use."""
        columns = self.devices.get(family)
        if columns is None:
            columns = self.devices[family] = DeviceColumns(family, len(self.added_at))
        return columns

    def is_registered(self, family: str, rows: npt.NDArray[np.intp]) -> Bool:
        """Return which of these rows have registered devices of a family."""
        columns = self.devices.get(family)
        return np.zeros(len(rows), np.bool_) if columns is None else columns.kind.take(rows) >= 0

    def view(self, row: int, family: str) -> DeviceView | None:
        """Return a node's devices of a family with their usage, or None if it has none."""
        columns = self.devices.get(family)
        return None if columns is None else columns.view(row)

    def anti_affinity_against(self, namespace: str, labels: Labels) -> list[int]:
        """Return the codes in `pod_index` of the terms with which pods have avoided such a pod."""
        return self.pod_index.terms_against(namespace, labels, self.namespaces.get(namespace, {}))

    # Holdings

    def hold(self, holding: Holding) -> None:
        """Record a pod's holding; its UID must not have one yet."""
        assert holding.uid not in self.holdings, holding.uid
        self.holdings[holding.uid] = holding
        self._count(holding, sign=1)

    def hold_all(self, holdings: Sequence[Holding]) -> None:
        """Like `hold`, but in bulk."""
        shares: dict[str, list[tuple[int, DeviceShare]]] = {}
        for holding in holdings:
            assert holding.uid not in self.holdings, holding.uid
            self.holdings[holding.uid] = holding
            for family, pod_shares in holding.shares:
                pairs = shares.setdefault(family, [])
                for share in pod_shares:
                    pairs.append((holding.row, share))
        for family, pairs in shares.items():
            self.device_columns(family).add_usage_bulk(pairs)
        self._count_all(holdings, 1)

    def hold_copies(self, copies: Sequence[Holding]) -> None:
        """Like `hold_all`, for holdings that differ only in UID and row and have no device shares."""
        count = len(self.holdings)
        self.holdings.update({holding.uid: holding for holding in copies})
        assert len(self.holdings) == count + len(copies), "a UID has a holding already"
        self._count_copies(copies, 1)

    def release_copies(self, copies: Sequence[Holding]) -> None:
        """Undo `hold_copies`."""
        for holding in copies:
            del self.holdings[holding.uid]
        self._count_copies(copies, -1)

    def _count_copies(self, copies: Sequence[Holding], sign: int) -> None:
        first, rows = copies[0], np.array([holding.row for holding in copies], np.intp)
        assert not first.shares
        self.resources.add_usage_bulk(rows, first.amounts, sign=sign)
        if first.default_requests is not None:
            for column, amount in zip(self.default_requests, first.default_requests, strict=True):
                np.add.at(column, rows, sign * amount)
        has_claims = first.claims or first.disks or first.device_claims
        if has_claims or first.ports or first.indexed_pod or first.charges:
            for holding in copies:
                self._count_keyed_usage(holding, sign)
        self.changes.extend(rows.astype(np.int32))

    def _count_all(self, holdings: Sequence[Holding], sign: int) -> None:
        """Count everything but device shares."""
        by_amounts: dict[AmountList, list[int]] = {}
        default_requests: dict[ScoringDefaults, list[int]] = {}
        amounts: AmountList | None = None
        rows: list[int] = []
        for holding in holdings:
            # Replicas follow each other and share their amounts, which are slow to hash.
            if holding.amounts is not amounts:
                amounts = holding.amounts
                rows = by_amounts.setdefault(amounts, [])
            rows.append(holding.row)
            self._count_keyed_usage(holding, sign)
            if holding.default_requests is not None:
                default_requests.setdefault(holding.default_requests, []).append(holding.row)
        for amounts, rows in by_amounts.items():
            self.resources.add_usage_bulk(rows, amounts, sign=sign)
        for requests, rows in default_requests.items():
            for column, amount in zip(self.default_requests, requests, strict=True):
                np.add.at(column, rows, sign * amount)
        self.changes.extend(np.array([holding.row for holding in holdings], np.int32))

    def release(self, uid: str) -> Holding:
        """Remove and return a pod's holding."""
        holding = self.holdings.pop(uid)
        self._count(holding, sign=-1)
        return holding

    def release_all(self, uids: Sequence[str]) -> list[Holding]:
        """Like `release`, but in bulk."""
        holdings = [self.holdings.pop(uid) for uid in uids]
        self._count_all(holdings, -1)
        for holding in holdings:
            for family, shares in holding.shares:
                self.device_columns(family).add_usage(holding.row, shares, sign=-1)
        return holdings

    def close(self, row: int, family: str, uid: str, reason: str) -> None:
        """Block a row for this family while the allocation of pod `uid` is unknown."""
        self.device_columns(family).closed.setdefault(row, {})[uid] = reason
        self.changes.append(row)

    def reopen(self, row: int, family: str, uid: str) -> None:
        """Undo `close` for this pod."""
        closed = self.device_columns(family).closed
        closed[row].pop(uid)
        if not closed[row]:
            del closed[row]
        self.changes.append(row)

    def keep_claims(self, claims: Mapping[str, ClaimAllocation]) -> None:
        """Set the allocated claims, by key, that releasing pods does not free."""
        if claims != self.held_claims.kept:
            self.held_claims.keep(claims)
            self.changes.extend(np.arange(self.count, dtype=np.int32))

    def mark_quotas_changed(self) -> None:
        """Invalidate caches after a quota change that is not tied to any row."""
        if self.count:
            self.changes.append(0)

    def _count(self, holding: Holding, *, sign: int) -> None:
        row = holding.row
        self.resources.add_usage(row, holding.amounts, sign=sign)
        self._count_keyed_usage(holding, sign)
        if holding.default_requests is not None:
            for index, amount in enumerate(holding.default_requests):
                self.default_requests[index, row] += sign * amount
        for family, shares in holding.shares:
            self.device_columns(family).add_usage(row, shares, sign=sign)
        self.changes.append(row)

    def _count_keyed_usage(self, holding: Holding, sign: int) -> None:
        """Update the usage that is stored in dictionaries rather than columns."""
        if holding.ports:
            _tally(self.ports, holding.row, holding.ports, sign)
        if holding.claims or holding.disks or holding.device_claims:
            self._count_claims(holding, sign)
        if holding.indexed_pod is not None:
            self.pod_index.count(holding.row, holding.indexed_pod, sign=sign)
        if holding.charges:
            self.quotas.count(holding.namespace, holding.charges, sign=sign)

    def _count_claims(self, holding: Holding, sign: int) -> None:
        for held in holding.device_claims:
            self.held_claims.count(held, sign=sign)
        for pair in holding.volumes:
            if users := self.held_volumes.pop(pair, 0) + sign:
                self.held_volumes[pair] = users
        _tally(self.claims, holding.row, holding.claims, sign)
        _tally(self.disks, holding.row, holding.disks, sign)
        for claim in holding.claims:
            users = self.claim_users.pop(claim, 0) + sign
            if users:
                self.claim_users[claim] = users

    def _new_row(self) -> int:
        row = self.count
        if row == len(self.added_at):
            rows = 2 * row
            self.added_at = grow_array(self.added_at, rows)
            self.unschedulable = grow_array(self.unschedulable, rows)
            self.is_template = grow_array(self.is_template, rows)
            self.taintset = grow_array(self.taintset, rows)
            self.labelset = grow_array(self.labelset, rows)
            self.imageset = grow_array(self.imageset, rows)
            self.default_requests = grow_array(self.default_requests, rows, axis=1)
            self.hostname = grow_array(self.hostname, rows)
            self.pod_index.grow(rows)
            self.resources.grow(rows)
            for columns in self.devices.values():
                columns.grow(rows)
        self.count = row + 1
        return row

    # Invariants

    def check(self) -> None:
        """Assert that the columns equal the sum of the holdings."""
        fresh = self._rebuild()
        assert (self.resources.used >= 0).all(), "a resource is released twice"
        width = len(fresh.resources.used)
        assert (self.resources.used[:width, : self.count] == fresh.resources.used).all()
        assert not self.resources.used[width:].any()
        assert (
            self.default_requests[:, : self.count] == fresh.default_requests[:, : self.count]
        ).all()
        assert self.ports == fresh.ports
        assert self.claims == fresh.claims
        assert self.disks == fresh.disks
        assert self.claim_users == fresh.claim_users
        assert self.held_volumes == fresh.held_volumes
        self.pod_index.check(fresh.pod_index)
        assert self.held_claims.counts() == fresh.held_claims.counts()
        assert self.quotas.counts() == fresh.quotas.counts(), "quota usage has drifted"
        for family, columns in self.devices.items():
            _check_devices(columns, fresh.devices[family], self.count)

    def _rebuild(self) -> Ledger:
        fresh = Ledger()
        fresh.quotas = self.quotas.copy_without_holdings()
        fresh.keep_claims(self.held_claims.kept)
        for name in self.resources.names.values:
            fresh.resources.index(name)
        for row, node in enumerate(self.nodes):
            fresh.add_node(node, self.inventories_at(row), name=self.names[row])
        for family in self.devices:
            fresh.device_columns(family)
        for holding in self.holdings.values():
            fresh.hold(holding)
        fresh.resources.used = fresh.resources.used[:, : self.count]
        return fresh

    def overcommitted(self) -> list[str]:
        """List overcommitted items as `node/resource` or `node/family/position`."""
        items = []
        resources = self.resources
        over = resources.used[:, : self.count] > resources.allocatable[:, : self.count]
        for index, row in zip(*np.nonzero(over), strict=True):
            items.append(f"{self.names[row]}/{resources.names.values[index]}")
        for family, columns in self.devices.items():
            over = (columns.memory_used > columns.memory_total) | (
                columns.slots_used > columns.slots_total
            )
            for row, position in zip(*np.nonzero(over), strict=True):
                items.append(f"{self.names[row]}/{family}/{position}")
        return items


def has_unique_hosts(ledger: Ledger) -> bool:
    """Return whether no nodes share the value of the hostname label, which makes them one host."""
    return bool(np.bincount(ledger.hostname[: ledger.count])[1:].max(initial=0) <= 1)


def labels_without_hostname(node: Node) -> tuple[tuple[str, str], ...]:
    """Return sorted labels without the hostname, so that nodes can share them."""
    return tuple(sorted(item for item in node.labels.items() if item[0] != HOSTNAME_LABEL))


def _tally[ItemT: Hashable](
    tallies: dict[int, dict[ItemT, int]], row: int, items: Sequence[ItemT], sign: int
) -> None:
    """Add `sign` to each item's count on a row, deleting empty entries."""
    if not items:
        return
    used = Counter(tallies.pop(row, {}))
    for item in items:
        used[item] += sign
    used = +used
    if used:
        tallies[row] = dict(used)


def _check_devices(columns: DeviceColumns, fresh: DeviceColumns, count: int) -> None:
    for name in ("memory_used", "cores_used", "slots_used", "opaque"):
        counted, expected = getattr(columns, name)[:count], getattr(fresh, name)[:count]
        assert (counted >= 0).all(), f"{columns.family} {name} is released twice"
        width = expected.shape[1]
        assert (counted[:, :width] == expected).all(), f"{columns.family} {name} has drifted"
        assert not counted[:, width:].any(), f"{columns.family} {name} has drifted"
    summed = columns.used[:3, :count].sum(axis=2)
    assert (columns.used_sums[:, :count] == summed).all(), f"{columns.family} sums have drifted"
    assert (columns.load[:count] == fresh.load[:count]).all(), f"{columns.family} load has drifted"
    assert columns.tenants == fresh.tenants, f"{columns.family} tenants have drifted"
    assert columns.occupied == fresh.occupied, f"{columns.family} MIG placements have drifted"
