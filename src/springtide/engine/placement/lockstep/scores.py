"""The score plugins other than those of resources.

Most scale their scores by the best feasible node, so they are computed in every step, but only for
the orders whose pod has such a term. `included` [O, N] is 1 for the feasible nodes and 0 for the
others. No score is negative, and a node that is not feasible gets none.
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
from springtide.model.columns import Bool, Float32, Float64, Int64, Rows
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
        for config in scope.configs:
            weights = dict(config.weights)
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
        fixed = scope.weights("VolumeBinding")[:, None] * raw["VolumeBinding"]
        self._fixed = fixed.astype(np.int16) if fixed.any() else None
        self._images = _Images(scope)
        pending = scope.index(workload.indexed_pod for workload in workloads)
        spread = _Spread(scope, running, pending)
        affinity = _Affinity(scope, pending, raw["InterPodAffinity"])
        plugins: dict[str, _Preference | _Spread | _Affinity] = {
            "NodeAffinity": _Preference(raw["NodeAffinity"], is_reversed=False),
            "TaintToleration": _Preference(raw["TaintToleration"], is_reversed=True),
            "PodTopologySpread": spread,
            "InterPodAffinity": affinity,
        }
        self._scaled = [
            (plugin, scope.weights(name) * plugin.has_terms)
            for name, plugin in plugins.items()
            if plugin.has_terms.any()
        ]
        self.counters = (*spread.counters, *affinity.counters)

    def add(
        self, totals: Float32, orders: Rows, workloads: Rows, joined: Rows, feasible: Bool
    ) -> None:
        """Add to `totals` [O, N]. `joined` is the number of new nodes that each order has so far."""
        if self._fixed is not None:
            totals += self._fixed[workloads] * feasible
        self._images.add(totals, workloads, joined, feasible)
        for plugin, all_weights in self._scaled:
            weights = all_weights[workloads]
            if not len(some := weights.nonzero()[0]):
                continue
            users = slice(None) if len(some) == len(orders) else some
            included = feasible[users].astype(np.float32)
            scores = plugin.scores(orders[users], workloads[users], included)
            scores *= included
            scores *= weights[users, None]
            totals[users] += scores


class _Images:
    """ImageLocality. An image counts for less as nodes without it join."""

    def __init__(self, scope: Scope) -> None:
        ledger, weights = scope.ledger, scope.weights("ImageLocality").tolist()
        if any(node.images for node in ledger.nodes[scope.existing :]):
            raise NotModelledError
        sets, self._set_of = np.unique(ledger.imageset[scope.rows], return_inverse=True)
        sizes = np.arange(scope.existing, ledger.count + 1).clip(min=1)
        keys = list(zip((w.info.preferences.images for w in scope.workloads), weights, strict=True))
        # The images that score nowhere share the first table.
        tables, numbers = [np.zeros((len(sizes), len(sets)), np.int16)], dict.fromkeys(keys, 0)
        for images, weight in numbers:
            if image_scores(images, ledger, int(sizes[0]))[sets].any():
                if len(tables) * tables[0].size > _IMAGE_CELLS_MAX:
                    raise NotModelledError
                numbers[images, weight] = len(tables)
                scores = image_scores(images, ledger, sizes[:, None])[:, sets]
                tables.append((weight * scores).astype(np.int16))
        self._tables, self._table_of = np.array(tables), np.array([numbers[key] for key in keys])

    def add(self, totals: Float32, workloads: Rows, joined: Rows, feasible: Bool) -> None:
        if len(self._tables) > 1:
            scores = self._tables[self._table_of[workloads], joined].take(self._set_of, axis=1)
            totals += scores * feasible


class _Preference:
    """NodeAffinity, or TaintToleration, for which the fewest of the `raw` [W, N] points are best."""

    def __init__(self, raw: Float32, *, is_reversed: bool) -> None:
        self._raw = raw
        self._is_reversed = is_reversed
        self.has_terms: Bool = np.count_nonzero(raw, axis=1) > 0

    def scores(self, _: Rows, workloads: Rows, included: Float32, /) -> Float32:
        raw = self._raw.take(workloads, axis=0)
        scores: Float32 = np.floor(SCORE_MAX * raw / np.maximum(highest(raw * included), 1))
        return np.subtract(SCORE_MAX, scores, out=scores) if self._is_reversed else scores


class _Spread:
    """PodTopologySpread's ScheduleAnyway constraints, the default ones included."""

    def __init__(self, scope: Scope, running: PodLabelIndex, pending: PodLabelIndex) -> None:
        ledger, rows = scope.ledger, scope.rows
        plugins = [
            PodTopologySpreadScore(config.default_spread, is_lenient=config.is_system_spread)
            for config in scope.configs
        ]
        included = PodTopologySpread().included
        terms: dict[str, dict[int, Term]] = defaultdict(dict)
        offsets = np.zeros((len(scope.workloads), len(rows)), np.float32)
        is_scored = np.ones(offsets.shape, np.bool_)
        self.has_terms = np.zeros(len(scope.workloads), np.bool_)
        for number in np.flatnonzero(scope.weights("PodTopologySpread")).tolist():
            info, plugin = scope.workloads[number].info.base, plugins[scope.config_of[number]]
            try:
                constraints = plugin.constraints(info)
            except MalformedSelectorError as error:
                raise NotModelledError from error
            self.has_terms[number] = bool(constraints)
            labelled = np.ones(ledger.count, np.bool_)
            for constraint, _ in () if plugin.is_lenient(info) else constraints:
                labelled &= topology_domains(ledger, constraint.topology_key)[0] != 0
            is_scored[number] = labelled[rows]
            for constraint, selector in constraints:
                key, query = constraint.topology_key, spread_query(selector, info, ledger)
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
        self._logs = np.log(np.arange(len(rows) + 1) + 2.0).astype(np.float32)
        # The half makes the sum round to the nearest integer.
        self._offsets = offsets + np.float32(0.5)
        self._is_scored = None if is_scored.all() else is_scored

    def scores(self, orders: Rows, workloads: Rows, included: Float32, /) -> Float32:
        if self._is_scored is not None:
            included = included * self._is_scored[workloads]
        raw = self._offsets.take(workloads, axis=0)
        for counter in self.counters:
            counts = counter.read_all(orders, workloads)
            counts *= self._logs[counter.domains.count(included).astype(np.intp)][:, None]
            raw += counter.domains.by_node(counts)
        np.floor(raw, out=raw)
        most = np.maximum(highest(raw * included), 1)
        scores: Float32 = np.subtract(most, raw, out=raw)
        least = most - highest(scores * included)
        scores += least
        scores *= SCORE_MAX
        scores /= most
        np.floor(scores, out=scores)
        return scores if self._is_scored is None else scores * included


def _spread_key(key: str) -> str | None:
    """In scores, a node is a domain of its own even if another has the same hostname."""
    return None if key == HOSTNAME_LABEL else key


class _Affinity:
    """InterPodAffinity. `start` [W, N] has the sums of the running pods."""

    def __init__(self, scope: Scope, pending: PodLabelIndex, start: Float32) -> None:
        ledger, count = scope.ledger, len(scope.workloads)
        gains: dict[str, Int64] = defaultdict(lambda: np.zeros((count, count), np.int64))
        for number in np.flatnonzero(scope.weights("InterPodAffinity")).tolist():
            workload = scope.workloads[number]
            info, preferences, config = (
                workload.info.base,
                workload.info.preferences,
                workload.config,
            )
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
        self.has_terms: Bool = np.count_nonzero(start, axis=1) > 0
        for key, matrix in gains.items():
            domains = scope.domains(key)
            if users := np.flatnonzero(matrix.any(axis=1)).tolist():
                terms = {
                    user: Term(gains=matrix[user], counted=domains.codes > 0) for user in users
                }
                self.counters.append(Counter(domains, terms))
                self.has_terms[users] = True
        self._start = start

    def scores(self, orders: Rows, workloads: Rows, included: Float32, /) -> Float32:
        raw, excluded = self._start.take(workloads, axis=0), _FAR - included * _FAR
        for counter in self.counters:
            raw += counter.domains.by_node(counter.read_all(orders, workloads))
        lowest = -highest(-raw - excluded)
        span = np.maximum(highest(raw - excluded) - lowest, 1)
        # Double precision, in which the scheduler's rounding errors are reproduced.
        scores: Float64 = np.floor(SCORE_MAX * ((raw - lowest) / span.astype(np.float64)))
        return scores.astype(np.float32)
