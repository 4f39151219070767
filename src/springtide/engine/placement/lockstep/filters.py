"""The filters between pods: NodePorts, InterPodAffinity and PodTopologySpread."""

from collections import defaultdict
from collections.abc import Hashable, Iterator, Mapping
from typing import Final

import numpy as np

from springtide.engine.placement.lockstep.counters import (
    Counter,
    NotModelledError,
    Term,
    pick,
    true_cells,
)
from springtide.engine.placement.lockstep.scope import Scope
from springtide.engine.scheduler.framework.inter_pod_affinity import scope_of
from springtide.engine.scheduler.framework.node_ports import conflicts
from springtide.engine.scheduler.framework.pod_topology_spread import (
    PodTopologySpread,
    spread_query,
)
from springtide.model.columns import Bool, Int64, Rows
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.pod_affinity import SpreadConstraint
from springtide.model.pod_label_index import PodLabelIndex, PodQuery

_MANY: Final = 2**30


class Filters:
    """`unblocks` [W, W] says whose pods may find a node after a pod of a workload is placed."""

    def __init__(self, scope: Scope) -> None:
        index = scope.index(workload.pod_class.indexed_pod for workload in scope.workloads)
        self._conflicts = list(_conflicts(scope, index))
        self._affinity = _Affinity(scope, index)
        self._spreads = list(_spreads(scope, index))
        enabling = (*self._affinity.counters, *(spread.counter for spread in self._spreads))
        self.counters = (*self._conflicts, *enabling)
        self.unblocks: Bool = np.zeros((len(scope.workloads),) * 2, np.bool_)
        for counter in enabling:
            self.unblocks[:, counter.users] |= counter.gains > 0

    def rules_of(self, workload: int) -> Hashable:
        """Return a value that is the same only for workloads that these filters treat alike."""
        return (
            *(counter.term_of(workload) for counter in self.counters),
            *(spread.limits.get(workload) for spread in self._spreads),
            self._affinity.may_be_first[workload],
        )

    def reset(self, orders: int) -> None:
        for spread in self._spreads:
            spread.reset(orders)

    def join(self, orders: Rows, nodes: Rows) -> None:
        """Record that each of the nodes has joined in the order at the same position."""
        for spread in self._spreads:
            spread.join(orders, nodes)

    def apply(self, orders: Rows, workloads: Rows, feasible: Bool) -> None:
        """Remove from `feasible` [O, N] the nodes that reject each order's workload."""
        for counter in self._conflicts:
            users, _, counts = counter.read(orders, workloads)
            if len(users):
                feasible[users] &= counter.domains.by_node(counts == 0)
        if self._affinity.counters:
            self._affinity.apply(orders, workloads, feasible)
        for spread in self._spreads:
            spread.apply(orders, workloads, feasible)


def _existing_matches(scope: Scope, query: PodQuery, key: str | None) -> Int64:
    """Count the matching pods by row. A new node's own pods may matter only on that node."""
    counts = scope.ledger.pod_index.match_counts(query)[: scope.ledger.count]
    if key != HOSTNAME_LABEL and counts[scope.existing :].any():
        raise NotModelledError
    return counts


def _conflicts(scope: Scope, index: PodLabelIndex) -> Iterator[Counter]:
    """Yield the counters of the pods that keep others out of their domain, or off their node."""
    ledger, classes = scope.ledger, [workload.pod_class for workload in scope.workloads]
    pairs: dict[str | None, Bool] = defaultdict(lambda: np.zeros((len(classes),) * 2, np.bool_))
    for number, pod_class in enumerate(classes):
        info = pod_class.info
        if pod_class.ports:
            pairs[None][number] = [conflicts(pod_class.ports, other.ports) for other in classes]
        for term in info.spec.neighbours.anti_affinity:
            query = PodQuery((scope_of(term, info, ledger),))
            _existing_matches(scope, query, term.topology_key)
            pairs[term.topology_key][number] |= index.match_counts(query) > 0
        namespace_labels = ledger.namespaces.get(info.namespace, {})
        for code in index.terms_against(info.namespace, info.labels, namespace_labels):
            key = index.anti_affinity_terms.values[code].topology_key
            pairs[key][number, list(index.anti_affinity_counts[code])] = True
        for code in ledger.anti_affinity_against(info.namespace, info.labels):
            key = ledger.pod_index.anti_affinity_terms.values[code].topology_key
            rows = ledger.pod_index.anti_affinity_counts.get(code, ())
            if key != HOSTNAME_LABEL and max(rows, default=-1) >= scope.existing:
                raise NotModelledError
    for topology_key, matrix in pairs.items():
        domains = scope.domains(topology_key)
        terms = {
            number: Term(gains=gains, counted=domains.codes > 0)
            for number, gains in enumerate(matrix)
            if gains.any()
        }
        if terms:
            yield Counter(domains, terms)


class _Affinity:
    """Required pod affinity. The first pod of a group that selects itself needs only the labels."""

    def __init__(self, scope: Scope, index: PodLabelIndex) -> None:
        terms: dict[str, dict[int, Term]] = defaultdict(dict)
        self.may_be_first = np.zeros(len(scope.workloads), np.bool_)
        for number, workload in enumerate(scope.workloads):
            info = workload.pod_class.info
            if not (required := info.spec.neighbours.affinity):
                continue
            scopes = tuple(scope_of(term, info, scope.ledger) for term in required)
            existing = _existing_matches(scope, PodQuery(scopes), None)
            may_be_first = all(item.contains(info.namespace, dict(info.labels)) for item in scopes)
            for key in (term.topology_key for term in required):
                domains = scope.domains(key)
                start, others = domains.sums(existing)
                start[0] = 0
                may_be_first &= not others.any()
                gains = index.match_counts(PodQuery(scopes))
                terms[key][number] = Term(gains=gains, counted=domains.codes > 0, start=start)
            self.may_be_first[number] = may_be_first
        self.counters = [Counter(scope.domains(key), own) for key, own in terms.items()]

    def apply(self, orders: Rows, workloads: Rows, feasible: Bool) -> None:
        readings = [counter.read(orders, workloads) for counter in self.counters]
        is_first = self.may_be_first[workloads]
        for users, _, counts in readings:
            is_first[users] &= ~counts.any(axis=1)
        for counter, (users, _, counts) in zip(self.counters, readings, strict=True):
            is_allowed = (counts > 0) | is_first[users, None]
            is_allowed[:, 0] = False
            feasible[users] &= counter.domains.by_node(is_allowed)


class _Spread:
    """One hard spread constraint of each of several workloads, all on the same key."""

    def __init__(
        self,
        scope: Scope,
        index: PodLabelIndex,
        key: str,
        constraints: Mapping[int, tuple[SpreadConstraint, PodQuery, Bool, bool]],
    ) -> None:
        domains, terms = scope.domains(key), {}
        is_existing = np.arange(scope.ledger.count) < scope.existing
        is_domain, slack, lowest_elsewhere, domains_min = [], [], [], []
        for number, (constraint, query, counted, selects_itself) in constraints.items():
            start, elsewhere = domains.sums(_existing_matches(scope, query, key) * counted)
            nodes, nodes_elsewhere = domains.sums(counted & is_existing)
            gains = index.match_counts(query)
            terms[number] = Term(gains=gains, counted=counted[scope.rows], start=start)
            is_domain.append(nodes > 0)
            slack.append(constraint.max_skew - selects_itself)
            # Domains without a usable node never change, but they hold the minimum down.
            lowest_elsewhere.append(elsewhere[nodes_elsewhere > 0].min(initial=_MANY))
            domains_min.append(max(constraint.domains_min, 1) - np.count_nonzero(nodes_elsewhere))
        self.counter = Counter(domains, terms)
        limits = zip(slack, lowest_elsewhere, domains_min, map(bytes, is_domain), strict=True)
        self.limits = dict(zip(terms, limits, strict=True))
        self._slack, self._domains_min = np.array(slack, np.float32), np.array(domains_min)
        self._lowest_elsewhere = np.array(lowest_elsewhere, np.float32)
        self._was_domain: Bool = np.array(is_domain)
        self._adds_domain = self.counter.counted & ~self._was_domain.T[domains.codes]
        self.reset(0)

    def reset(self, orders: int) -> None:
        self._is_domain = np.tile(self._was_domain, (orders, 1, 1))

    def join(self, orders: Rows, nodes: Rows) -> None:
        at, slots = true_cells(self._adds_domain.take(nodes, axis=0))
        self._is_domain[orders[at], slots, self.counter.domains.codes[nodes[at]]] = True

    def apply(self, orders: Rows, workloads: Rows, feasible: Bool) -> None:
        users, slots, counts = self.counter.read(orders, workloads)
        if not len(users):
            return
        is_domain = pick(self._is_domain, orders[users], slots)
        lowest = np.where(is_domain, counts, _MANY).min(axis=1)
        lowest = np.minimum(lowest, self._lowest_elsewhere[slots])
        lowest *= is_domain.sum(axis=1) >= self._domains_min[slots]
        is_open = counts <= (lowest + self._slack[slots])[:, None]
        is_open[:, 0] = False
        feasible[users] &= self.counter.domains.by_node(is_open)


def _spreads(scope: Scope, index: PodLabelIndex) -> Iterator[_Spread]:
    by_key: dict[str, dict[int, tuple[SpreadConstraint, PodQuery, Bool, bool]]] = defaultdict(dict)
    for number, workload in enumerate(scope.workloads):
        info = workload.pod_class.info
        plugin = PodTopologySpread(
            scope.tables.framework_of(workload.pod_class).config.default_spread
        )
        constraints = plugin.constraints(info)
        masks = plugin.counted([constraint for constraint, _ in constraints], info, scope.ledger)
        for (constraint, selector), counted in zip(constraints, masks, strict=True):
            if number in by_key[constraint.topology_key]:
                raise NotModelledError
            query, selects_itself = (
                spread_query(selector, info, scope.ledger),
                selector.matches(dict(info.labels)),
            )
            by_key[constraint.topology_key][number] = constraint, query, counted, selects_itself
    for key, own in by_key.items():
        yield _Spread(scope, index, key, own)
