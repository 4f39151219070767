"""The score plugins other than those of resources.

Most scale their scores by the best feasible node, so they are computed in every step. Nodes are
left out of a maximum or minimum by adding `excluded` [O, N], which is 0 for the feasible ones.
`included` is 1 for those, and 0 for the others.
"""

from collections import defaultdict
from typing import Final

import numpy as np

from springtide.base.selectors import MalformedSelectorError
from springtide.engine.placement.lockstep.counters import Counter, NotModelledError, Term, highest
from springtide.engine.placement.lockstep.scope import Scope
from springtide.engine.placement.scorer import PodScorer
from springtide.engine.scheduler.framework.inter_pod_affinity import scope_of
from springtide.engine.scheduler.framework.pod_topology_spread import (
    PodTopologySpread,
    spread_query,
)
from springtide.engine.scheduler.framework.topology import topology_domains
from springtide.engine.scheduler.scoring.image_locality import image_scores
from springtide.engine.scheduler.scoring.inter_pod_affinity import incoming_pod
from springtide.engine.scheduler.scoring.interface import SCORE_MAX
from springtide.engine.scheduler.scoring.pod_topology_spread import PodTopologySpreadScore
from springtide.model.affinity_scores import REQUIRED_COUNT, WEIGHT
from springtide.model.columns import Bool, Float32, Int64, Rows
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.pod_label_index import PodLabelIndex, PodQuery

_FAR: Final = np.float32(2**30)
_RECOMPUTED: Final = frozenset(
    {"ImageLocality", "NodeResourcesBalancedAllocation", "NodeResourcesFit", "PodTopologySpread"}
)
"""The other plugins give the scores at the start."""
_MODELLED: Final = _RECOMPUTED.union(
    ("DynamicResources", "InterPodAffinity", "NodeAffinity", "TaintToleration", "VolumeBinding")
)
_WEIGHTS_MAX: Final = 300
"""The weighted scores of resources must fit 16 bits."""
_IMAGE_CELLS_MAX: Final = 20_000_000


class Scores:
    def __init__(self, scope: Scope, scorer: PodScorer) -> None:
        workloads, rows = scope.workloads, scope.rows
        weights = defaultdict(int, workloads[0].config.weights)
        if not weights.keys() <= _MODELLED or sum(weights.values()) > _WEIGHTS_MAX:
            raise NotModelledError
        running = scorer.index(workloads, scope.ledger.count)
        raw: dict[str, Float32] = defaultdict(
            lambda: np.zeros((len(workloads), len(rows)), np.float32)
        )
        for number, workload in enumerate(workloads):
            scores = scorer.plugin_scores(workload, rows, running, without=_RECOMPUTED)
            if scores.error:
                raise NotModelledError
            for plugin in scores.plugins:
                raw[plugin.name][number] = plugin.raw
        fixed = weights["VolumeBinding"] * raw["VolumeBinding"].astype(np.int16)
        self._fixed = fixed if fixed.any() else None
        self._images = _Images(scope, weights["ImageLocality"])
        self._preferences = [
            (sign * weights[name], raw[name], np.count_nonzero(raw[name], axis=1) > 0)
            for name, sign in (("NodeAffinity", 1), ("TaintToleration", -1))
            if raw[name].any()
        ]
        pending = scope.index(workload.indexed_pod for workload in workloads)
        self._spread = _Spread(scope, running, pending, weights["PodTopologySpread"])
        self._affinity = _Affinity(
            scope, pending, raw["InterPodAffinity"], weights["InterPodAffinity"]
        )
        self.counters = (*self._spread.counters, *self._affinity.counters)

    def add(
        self, totals: Float32, orders: Rows, workloads: Rows, joined: Rows, feasible: Bool
    ) -> None:
        """Add to `totals` [O, N], and put the nodes that are not feasible far below all others.

        `joined` is the number of new nodes that each order has so far.
        """
        included = feasible.astype(np.float32)
        excluded = _FAR - included * _FAR
        if self._fixed is not None:
            totals += self._fixed[workloads]
        self._images.add(totals, workloads, joined)
        for weight, raw, has_any in self._preferences:
            if len(users := has_any[workloads].nonzero()[0]):
                own = raw.take(workloads[users], axis=0)
                best = np.maximum(highest(own - excluded.take(users, axis=0)), 1)
                totals[users] += weight * np.floor(SCORE_MAX * own / best)
        self._spread.add(totals, orders, workloads, included, excluded)
        self._affinity.add(totals, orders, workloads, excluded)
        totals -= excluded * _FAR


class _Images:
    """ImageLocality. An image counts for less as nodes without it join."""

    def __init__(self, scope: Scope, weight: int) -> None:
        ledger, lists = scope.ledger, [w.info.preferences.images for w in scope.workloads]
        if any(node.images for node in ledger.nodes[scope.existing :]):
            raise NotModelledError
        sets, self._set_of = np.unique(ledger.imageset[scope.rows], return_inverse=True)
        sizes = np.arange(scope.existing, ledger.count + 1).clip(min=1)
        # The images that score nowhere share the first table.
        tables, numbers = [np.zeros((len(sizes), len(sets)), np.int16)], dict.fromkeys(lists, 0)
        for images in numbers:
            if image_scores(images, ledger, sizes[0])[sets].any():
                if len(tables) * tables[0].size > _IMAGE_CELLS_MAX:
                    raise NotModelledError
                numbers[images] = len(tables)
                scores = image_scores(images, ledger, sizes[:, None])[:, sets]
                tables.append((weight * scores).astype(np.int16))
        self._tables, self._table_of = np.array(tables), np.array([numbers[i] for i in lists])

    def add(self, totals: Float32, workloads: Rows, joined: Rows) -> None:
        if len(self._tables) > 1:
            totals += self._tables[self._table_of[workloads], joined].take(self._set_of, axis=1)


class _Spread:
    """PodTopologySpread's ScheduleAnyway constraints, the default ones included."""

    def __init__(
        self, scope: Scope, running: PodLabelIndex, pending: PodLabelIndex, weight: int
    ) -> None:
        ledger, rows, config = scope.ledger, scope.rows, scope.workloads[0].config
        plugin = PodTopologySpreadScore(config.default_spread, is_lenient=config.is_system_spread)
        included = PodTopologySpread().included
        terms: dict[str, dict[int, Term]] = defaultdict(dict)
        offsets = np.zeros((len(scope.workloads), len(rows)), np.float32)
        is_scored = np.ones(offsets.shape, np.bool_)
        try:
            soft = [plugin.constraints(workload.info.base) for workload in scope.workloads]
        except MalformedSelectorError as error:
            raise NotModelledError from error
        for number, constraints in enumerate(soft if weight else ()):
            info = scope.workloads[number].info.base
            labelled = np.ones(ledger.count, np.bool_)
            for constraint, _ in () if plugin.is_lenient(info) else constraints:
                labelled &= topology_domains(ledger, constraint.topology_key)[0] != 0
            is_scored[number] = labelled[rows]
            for constraint, selector in constraints:
                key, query = constraint.topology_key, spread_query(selector, info)
                if number in terms[key]:
                    raise NotModelledError
                counted = has_label = topology_domains(ledger, key)[0] != 0
                if key != HOSTNAME_LABEL:
                    counted = has_label & labelled & included(constraint, info, ledger)
                pods = running.match_counts(query)[: ledger.count] * counted
                terms[key][number] = Term(
                    gains=pending.match_counts(query),
                    counted=counted[rows],
                    start=scope.domains(_spread_key(key)).sums(pods)[0],
                )
                offsets[number] += has_label[rows] * (constraint.max_skew - 1)
        self.counters = [Counter(scope.domains(_spread_key(key)), terms[key]) for key in terms]
        self._weight = np.float32(weight)
        self._logs = np.log(np.arange(len(rows) + 1) + 2.0).astype(np.float32)
        # The half makes the sum round to the nearest integer.
        self._offsets = offsets + np.float32(0.5)
        self._is_scored = None if is_scored.all() else is_scored

    def add(
        self, totals: Float32, orders: Rows, workloads: Rows, included: Float32, excluded: Float32
    ) -> None:
        if not self.counters:
            return
        if self._is_scored is not None:
            included = included * self._is_scored[workloads]
            excluded = _FAR - included * _FAR
        raw = self._offsets.take(workloads, axis=0)
        for counter in self.counters:
            counts = counter.read_all(orders, workloads)
            counts *= self._logs[counter.domains.count(included).astype(np.intp)][:, None]
            raw += counter.domains.by_node(counts)
        np.floor(raw, out=raw)
        most = np.maximum(highest(raw * included), 1)
        least = -highest(-raw - excluded)
        scores = np.subtract(most + least, raw, out=raw)
        scores *= SCORE_MAX
        scores /= most
        np.floor(scores, out=scores)
        scores *= self._weight
        totals += scores if self._is_scored is None else scores * included


def _spread_key(key: str) -> str | None:
    """In scores, a node is a domain of its own even if another has the same hostname."""
    return None if key == HOSTNAME_LABEL else key


class _Affinity:
    """InterPodAffinity. `start` [W, N] has the sums of the running pods."""

    def __init__(self, scope: Scope, pending: PodLabelIndex, start: Float32, weight: int) -> None:
        ledger, count, config = scope.ledger, len(scope.workloads), scope.workloads[0].config
        gains: dict[str, Int64] = defaultdict(lambda: np.zeros((count, count), np.int64))
        for number, workload in enumerate(scope.workloads if weight else ()):
            info, preferences = workload.info.base, workload.info.preferences
            if config.ignores_existing_preferences and not (preferences.near or preferences.away):
                continue
            for preferred, sign in ((preferences.near, 1), (preferences.away, -1)):
                for item in preferred:
                    pods = pending.match_counts(PodQuery((scope_of(item.term, info, ledger),)))
                    gains[item.term.topology_key][number] += sign * item.weight * pods
            for key, table in pending.affinity_scores.scores(incoming_pod(info, ledger)).items():
                required = max(config.required_affinity_weight, 0) * table[REQUIRED_COUNT]
                gains[key][number] += table[WEIGHT] + required
        self.counters = []
        self._has_terms: Bool = np.count_nonzero(start, axis=1) > 0
        for key, matrix in gains.items():
            domains = scope.domains(key)
            if users := np.flatnonzero(matrix.any(axis=1)).tolist():
                terms = {
                    user: Term(gains=matrix[user], counted=domains.codes > 0) for user in users
                }
                self.counters.append(Counter(domains, terms))
                self._has_terms[users] = True
        self._start = start
        self._weight = weight

    def add(self, totals: Float32, orders: Rows, workloads: Rows, excluded: Float32) -> None:
        if not len(some := self._has_terms[workloads].nonzero()[0]):
            return
        orders, workloads = orders[some], workloads[some]
        raw, excluded = self._start.take(workloads, axis=0), excluded.take(some, axis=0)
        for counter in self.counters:
            raw += counter.domains.by_node(counter.read_all(orders, workloads))
        lowest = -highest(-raw - excluded)
        span = np.maximum(highest(raw - excluded) - lowest, 1)
        # Double precision, in which the scheduler's rounding errors are reproduced.
        scores = np.floor(SCORE_MAX * ((raw - lowest) / span.astype(np.float64)))
        totals[some] += self._weight * scores.astype(np.float32)
