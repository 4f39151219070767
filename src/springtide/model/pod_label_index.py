"""Index of scheduled pods by namespace and labels, for inter-pod constraints.

The index caches the number of matching pods per row for each `PodQuery`. A query scans all pods
once; adding or removing a pod then updates one cell of each affected result. Callers sum the rows
of a topology domain.
"""

from collections.abc import Mapping
from typing import Final

import msgspec
import numpy as np

from springtide.base.selectors import Selector
from springtide.model.affinity_scores import AffinityScoreIndex, Labels, adjust_count
from springtide.model.affinity_terms import (
    ResolvedAffinityTerm,
    WeightedAffinityTerm,
    resolve_anti_affinity,
    resolve_weighted_terms,
)
from springtide.model.columns import Int64, Interner, grow_array
from springtide.model.pod import Pod, PodSpec
from springtide.model.preferences import Preferences

QUERIES_MAX: Final = 1024


class IndexedPod(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True, gc=False):
    """The attributes of a scheduled pod that inter-pod constraints use.

    `repulsions` are its required anti-affinity terms, `leanings` its terms used for scoring.
    """

    namespace: str
    labels: Labels = ()
    repulsions: tuple[ResolvedAffinityTerm, ...] = ()
    leanings: tuple[WeightedAffinityTerm, ...] = ()
    is_terminating: bool = False


class PodScope(msgspec.Struct, frozen=True):
    """Pods that match a selector in these namespaces, or in any if None."""

    selector: Selector
    namespaces: frozenset[str] | None

    def contains(self, namespace: str, labels: Mapping[str, str]) -> bool:
        is_inside = self.namespaces is None or namespace in self.namespaces
        return is_inside and self.selector.matches(labels)


class PodQuery(msgspec.Struct, frozen=True, cache_hash=True):
    """The pods that match all scopes, optionally including terminating ones."""

    scopes: tuple[PodScope, ...]
    with_terminating: bool = True

    def contains(self, presence: IndexedPod, labels: Mapping[str, str]) -> bool:
        """Return whether the pod matches; `labels` are its labels as a mapping."""
        if presence.is_terminating and not self.with_terminating:
            return False
        return all(each.contains(presence.namespace, labels) for each in self.scopes)


def make_indexed_pod(
    namespace: str,
    labels: Labels,
    spec: PodSpec,
    *,
    is_terminating: bool = False,
    preferences: Preferences | None = None,
) -> IndexedPod:
    """Build an index entry; scoring terms are included only with `preferences`."""
    return IndexedPod(
        namespace=namespace,
        labels=labels,
        repulsions=resolve_anti_affinity(spec.neighbours.anti_affinity, namespace),
        leanings=()
        if preferences is None
        else resolve_weighted_terms(spec.neighbours, preferences, namespace),
        is_terminating=is_terminating,
    )


def to_indexed_pod(
    pod: Pod, keys: frozenset[str] | None = None, *, with_leanings: bool = False
) -> IndexedPod:
    """Build the index entry of a pod, restricting its labels to `keys` if given.

    `with_leanings` adds the scoring terms, which reduces sharing between pods. Scoring needs all
    labels.
    """
    return make_indexed_pod(
        pod.namespace,
        select_labels(pod, keys),
        pod.spec,
        is_terminating=pod.is_terminating,
        preferences=pod.preferences if with_leanings else None,
    )


def select_labels(pod: Pod, keys: frozenset[str] | None) -> Labels:
    """Return the pod's sorted labels, restricted to `keys` if given."""
    labels = pod.labels.items()
    return tuple(sorted(each for each in labels if keys is None or each[0] in keys))


class PodLabelIndex:
    """The pods of one ledger by row, with cached query results."""

    def __init__(self, rows: int) -> None:
        self._kinds: Interner[IndexedPod] = Interner()
        self._labels: list[dict[str, str]] = []
        self._counts: list[dict[int, int]] = []
        self._answers: dict[PodQuery, Int64] = {}
        self._answering: list[list[Int64] | None] = []
        self._rows = rows
        self.version = 0
        """Incremented whenever a cached result or an anti-affinity term changes."""
        self.repulsions: Interner[ResolvedAffinityTerm] = Interner()
        self.repelling: dict[int, dict[int, int]] = {}
        """Pod counts per row for each anti-affinity term in use, by term code."""
        self.leanings = AffinityScoreIndex(rows)

    def grow(self, rows: int) -> None:
        self._rows = rows
        self._answers = {query: grow_array(each, rows) for query, each in self._answers.items()}
        self._answering = [None] * len(self._kinds)
        self.leanings.grow(rows)

    def count(self, row: int, presence: IndexedPod, *, sign: int = 1) -> None:
        """Add a pod to a row (sign 1) or remove it (sign -1)."""
        kind = self._kind(presence)
        adjust_count(self._counts[kind], row, sign)
        results = self._answers_about(kind)
        for result in results:
            result[row] += sign
        if results or presence.repulsions:
            self.version += 1
        for term in presence.repulsions:
            code = self.repulsions.code(term)
            rows = self.repelling.setdefault(code, {})
            adjust_count(rows, row, sign)
            if not rows:
                del self.repelling[code]
        if presence.leanings:
            self.leanings.count(row, presence.leanings, sign)

    def answer(self, query: PodQuery) -> Int64:
        """Return the number of matching pods per row. Shared: do not modify."""
        found = self._answers.get(query)
        if found is None:
            if len(self._answers) >= QUERIES_MAX:
                self._answers.clear()
                # Evicted results are no longer updated, so invalidate their users.
                self.version += 1
            found = self._answers[query] = self._counted(query)
            self._answering = [None] * len(self._kinds)
        return found

    def content(self) -> dict[IndexedPod, dict[int, int]]:
        """Return the pod count per row of each distinct entry."""
        pairs = zip(self._kinds.values, self._counts, strict=True)
        return {presence: dict(rows) for presence, rows in pairs if rows}

    def repelling_content(self) -> dict[ResolvedAffinityTerm, dict[int, int]]:
        """Return the pod count per row of each anti-affinity term."""
        return {self.repulsions.values[code]: rows for code, rows in self.repelling.items()}

    def check(self, fresh: "PodLabelIndex") -> None:
        """Assert that the index equals one rebuilt from scratch."""
        assert self.content() == fresh.content(), "indexed pods have drifted"
        assert self.repelling_content() == fresh.repelling_content(), (
            "anti-affinity terms have drifted"
        )
        for query, result in self._answers.items():
            expected = fresh.answer(query)
            shared = min(len(result), len(expected))
            assert (result[:shared] == expected[:shared]).all(), "a cached result has drifted"
            assert not result[shared:].any(), "a cached result has drifted"
        self.leanings.check(fresh.leanings)

    def _kind(self, presence: IndexedPod) -> int:
        kind = self._kinds.code(presence)
        if kind == len(self._labels):
            self._labels.append(dict(presence.labels))
            self._counts.append({})
            self._answering.append(None)
        return kind

    def _answers_about(self, kind: int) -> list[Int64]:
        found = self._answering[kind]
        if found is None:
            presence, labels = self._kinds.values[kind], self._labels[kind]
            found = self._answering[kind] = [
                result
                for query, result in self._answers.items()
                if query.contains(presence, labels)
            ]
        return found

    def _counted(self, query: PodQuery) -> Int64:
        result: Int64 = np.zeros(self._rows, np.int64)
        for presence, labels, rows in zip(
            self._kinds.values, self._labels, self._counts, strict=True
        ):
            if rows and query.contains(presence, labels):
                result[list(rows)] += list(rows.values())
        return result
