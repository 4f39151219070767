"""The score plugins other than those of resources.

Most scale their scores by the best feasible node, so they are computed in every step. Nodes are
left out of a maximum or minimum by adding `excluded` [O, N], which is 0 for the feasible ones.
"""

from collections import defaultdict
from collections.abc import Sequence
from typing import Final

import numpy as np
import numpy.typing as npt

from springtide.base.selectors import MalformedSelectorError
from springtide.engine.placement.lockstep.counters import Counter, NotModelledError, Term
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


class Scores:
    """`sizes` are the numbers of nodes that the cluster has after each join."""

    def __init__(self, scope: Scope, scorer: PodScorer, sizes: Sequence[int]) -> None:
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
        fixed = fixed + weights["ImageLocality"] * _image_scores(scope, sizes)
        self._fixed = fixed if fixed.any() else None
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
        self, totals: Float32, orders: Rows, workloads: Rows, joins: Rows, feasible: Bool
    ) -> None:
        """Add to `totals` [O, N], and put the nodes that are not feasible far below all others."""
        excluded = ~feasible * _FAR
        if self._fixed is not None:
            totals += self._fixed[joins, workloads]
        for weight, raw, has_any in self._preferences:
            users = has_any[workloads].nonzero()[0]
            own = raw[workloads[users]]
            highest = (own - excluded[users]).max(axis=1, keepdims=True, initial=1)
            totals[users] += weight * np.floor(SCORE_MAX * own / highest)
        self._spread.add(totals, orders, workloads, feasible, excluded)
        self._affinity.add(totals, orders, workloads, excluded)
        totals -= excluded * _FAR


def _image_scores(scope: Scope, sizes: Sequence[int]) -> npt.NDArray[np.int16]:
    """Return [joins, W, N]. An image counts for less as nodes without it join."""
    ledger = scope.ledger
    scores = np.zeros((len(sizes), len(scope.workloads), len(scope.rows)), np.int16)
    if any(node.images for node in ledger.nodes[scope.existing :]):
        raise NotModelledError
    for number, workload in enumerate(scope.workloads):
        for joins, size in enumerate(sizes):
            by_set = image_scores(workload.info.preferences.images, ledger, max(size, 1))
            if not by_set.any():
                break
            scores[joins, number] = by_set[ledger.imageset[scope.rows]]
    return scores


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
        # The half makes the sum round to the nearest integer.
        self._offsets = offsets + np.float32(0.5)
        self._is_scored = None if is_scored.all() else is_scored

    def add(
        self, totals: Float32, orders: Rows, workloads: Rows, feasible: Bool, excluded: Float32
    ) -> None:
        if not self.counters:
            return
        if self._is_scored is not None:
            feasible = feasible & self._is_scored[workloads]
            excluded = ~feasible * _FAR
        raw = self._offsets[workloads]
        for counter in self.counters:
            counts = counter.read_all(orders, workloads).astype(np.float32)
            counts *= np.log(counter.domains.count(feasible) + 2.0).astype(np.float32)[:, None]
            raw += counter.domains.by_node(counts)
        np.floor(raw, out=raw)
        highest = (raw - excluded).max(axis=1, keepdims=True, initial=1)
        lowest = (raw + excluded).min(axis=1, keepdims=True)
        scores = np.subtract(highest + lowest, raw, out=raw)
        scores *= SCORE_MAX
        scores /= highest
        np.floor(scores, out=scores)
        scores *= self._weight
        totals += scores if self._is_scored is None else scores * feasible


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
        raw, excluded = self._start[workloads[some]], excluded[some]
        for counter in self.counters:
            users, _, counts = counter.read(orders[some], workloads[some])
            raw[users] += counter.domains.by_node(counts).astype(np.float32)
        lowest = (raw + excluded).min(axis=1, keepdims=True)
        span = ((raw - excluded).max(axis=1, keepdims=True) - lowest).clip(min=1)
        # Double precision, in which the scheduler's rounding errors are reproduced.
        scores = np.floor(SCORE_MAX * ((raw - lowest) / span.astype(np.float64)))
        totals[some] += self._weight * scores.astype(np.float32)
