"""Proves that a pod finds a node, in whichever order other pods come and wherever they are placed.

kube-scheduler may put a pod on any node that it fits, so a small pod can spoil the room of a large
one. But the others can close only so many of a pod's feasible nodes: by using up a resource, by
taking a port, a volume slot or a device, or by filling a topology domain. The bounds are sufficient,
not necessary.
"""

from collections import defaultdict
from collections.abc import Container, Hashable, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Final

import msgspec
import numpy as np
import numpy.typing as npt

from springtide.base.resource_names import CPU
from springtide.base.selectors import MalformedSelectorError
from springtide.base.selectors.index import LabelSetIndex
from springtide.engine.placement.account import Account
from springtide.engine.placement.classes import PodClass, main_resource, without_constraints
from springtide.engine.placement.table import DEVICES, FITS, ClassTable
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.inter_pod_affinity import scope_of
from springtide.engine.scheduler.framework.pod_topology_spread import (
    PodTopologySpread,
    count_matching,
    spread_selector,
)
from springtide.engine.scheduler.framework.topology import Codes, topology_domains
from springtide.model.columns import Bool, Int64, Interner, Rows, dot, sorted_unique
from springtide.model.ledger import has_unique_hosts
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.pod_label_index import PodScope

_Floats = npt.NDArray[np.float64]

_UNCOUNTED_PLACES: Final = 1e9
"""A resource that a node does not count has room for any number of pods."""
_ZONES_MAX: Final = 16
"""A spread constraint with at most this many domains is also checked domain by domain."""


class _DomainLimit(msgspec.Struct, frozen=True, kw_only=True):
    """`competitors` pods may enter a topology's domains; each closes after `slots` of them.

    For a spread constraint, one of the `eligible` domains is always open. For anti-affinity,
    `closing` marks the competitors' classes, of which one pod is enough.
    """

    codes: Codes
    slots: Int64
    competitors: int
    eligible: Sequence[int] = ()
    closing: Bool | None = None

    def closed_rows(self, rows: Rows) -> int:
        """Return how many of these rows the competitors can close at most."""
        sizes = np.bincount(self.codes[rows], minlength=len(self.slots))
        costs = np.sort(self.slots[sizes > 0]).cumsum()
        return int(np.sort(sizes)[::-1][: costs.searchsorted(self.competitors, "right")].sum())


class _Shape(msgspec.Struct, frozen=True, kw_only=True):
    """Pods that fit the `usable` rows now, or may fit them later.

    If they claim a plain number of DRA cards, `cards` is the code of those, and otherwise 0. With
    `shares_pool`, they use up something that belongs to no single node.
    """

    usable: Bool
    has_claims: bool
    cards: int
    card_count: int
    may_fail: bool
    shares_pool: bool


def always_fit(
    counts: Mapping[PodClass, int],
    tables: ClassTables,
    allowed: Bool,
    only: Container[PodClass] | None = None,
) -> bool:
    """Return True only if these numbers of pods fit the allowed rows however they are placed.

    With `only`, the pods of other classes may stay pending.
    """
    bounds, pods = RoomBounds(list(counts), tables), np.array(list(counts.values()), np.int64)
    for index, pod_class in enumerate(counts):
        if only is None or pod_class in only:
            others = pods.copy()
            others[index] -= 1
            if not bounds.always_fits(index, others, allowed):
                return False
    return True


class RoomBounds:
    """Bounds for a fixed list of classes, which methods refer to by index.

    The pods of a class can go only to its entry of `confined`, if that is given.

    - `unconstrained`: the classes without inter-pod constraints.
    - `is_local` [K]: placing the class changes nothing for other nodes, and no other node matters.
    - `may_fail` [K]: other pods may lead one of the class's DRA selectors to an error.
    - `competes` [K, K]: placing one class can take a node from the other.
    """

    def __init__(
        self, classes: Sequence[PodClass], tables: ClassTables, confined: Sequence[Bool] = ()
    ) -> None:
        self._classes = classes
        self._tables = tables
        self._ledger = tables.ledger
        self._matches: dict[PodScope, Bool] = {}
        self.unconstrained = [without_constraints(pod_class) for pod_class in classes]

        # 1. What a pod takes on its own node. Classes that differ only in names, labels and rules
        #    have one shape, which is read once.
        codes: Interner[PodClass] = Interner()
        shape_of = np.array([codes.code(tables.local_class(item)) for item in self.unconstrained])
        self._cards = Interner[tuple[str, str] | None]((None,))
        shapes = [self._read_shape(pod_class) for pod_class in codes.values]
        own = [shapes[code] for code in shape_of.tolist()]
        self._sizes = self._size_table(codes.values, shapes)[shape_of]
        self._cards_of = np.array([shape.cards for shape in own])
        self._has_claims = np.array([shape.has_claims for shape in own])
        self._volumes = np.array([len(item.claims) + len(item.disks) for item in classes])
        self._exclusive = np.array(
            [(bool(item.ports), bool(item.disks), bool(item.device_requests)) for item in classes]
        )

        # 2. Where it can go: class `k` can use the rows `_usable[_reach_of[k]]`.
        self._usable: Bool = np.array([shape.usable for shape in shapes])
        self._reach_of: Rows = shape_of
        if confined:
            rows: Bool = self._usable[shape_of] & confined
            masks: Interner[bytes] = Interner()
            self._reach_of = np.array([masks.code(mask.tobytes()) for mask in rows])
            self._usable = np.array([np.frombuffer(mask, np.bool_) for mask in masks.values])
        usable = self._usable.astype(np.float32)
        overlaps = dot(usable, usable.T) > 0
        self.competes: Bool = overlaps.take(self._reach_of, axis=1)[self._reach_of]

        # 3. What links it to pods on other nodes.
        self.may_fail = [shape.may_fail for shape in own]
        self._shares_pool = np.array([shape.shares_pool for shape in own])
        self.is_local = ~self._shares_pool
        self.competes |= np.outer(self._shares_pool, self._shares_pool)
        self._unspread = list(classes)
        self._anti_affinity: dict[str, Bool] = defaultdict(lambda: np.zeros_like(self.competes))
        self._scopes: dict[int, list[PodScope]] = {}
        self._malformed: set[int] = set()
        for index, pod_class in enumerate(classes):
            if pod_class is not self.unconstrained[index]:
                self._unspread[index] = without_constraints(pod_class, "spread")
                try:
                    self._scopes[index] = self._read_constraints(index)
                except MalformedSelectorError:
                    self._malformed.add(index)

    def always_fits(
        self, index: int, others: Int64, allowed: Bool, places: Int64 | None = None
    ) -> bool:
        """Return whether a pod is sure to find an allowed row after `others` pods of each class.

        `places` are the numbers of its pods that the rows are known to take. They matter for
        devices that no amount describes, of which a row is otherwise taken to have one place.
        """
        others = others * self.competes[index]
        if not self._is_provable(index, others):
            return False
        rows, limits = self._rows(index, others, allowed), self._limits(index, others)
        for part in self._affinity_domains(index, others, rows):
            has_row = self._has_row_left(index, others, part, limits, places)
            if not (has_row or self._has_row_in_each_domain(index, others, part, limits, places)):
                return False
        return True

    def _is_provable(self, index: int, others: Int64) -> bool:
        info = self._classes[index].info
        return not (
            index in self._malformed
            or info.default_selector is not None
            or (len(info.spec.neighbours.affinity) > 1 and self._follows_first_pod(index, others))
            or (self._shares_pool[index] and others @ self._shares_pool)
            or (self.may_fail[index] and others @ self._has_claims)
        )

    def _follows_first_pod(self, index: int, others: Int64) -> bool:
        """The first pod of a group with affinity to itself chooses the domain for all."""
        info = self._classes[index].info
        terms = info.spec.neighbours.affinity
        matches = [self._matching(scope_of(term, info, self._ledger)) for term in terms]
        return bool(matches) and all(mask[index] and others @ mask for mask in matches)

    def _affinity_domains(self, index: int, others: Int64, rows: Rows) -> Iterator[Rows]:
        """Yield all rows, and then those of each domain that a first pod may choose."""
        yield rows
        if not self._follows_first_pod(index, others):
            return
        info = self._classes[index].info
        (term,) = info.spec.neighbours.affinity
        peers = (others > 0) & self._matching(scope_of(term, info, self._ledger))
        codes, _ = topology_domains(self._ledger, term.topology_key)
        domains = sorted_unique(codes[self._usable[self._reach_of[peers]].any(axis=0)])
        for domain in domains[domains > 0]:
            yield rows[codes[rows] == domain]

    def _rows(self, index: int, others: Int64, allowed: Bool) -> Rows:
        """Return allowed rows on which the class fits now, if it need not spread."""
        pod_class = self._unspread[index]
        rows = self._tables.candidates(pod_class)
        rows = rows[allowed[rows]]
        if not self._allocates_shares(index, rows):
            return rows
        # The table is optimistic about devices, and more rows than this are never needed.
        needed, confirmed = 2 * int(others.sum()) + 1, rows[:0]
        while len(rows) and len(confirmed) < needed:
            tried, rows = rows[:needed], rows[needed:]
            self._tables.confirm(pod_class, tried)
            fits = self._tables.table(pod_class).code[tried] == FITS
            confirmed = np.concatenate((confirmed, tried[fits]))
        return confirmed

    def _has_row_in_each_domain(
        self,
        index: int,
        others: Int64,
        rows: Rows,
        limits: Sequence[_DomainLimit],
        places: Int64 | None = None,
    ) -> bool:
        """Return whether a row is left whichever domain of a spread stays open."""
        for limit in limits:
            if 0 < len(limit.eligible) <= _ZONES_MAX:
                rest = [other for other in limits if other is not limit]
                domains = (rows[limit.codes[rows] == domain] for domain in limit.eligible)
                if all(self._has_row_left(index, others, own, rest, places) for own in domains):
                    return True
        return False

    def _has_row_left(
        self,
        index: int,
        others: Int64,
        rows: Rows,
        limits: Sequence[_DomainLimit],
        places: Int64 | None = None,
    ) -> bool:
        # 1. Whole domains may close. Beyond that, a pod closes no node but its own.
        for limit in limits:
            rows = rows[limit.slots[limit.codes[rows]] > 0]
        closed = sum(limit.closed_rows(rows) for limit in limits if limit.competitors)
        if len(rows) <= closed:
            return False
        if len(rows) > closed + others.sum():
            return True
        can_come = np.asarray(self._usable.take(rows, axis=1).any(axis=1))
        others = others * can_come[self._reach_of]
        for limit in limits:
            # The node of such a pod is closed with its domain, so its requests do not matter.
            if limit.closing is not None and limit.codes[rows].all():
                others = others * ~limit.closing
        if len(rows) > closed + others.sum():
            return True

        # 2. Some pods close a node by themselves. The rest must fill the nodes that are left.
        closed += self._closed_by_volumes(index, others)
        repels, takes_devices = self._repelling(index), self._taking_devices(index, rows)
        closes = repels | takes_devices
        columns = np.flatnonzero(self._sizes[index])
        needs, free = self._sizes[index, columns, None], self._free(index, columns, rows)
        left = len(rows) - closed - int(others @ closes)
        filling = np.flatnonzero(others * ~closes)
        if left > 0:
            sizes, largest = self._sizes[filling][:, columns], self._largest[columns][:, rows]
            if _cannot_fill(left, free - needs + 1, sizes, others[filling], largest):
                return True

        # 3. Count places instead of nodes, which is better if most pods are of this size.
        if repels[index]:
            counts = np.ones(len(rows))
        elif takes_devices[index]:
            counts = np.ones(len(rows)) if places is None else places[rows].astype(np.float64)
        else:
            counts = np.floor(free / needs).min(axis=0)
        is_equal = (self._request_of == self._request_of[index]) & ~repels
        left = np.sort(counts)[: max(len(rows) - closed, 0)].sum() - others @ is_equal
        if left <= 0:
            return False
        unequal = others * ~is_equal
        lost = self._places_lost(index, unequal, closes, rows=rows, places=counts, free=free)
        return bool(left > lost)

    def _places_lost(
        self, index: int, others: Int64, closes: Bool, *, rows: Rows, places: _Floats, free: _Floats
    ) -> float:
        """Return how many of the rows' `places` pods of other sizes can take at most."""
        columns, present = np.flatnonzero(self._sizes[index]), np.flatnonzero(others)
        needs, sizes = self._sizes[index, columns], self._sizes[present][:, columns]
        usable, reach = self._usable.take(rows, axis=1), self._reach_of[present]
        whole_node = (usable * places).max(axis=1)[reach]
        by_pod = np.minimum(whole_node, np.ceil(sizes / needs).max(axis=1))
        by_pod = others[present] * np.where(closes[present], whole_node, by_pod)
        # Pods that fit into what a node has to spare take no place, even if all of them go there.
        # That may hold for all that only fill a node, or for those without devices.
        lost = by_pod.sum()
        for is_small in (~closes[present], ~(closes | self._has_devices)[present]):
            spare = free.T - (others[present] * is_small) @ sizes
            kept = np.floor(spare / needs).min(axis=1).clip(0, places)
            is_exposed = usable[sorted_unique(reach[is_small])].any(axis=0)
            lost = min(lost, by_pod @ ~is_small + (places - kept) @ is_exposed)
        return float(lost)

    def _free(self, index: int, columns: Rows, rows: Rows) -> _Floats:
        """Return the free amounts [column, row] of what the class requests."""
        resources, cards = self._ledger.resources, self._cards.values[self._cards_of[index]]
        requested = columns if cards is None else columns[:-1]
        free = (resources.allocatable[requested] - resources.used[requested]).take(rows, axis=1)
        if cards is not None:
            account = Account(self._tables, self._unspread[index])
            free = np.vstack((free, account.free(cards[1], rows)))
        # A feasible node without enough of a resource is one on which it is not counted.
        needs = self._sizes[index, columns, None]
        return np.where(free < needs, needs * _UNCOUNTED_PLACES, free)

    def _repelling(self, index: int) -> Bool:
        """Return the classes of which one pod may keep this class off its node."""
        repels: Bool = (self._exclusive[:, :2] & self._exclusive[index, :2]).any(axis=1)
        if HOSTNAME_LABEL in self._anti_affinity:
            repels |= self._anti_affinity[HOSTNAME_LABEL][index] & self._has_unique_hosts
        return repels

    def _taking_devices(self, index: int, rows: Rows) -> Bool:
        """Return the classes that may take this class's devices in a way that no amount shows."""
        takes: Bool = self._exclusive[:, 2] & self._allocates_shares(index, rows)
        if self._has_claims[index]:
            # Claims for a number of the same cards only use up a resource.
            is_counted = (self._cards_of == self._cards_of[index]) & (self._cards_of > 0)
            takes |= self._has_claims & ~is_counted
        return takes

    def _closed_by_volumes(self, index: int, others: Int64) -> int:
        if not self._volumes[index]:
            return 0
        slots = max(1, self._free_volume_slots - self._volumes[index] + 1)
        # The pods of a class have the same volumes, which a node attaches once.
        if (others > 0) @ self._volumes < slots:
            return 0
        return int(others @ self._volumes // slots)

    def _allocates_shares(self, index: int, rows: Rows) -> bool:
        """Return whether the class takes HAMi devices on any of these rows."""
        requests = self._classes[index].device_requests
        return any(self._ledger.is_registered(request.family, rows).any() for request in requests)

    def _read_shape(self, pod_class: PodClass) -> _Shape:
        tables, count = self._tables, self._ledger.count
        table, has_claims = tables.table(pod_class), tables.claims_devices(pod_class)
        shares_devices = has_claims and tables.reads_other_nodes(pod_class)
        usable: Bool = table.code[:count] == FITS
        if shares_devices or self._may_gain_rows(table):
            usable = ~table.unresolvable_mask(count)
        elif pod_class.device_requests:
            # Devices are chosen greedily, so another pod may lead to a choice that fits.
            usable |= table.code[:count] >= DEVICES
        code, card_count = 0, 0
        if has_claims:
            account = Account(tables, pod_class)
            if cards := account.plain_cards():
                code, card_count = self._cards.code(cards), account.requested[cards[1]]
        shares_volumes = bool(pod_class.claims) and self._competes_for_volumes(table)
        return _Shape(
            usable=usable,
            has_claims=has_claims,
            cards=code,
            card_count=card_count,
            may_fail=shares_devices
            and tables.framework_of(pod_class).dra_plugin.may_fail(pod_class.info),
            shares_pool=bool(pod_class.quota_namespace) or shares_devices or shares_volumes,
        )

    def _may_gain_rows(self, table: ClassTable) -> bool:
        return table.prepared is None or not table.prepared.is_row_local

    def _competes_for_volumes(self, table: ClassTable) -> bool:
        """Return whether a pod may take the class's existing volume, or a claim for one pod only."""
        return table.prepared is None or not table.prepared.is_row_local

    def _size_table(self, classes: Sequence[PodClass], shapes: Sequence[_Shape]) -> _Floats:
        """Return the requests [shape, column], with the plain DRA cards in the last column."""
        resources = self._ledger.resources
        names = dict.fromkeys([name for item in classes for name, _ in item.amounts])
        columns = {name: resources.index(name) for name in names}
        sizes = np.zeros((len(classes), len(resources.names.values) + 1))
        for position, pod_class in enumerate(classes):
            for name, amount in pod_class.amounts:
                sizes[position, columns[name]] = amount
        sizes[:, -1] = [shape.card_count for shape in shapes]
        return sizes

    @cached_property
    def _largest(self) -> _Floats:
        """Return the largest request [column, row] of the classes that can use each row."""
        largest = np.zeros((self._sizes.shape[1], self._usable.shape[1]))
        sizes = np.zeros((len(self._usable), self._sizes.shape[1]))
        np.maximum.at(sizes, self._reach_of, self._sizes)
        for size, usable in zip(sizes, self._usable, strict=True):
            np.maximum(largest, size[:, None] * usable, out=largest)
        return largest

    @cached_property
    def _has_devices(self) -> Bool:
        has_devices: Bool = self._has_claims | [main_resource(c) != CPU for c in self._classes]
        return has_devices

    @cached_property
    def _request_of(self) -> Rows:
        """Return a code that is equal for classes whose pods take the same on a node."""
        codes: Interner[Hashable] = Interner()
        requests = [
            (item.amounts, item.device_requests, item.info.device_model, item.info.resolved_claims)
            for item in self._classes
        ]
        return np.array([codes.code(request) for request in requests])

    @cached_property
    def _has_unique_hosts(self) -> bool:
        return has_unique_hosts(self._ledger)

    def _read_constraints(self, index: int) -> list[PodScope]:
        """Record the class's conflicts, and return the pods that it counts beyond their own node."""
        info = self._classes[index].info
        constraints = info.spec.neighbours
        scopes = [scope_of(term, info, self._ledger) for term in constraints.affinity]
        selectors = [
            spread_selector(spread, dict(info.labels)) for spread in constraints.hard_spread
        ]
        selectors += filter(None, [info.default_selector])
        scopes += [PodScope(selector, frozenset({info.namespace})) for selector in selectors]
        for term in constraints.anti_affinity:
            scope, conflicts = (
                scope_of(term, info, self._ledger),
                self._anti_affinity[term.topology_key],
            )
            matching = np.flatnonzero(self._matching(scope))
            conflicts[index, matching] = conflicts[matching, index] = True
            if term.topology_key != HOSTNAME_LABEL or not self._has_unique_hosts:
                scopes.append(scope)
        for scope in scopes:
            is_counted = self._matching(scope)
            self.competes[index, is_counted] = self.competes[is_counted, index] = True
            self.is_local &= ~is_counted
            self.is_local[index] = False
        return scopes

    def _limits(self, index: int, others: Int64) -> list[_DomainLimit]:
        return [*self._anti_affinity_limits(index, others), *self._spread_limits(index, others)]

    def _anti_affinity_limits(self, index: int, others: Int64) -> Iterator[_DomainLimit]:
        for key, conflicts in self._anti_affinity.items():
            if key == HOSTNAME_LABEL and self._has_unique_hosts:
                continue
            if competitors := int(others @ conflicts[index]):
                codes, count = topology_domains(self._ledger, key)
                slots = np.ones(count, np.int64)
                slots[0] = competitors + 1  # Nodes without the label form no domain.
                yield _DomainLimit(
                    codes=codes, slots=slots, competitors=competitors, closing=conflicts[index]
                )

    def _spread_limits(self, index: int, others: Int64) -> Iterator[_DomainLimit]:
        info, ledger = self._classes[index].info, self._ledger
        if not (constraints := info.spec.neighbours.hard_spread):
            return
        masks = PodTopologySpread().counted(constraints, info, ledger)
        for constraint, counted in zip(constraints, masks, strict=True):
            codes, count = topology_domains(ledger, constraint.topology_key)
            selector = spread_selector(constraint, dict(info.labels))
            matching = self._matching(PodScope(selector, frozenset({info.namespace})))
            weights = self._staying(count_matching(selector, info, ledger))[counted]
            pods = np.bincount(codes[counted], weights, count).astype(np.int64)
            domains = sorted_unique(codes[counted])
            has_enough = len(domains) >= max(constraint.domains_min, 1)
            # The least count can only grow, which opens domains.
            least = pods[domains].min() if has_enough else 0
            slots = least + constraint.max_skew + 1 - int(matching[index]) - pods
            slots[0] = 0
            eligible = domains.tolist() if has_enough else []
            yield _DomainLimit(
                codes=codes, slots=slots, competitors=int(others @ matching), eligible=eligible
            )

    def _staying(self, pods: Int64) -> Int64:
        """Return how many of each row's pods still count when the new ones are placed."""
        return pods

    def _matching(self, scope: PodScope) -> Bool:
        if scope not in self._matches:
            mask = self._matches[scope] = np.zeros(len(self._classes), np.bool_)
            for index in self._label_index.candidates(scope.selector):
                info = self._classes[index].info
                mask[index] = scope.contains(info.namespace, dict(info.labels))
        return self._matches[scope]

    @cached_property
    def _label_index(self) -> LabelSetIndex:
        return LabelSetIndex(pod_class.info.labels for pod_class in self._classes)

    @property
    def _free_volume_slots(self) -> float:
        """Return how many more volumes every node can attach."""
        in_use = max(map(len, self._ledger.claims.values()), default=0)
        return self._attach_limit - in_use

    @cached_property
    def _attach_limit(self) -> float:
        storage = self._tables.framework.storage
        limits = (
            limit
            for node in (storage.csi_nodes.values() if storage else ())
            for _, limit in node.drivers
        )
        attached = max(map(len, storage.attached.values()), default=0) if storage else 0
        return min((limit for limit in limits if limit is not None), default=np.inf) - attached


def _cannot_fill(
    node_count: int, costs: _Floats, sizes: _Floats, counts: Int64, largest: _Floats
) -> bool:
    """Return whether `counts` [K] pods of `sizes` [K, R] are too few to fill `node_count` nodes.

    A node is full once the pods on it take its entry of `costs` [R, N] of any resource.
    `largest` [R, N] is the largest request that can come to each node.
    """
    totals = counts @ sizes
    largest = np.minimum(largest, sizes.max(axis=0, initial=0)[:, None])
    costs = np.where(costs > totals[:, None], np.inf, costs)
    # 1. Each resource fills at most the nodes on which it is scarcest.
    ascending = np.sort(costs, axis=1)
    if (ascending.cumsum(axis=1) <= totals[:, None]).sum() < node_count:
        return True
    # 2. A pod is on one node only, and is no larger than the largest.
    pods = np.ceil(costs / np.maximum(largest, 1)).min(axis=0)
    if np.sort(pods)[:node_count].sum() > counts.sum():
        return True
    # 3. The same, with each pod weighed by its largest share of a typical node.
    #    `np.median` is slow, and imports `numpy.ma`.
    capped, middle = np.minimum(ascending, totals[:, None] + 1), costs.shape[1] // 2
    typical = (capped[:, middle] + capped[:, -1 - middle]) / 2
    shares = (costs / typical[:, None]).min(axis=0)
    return bool(np.sort(shares)[:node_count].sum() > counts @ (sizes / typical).max(axis=1) + 1e-6)
