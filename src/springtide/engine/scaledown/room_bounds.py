"""Proves that a pod finds a node, wherever the other evicted pods are placed before it.

The others can close only so many of its feasible nodes: by using up a resource, by taking a port, a
volume slot or a device, or by filling a topology domain. The bounds are sufficient, not necessary.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import Final

import msgspec
import numpy as np

from springtide.base.selectors.index import LabelSetIndex
from springtide.engine.placement.account import Account, class_amounts
from springtide.engine.placement.classes import PodClass, without_constraints
from springtide.engine.placement.guarantee import cannot_fill
from springtide.engine.placement.table import FITS
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaledown.cordons import Cordons
from springtide.engine.scheduler.framework.inter_pod_affinity import scope_of
from springtide.engine.scheduler.framework.pod_topology_spread import (
    PodTopologySpread,
    count_matching,
    spread_selector,
)
from springtide.engine.scheduler.framework.topology import Codes, topology_domains
from springtide.model.columns import Bool, Int64, Interner, Rows, dot, sorted_unique
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.pod_label_index import PodQuery, PodScope

_ZONES_MAX: Final = 16
"""A spread constraint with at most this many domains is also checked domain by domain."""


class _DomainLimit(msgspec.Struct, frozen=True, kw_only=True):
    """`competitors` pods may enter a topology's domains; each closes after `slots` of them.

    For a spread constraint, one of the `eligible` domains is always open.
    """

    codes: Codes
    slots: Int64
    competitors: int
    eligible: Sequence[int] = ()

    def closed_rows(self, rows: Rows) -> int:
        """Return how many of these rows the competitors can close at most."""
        sizes = np.bincount(self.codes[rows], minlength=len(self.slots))
        costs = np.sort(self.slots[sizes > 0]).cumsum()
        return int(np.sort(sizes)[::-1][: costs.searchsorted(self.competitors, "right")].sum())


class RoomBounds:
    """Bounds for a fixed list of classes, which methods refer to by index.

    - `unconstrained`: the classes without inter-pod constraints.
    - `is_local` [K]: placing the class changes nothing for other nodes, and no other node matters.
    - `may_fail` [K]: other pods may lead one of the class's DRA selectors to an error.
    - `competes` [K, K]: placing one class can take a node from the other.

    It must be created before any node is cordoned.
    """

    def __init__(self, classes: Sequence[PodClass], tables: ClassTables, cordons: Cordons) -> None:
        self._cordons = cordons
        self._classes = classes
        self._tables = tables
        self._ledger = ledger = tables.ledger
        self._spread = PodTopologySpread()
        self._matches: dict[PodScope, Bool] = {}
        self._label_index = LabelSetIndex(pod_class.info.labels for pod_class in classes)
        self._unspread = [without_constraints(pod_class, "spread") for pod_class in classes]
        self.unconstrained = [without_constraints(pod_class) for pod_class in classes]
        cells = [
            (index, ledger.resources.index(name), amount)
            for index, pod_class in enumerate(classes)
            for name, amount in class_amounts(pod_class).items()
        ]
        self._sizes = np.zeros((len(classes), len(ledger.resources.names.values)))
        for index, column, amount in cells:
            self._sizes[index, column] = amount
        self._volumes = np.array(
            [len(pod_class.claims) + len(pod_class.disks) for pod_class in classes]
        )
        self._exclusive = np.array(
            [(bool(item.ports), bool(item.disks), bool(item.device_requests)) for item in classes]
        )
        self._has_claims = np.array([tables.claims_devices(item) for item in classes], np.bool_)
        self._shares_pool = np.array(
            [
                bool(pod_class.quota_namespace) or tables.reads_other_nodes(pod_class)
                for pod_class in classes
            ]
        )
        self.is_local = ~self._shares_pool
        self.may_fail = [
            tables.framework_of(item).dra_plugin.may_fail(item.info) for item in classes
        ]
        self._anti_affinity: dict[str, Bool] = defaultdict(
            lambda: np.zeros((len(classes),) * 2, np.bool_)
        )
        scopes_by_class = [self._read_constraints(index) for index in range(len(classes))]
        shapes: Interner[PodClass] = Interner()
        shape_of = [shapes.code(tables.local_class(item)) for item in self.unconstrained]
        self._cards = Interner[tuple[str, str] | None]((None,))
        cards = [self._cards.code(Account(tables, item).plain_cards()) for item in shapes.values]
        self._cards_of: Rows = np.array(cards, np.intp)[shape_of]
        reach = np.array(
            [~tables.table(shape).unresolvable_mask(ledger.count) for shape in shapes.values],
            np.float32,
        )
        self.competes: Bool = (dot(reach, reach.T) > 0).take(shape_of, axis=1)[shape_of]
        self.competes |= np.outer(self._shares_pool, self._shares_pool)
        # [K, N]: the rows that a class can use, or whose pods or taints its rules count.
        self._reads: Bool = (reach > 0)[shape_of]
        self._reads_all = [self._reads_all_rows(index) for index in range(len(classes))]
        for index, scopes in enumerate(scopes_by_class):
            for scope in scopes:
                matching = self._matching(scope)
                self.competes[index, matching] = self.competes[matching, index] = True
                # The query of a spread, whose counts are cached. Other rules read all rows.
                query = PodQuery((scope,), with_terminating=False)
                self._reads[index] |= ledger.pod_index.match_counts(query)[: ledger.count] > 0
            if self._reads_all[index]:
                self._reads[index] = True

    def apply_cordons_for(self, index: int) -> None:
        """Put the cordons into the ledger if they matter to the class apart from a spread's counts."""
        if self._reads_all[index] or self._volumes[index]:
            self._cordons.apply()

    def affected_by(self, rows: Sequence[int]) -> Bool:
        """Return the classes whose room can change when these rows are cordoned."""
        return np.asarray(self._reads[:, rows].any(axis=1), np.bool_)

    def fits_first(self, index: int) -> bool:
        """Return whether a pod fits an allowed row if no other evicted pod comes before it."""
        self.apply_cordons_for(index)
        pod_class, allowed = self._classes[index], self._cordons.allowed
        is_spread = self._tables.framework_of(pod_class).is_filter_enabled(PodTopologySpread.name)
        # Unlike the filter, the limits know of the cordons that are not in the ledger.
        if is_spread and not self._reads_all[index]:
            pod_class = self._unspread[index]
            for limit in self._spread_limits(index, np.zeros(len(self._classes), np.int64)):
                allowed = allowed & (limit.slots[limit.codes] > 0)
        local, rows = self._tables.candidates_among(pod_class, allowed)
        return self._tables.first_fit(local, rows) is not None

    def always_fits(self, index: int, others: Int64) -> bool:
        """Return whether a pod is sure to find an allowed row after `others` pods of each class."""
        others = others * self.competes[index]
        if not self._is_provable(index, others):
            return False
        rows = self._rows(index, others)
        limits = [*self._anti_affinity_limits(index, others), *self._spread_limits(index, others)]
        return self._has_row_left(index, others, rows, limits) or self._has_row_in_each_domain(
            index, others, rows, limits
        )

    def fit_in_every_subset(self, counts: Int64) -> Bool:
        """Return the classes that always fit, even if only some of the cordoned nodes are drained.

        Fewer drains leave more rows and fewer competitors. But their pods stay in their domains, so
        the proof must not depend on what any domain holds.
        """
        proofs: dict[tuple[PodClass, bool], bool] = {}
        fits: Bool = np.zeros(len(counts), np.bool_)
        for index in np.flatnonzero(counts).tolist():
            pod_class = self._classes[index]
            key = self._tables.shared_class(pod_class), bool(self.is_local[index])
            if key not in proofs:
                others = counts * self.competes[index]
                others[index] = counts[index] - 1
                proofs[key] = self._ignores_domain_counts(index) and self._fits_in_any_domain(
                    index, others
                )
            fits[index] = proofs[key]
        return fits

    def _reads_all_rows(self, index: int) -> bool:
        """Return whether other nodes matter to the class in more ways than by a spread's counts."""
        info, terms = self._classes[index].info, self._ledger.pod_index.anti_affinity_terms.values
        own, against = info.spec.neighbours, self._ledger.anti_affinity_against
        keys = {term.topology_key for term in own.anti_affinity}
        keys.update(terms[code].topology_key for code in against(info.namespace, info.labels))
        return bool(
            self._shares_pool[index]
            or info.default_selector is not None
            or own.affinity
            or keys - {HOSTNAME_LABEL}
            or any(spread.honors_taints for spread in own.hard_spread)
        )

    def _ignores_domain_counts(self, index: int) -> bool:
        """Return whether pods on other nodes can at most choose the class's domain of one spread."""
        pod_class = self._classes[index]
        return not (
            self._reads_all[index]
            or pod_class.device_requests
            or self._volumes[index]
            or len(pod_class.info.spec.neighbours.hard_spread) > 1
        )

    def _fits_in_any_domain(self, index: int, others: Int64) -> bool:
        if not self._classes[index].info.spec.neighbours.hard_spread:
            return self.always_fits(index, others)
        rows = self._rows(index, others)
        limits = [*self._anti_affinity_limits(index, others), *self._spread_limits(index, others)]
        return self._has_row_in_each_domain(index, others, rows, limits)

    def _rows(self, index: int, others: Int64) -> Rows:
        """Return allowed rows on which the class fits now, if it need not spread."""
        self.apply_cordons_for(index)
        pod_class = self._unspread[index]
        rows = self._tables.candidates(pod_class)
        rows = rows[self._cordons.allowed[rows]]
        if self._allocates_shares(index, rows):
            # The table is optimistic about devices, and more rows than this are never needed.
            self._tables.confirm(pod_class, rows := rows[: 2 * int(others.sum()) + 1])
            rows = rows[self._tables.table(pod_class).code[rows] == FITS]
        return rows

    def _has_row_in_each_domain(
        self, index: int, others: Int64, rows: Rows, limits: Sequence[_DomainLimit]
    ) -> bool:
        return any(
            all(
                self._has_row_left(
                    index,
                    others,
                    rows[limit.codes[rows] == domain],
                    [other for other in limits if other is not limit],
                )
                for domain in limit.eligible
            )
            for limit in limits
            if 0 < len(limit.eligible) <= _ZONES_MAX
        )

    def _is_provable(self, index: int, others: Int64) -> bool:
        info = self._classes[index].info
        if (
            info.default_selector is not None
            or (self._shares_pool[index] and others @ self._shares_pool)
            or (self.may_fail[index] and others @ self._has_claims)
        ):
            return False
        # The first pod of a group with affinity to itself chooses the domain for all.
        matches = [
            self._matching(scope_of(term, info, self._ledger))
            for term in info.spec.neighbours.affinity
        ]
        return not (matches and all(mask[index] and others @ mask for mask in matches))

    def _has_row_left(
        self, index: int, others: Int64, rows: Rows, limits: Sequence[_DomainLimit]
    ) -> bool:
        for limit in limits:
            rows = rows[limit.slots[limit.codes[rows]] > 0]
        closed = sum(limit.closed_rows(rows) for limit in limits if limit.competitors)
        has_port, has_disk, _ = self._exclusive[index]
        conflicts = has_port, has_disk, self._allocates_shares(index, rows)
        cards = self._cards.values[self._cards_of[index]]
        if any(conflicts) or self._has_claims[index]:
            closes = self._exclusive[:, np.array(conflicts)].any(axis=1)
            if self._has_claims[index]:
                # Claims for a number of the same cards only use up a resource.
                is_counted = (self._cards_of == self._cards_of[index]) & (cards is not None)
                closes |= self._has_claims & ~is_counted
            closed += int(others @ closes)
        if self._volumes[index]:
            closed += int(
                others @ self._volumes // max(1, self._free_volume_slots - self._volumes[index] + 1)
            )
        if len(rows) <= closed:
            return False
        if len(rows) > closed + others.sum():
            return True
        columns, resources = np.flatnonzero(self._sizes[index]), self._ledger.resources
        free = (resources.allocatable[columns] - resources.used[columns]).take(rows, axis=1)
        if cards is not None:
            account = Account(self._tables, self._unspread[index])
            free[columns == resources.index(cards[1])] = account.free(cards[1], rows)
        slack = free - self._sizes[index, columns, None]
        # A feasible node without enough of a resource is one on which it is not counted.
        costs = np.where(slack < 0, np.inf, slack + 1)
        sizes = self._sizes[others > 0][:, columns]
        return cannot_fill(len(rows) - closed, costs, sizes, others[others > 0])

    def _allocates_shares(self, index: int, rows: Rows) -> bool:
        """Return whether the class takes HAMi devices on any of these rows."""
        requests = self._classes[index].device_requests
        return any(self._ledger.is_registered(request.family, rows).any() for request in requests)

    def _read_constraints(self, index: int) -> list[PodScope]:
        """Record the class's conflicts, and return the pods that it counts beyond their own node."""
        info = self._classes[index].info
        if not info.has_pod_constraints:
            return []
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
            if term.topology_key != HOSTNAME_LABEL:
                scopes.append(scope)
        for scope in scopes:
            self.is_local &= ~self._matching(scope)
            self.is_local[index] = False
        return scopes

    def _anti_affinity_limits(self, index: int, others: Int64) -> Iterator[_DomainLimit]:
        for key, conflicts in self._anti_affinity.items():
            if competitors := int(others @ conflicts[index]):
                codes, count = topology_domains(self._ledger, key)
                slots = np.ones(count, np.int64)
                slots[0] = competitors + 1  # Nodes without the label form no domain.
                yield _DomainLimit(codes=codes, slots=slots, competitors=competitors)

    def _spread_limits(self, index: int, others: Int64) -> Iterator[_DomainLimit]:
        info, ledger = self._classes[index].info, self._ledger
        if not (constraints := info.spec.neighbours.hard_spread):
            return
        masks = self._spread.counted(constraints, info, ledger)
        for constraint, counted in zip(constraints, masks, strict=True):
            codes, count = topology_domains(ledger, constraint.topology_key)
            selector = spread_selector(constraint, dict(info.labels))
            matching = self._matching(PodScope(selector, frozenset({info.namespace})))
            weights = (count_matching(selector, info, ledger) * ~self._cordons.is_cordoned)[counted]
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

    def _matching(self, scope: PodScope) -> Bool:
        if scope not in self._matches:
            mask = self._matches[scope] = np.zeros(len(self._classes), np.bool_)
            for index in self._label_index.candidates(scope.selector):
                info = self._classes[index].info
                mask[index] = scope.contains(info.namespace, dict(info.labels))
        return self._matches[scope]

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
