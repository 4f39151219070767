"""Incremental inter-pod affinity scores that scheduled pods give to incoming pods.

Scores are computed from all pods on the first query. Adding or removing a pod then updates one cell
of each affected result. Callers sum the rows of a topology domain.
"""

from collections.abc import Mapping, Sequence
from typing import Final

import msgspec
import numpy as np

from springtide.model.affinity_terms import WeightedAffinityTerm
from springtide.model.columns import Int64, Interner, grow_array

INCOMING_PODS_MAX: Final = 1024
WEIGHT, PREFERRED_COUNT, REQUIRED_COUNT = range(3)
"""Indices into a result: the sum of weights, and the number of terms of each kind."""

Labels = tuple[tuple[str, str], ...]
"""Sorted by key."""


class IncomingPod(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True):
    """The attributes of a pod being scheduled that affinity terms can match."""

    namespace: str
    labels: Labels
    namespace_labels: Labels


TopologyScores = dict[str, Int64]
"""A [3, rows] array per topology key. Shared: do not modify."""


class AffinityScoreIndex:
    """The weighted terms of a ledger by row, with cached scores per incoming pod."""

    def __init__(self, rows: int) -> None:
        self._rows = rows
        self._terms: Interner[WeightedAffinityTerm] = Interner()
        self._counts: list[dict[int, int]] = []
        self._cache: dict[IncomingPod, TopologyScores] = {}
        self._cached_by_term: list[list[TopologyScores] | None] = []

    def grow(self, rows: int) -> None:
        self._rows = rows
        self._cache = {
            incoming: {key: grow_array(planes, rows, axis=1) for key, planes in scores.items()}
            for incoming, scores in self._cache.items()
        }
        self._cached_by_term = [None] * len(self._terms)

    def count(self, row: int, terms: Sequence[WeightedAffinityTerm], sign: int) -> None:
        """Add a pod's terms to a row (sign 1) or remove them (sign -1)."""
        for term in terms:
            code = self._code(term)
            adjust_count(self._counts[code], row, sign)
            for scores in self._matching_scores(code):
                _add(self._planes(scores, term), term, row, sign)

    def scores(self, incoming: IncomingPod) -> Mapping[str, Int64]:
        """Return the per-row scores of an incoming pod, by topology key."""
        scores = self._cache.get(incoming)
        if scores is None:
            if len(self._cache) >= INCOMING_PODS_MAX:
                self._cache.clear()
            scores = self._cache[incoming] = self._compute_scores(incoming)
            self._cached_by_term = [None] * len(self._terms)
        return scores

    def content(self) -> dict[WeightedAffinityTerm, dict[int, int]]:
        """Return the pod count per row of each term."""
        pairs = zip(self._terms.values, self._counts, strict=True)
        return {term: dict(rows) for term, rows in pairs if rows}

    def check(self, fresh: AffinityScoreIndex) -> None:
        """Assert that the index equals one rebuilt from scratch."""
        assert self.content() == fresh.content(), "weighted terms have drifted"
        for incoming, scores in self._cache.items():
            expected = fresh.scores(incoming)
            for key, planes in scores.items():
                reference = expected.get(key, np.zeros((3, 0), np.int64))
                shared = min(planes.shape[1], reference.shape[1])
                assert (planes[:, :shared] == reference[:, :shared]).all(), (
                    "a cached result has drifted"
                )
                assert not planes[:, shared:].any(), "a cached result has drifted"
            assert expected.keys() <= scores.keys(), "a cached result has drifted"

    def _code(self, term: WeightedAffinityTerm) -> int:
        code = self._terms.code(term)
        if code == len(self._counts):
            self._counts.append({})
            self._cached_by_term.append(None)
        return code

    def _matching_scores(self, code: int) -> list[TopologyScores]:
        matching = self._cached_by_term[code]
        if matching is None:
            term = self._terms.values[code]
            matching = self._cached_by_term[code] = [
                scores
                for incoming, scores in self._cache.items()
                if _matches(term, incoming, dict(incoming.labels))
            ]
        return matching

    def _planes(self, scores: TopologyScores, term: WeightedAffinityTerm) -> Int64:
        planes = scores.get(term.topology_key)
        if planes is None:
            planes = scores[term.topology_key] = np.zeros((3, self._rows), np.int64)
        return planes

    def _compute_scores(self, incoming: IncomingPod) -> TopologyScores:
        scores: TopologyScores = {}
        labels = dict(incoming.labels)
        for term, rows in zip(self._terms.values, self._counts, strict=True):
            if rows and _matches(term, incoming, labels):
                counts = np.fromiter(rows.values(), np.int64, len(rows))
                _add(self._planes(scores, term), term, list(rows), counts)
        return scores


def adjust_count(rows: dict[int, int], row: int, sign: int) -> None:
    """Add `sign` to a row's count, deleting the entry at zero."""
    count = rows.get(row, 0) + sign
    if count:
        rows[row] = count
    else:
        del rows[row]


def _matches(term: WeightedAffinityTerm, incoming: IncomingPod, labels: Mapping[str, str]) -> bool:
    return term.matches(incoming.namespace, labels, dict(incoming.namespace_labels))


def _add(
    planes: Int64, term: WeightedAffinityTerm, rows: int | list[int], counts: int | Int64
) -> None:
    """Add a term to the scores of these rows, which must be distinct."""
    if term.weight is None:
        planes[REQUIRED_COUNT, rows] += counts
    else:
        planes[WEIGHT, rows] += term.weight * counts
        planes[PREFERRED_COUNT, rows] += counts
