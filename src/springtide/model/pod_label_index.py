"""Index of scheduled pods by namespace and labels, for inter-pod constraints.

The index caches the number of matching pods per row for each `PodQuery`. A query scans the pods
once; adding or removing a pod then updates one cell of each affected result. Callers sum the rows
of a topology domain.
"""

from collections.abc import Mapping
from typing import Final

import msgspec
import numpy as np

from springtide.base.selectors import EVERYTHING, Selector, compile_selector
from springtide.base.selectors.index import LabelSetIndex, SelectorIndex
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

    `anti_affinity` holds only required terms; `weighted_terms` are used for scoring.
    """

    namespace: str
    labels: Labels = ()
    anti_affinity: tuple[ResolvedAffinityTerm, ...] = ()
    weighted_terms: tuple[WeightedAffinityTerm, ...] = ()
    is_terminating: bool = False


class PodScope(msgspec.Struct, frozen=True):
    """Pods that match a selector in these namespaces, or in any if None."""

    selector: Selector
    namespaces: frozenset[str] | None

    def contains(self, namespace: str, labels: Mapping[str, str]) -> bool:
        in_namespace = self.namespaces is None or namespace in self.namespaces
        return in_namespace and self.selector.matches(labels)


class PodQuery(msgspec.Struct, frozen=True, cache_hash=True):
    """The pods that match all scopes, optionally including terminating ones."""

    scopes: tuple[PodScope, ...]
    with_terminating: bool = True

    @property
    def selector(self) -> Selector:
        """Return a selector that all matching pods satisfy."""
        return self.scopes[0].selector if self.scopes else EVERYTHING

    def contains(self, pod: IndexedPod, labels: Mapping[str, str]) -> bool:
        """Return whether the pod matches; `labels` are its labels as a mapping."""
        if pod.is_terminating and not self.with_terminating:
            return False
        return all(scope.contains(pod.namespace, labels) for scope in self.scopes)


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
        anti_affinity=resolve_anti_affinity(spec.neighbours.anti_affinity, namespace),
        weighted_terms=()
        if preferences is None
        else resolve_weighted_terms(spec.neighbours, preferences, namespace),
        is_terminating=is_terminating,
    )


def to_indexed_pod(
    pod: Pod, keys: frozenset[str] | None = None, *, with_weighted_terms: bool = False
) -> IndexedPod:
    """Build the index entry of a pod, restricting its labels to `keys` if given.

    Weighted terms reduce sharing between pods. Scoring needs them, and all labels.
    """
    return make_indexed_pod(
        pod.namespace,
        select_labels(pod, keys),
        pod.spec,
        is_terminating=pod.is_terminating,
        preferences=pod.preferences if with_weighted_terms else None,
    )


def select_labels(pod: Pod, keys: frozenset[str] | None) -> Labels:
    """Return the pod's sorted labels, restricted to `keys` if given."""
    labels = pod.labels.items()
    return tuple(sorted(labels if keys is None else [item for item in labels if item[0] in keys]))


class PodLabelIndex:
    """The pods of one ledger by row, with cached query results."""

    def __init__(self, rows: int) -> None:
        self._entries: Interner[IndexedPod] = Interner()
        self._labels: list[dict[str, str]] = []
        self._counts: list[dict[int, int]] = []
        self._entry_index = LabelSetIndex()
        self._cache: dict[PodQuery, Int64] = {}
        self._queries: list[PodQuery] = []
        self._query_index = SelectorIndex()
        self._cached_by_entry: list[list[Int64] | None] = []
        self._rows = rows
        self.version = 0
        """Incremented whenever a cached result or an anti-affinity term changes."""
        self.anti_affinity_terms: Interner[ResolvedAffinityTerm] = Interner()
        self.anti_affinity_counts: dict[int, dict[int, int]] = {}
        """Pod counts per row for each anti-affinity term in use, by term code."""
        self._term_index = SelectorIndex()
        self._terms_by_pod: dict[tuple[str, Labels, Labels], tuple[int, tuple[int, ...]]] = {}
        self.affinity_scores = AffinityScoreIndex(rows)

    def grow(self, rows: int) -> None:
        self._rows = rows
        self._cache = {query: grow_array(counts, rows) for query, counts in self._cache.items()}
        self._cached_by_entry = [None] * len(self._entries)
        self.affinity_scores.grow(rows)

    def count(self, row: int, pod: IndexedPod, *, sign: int = 1) -> None:
        """Add a pod to a row (sign 1) or remove it (sign -1)."""
        entry = self._entry_code(pod)
        adjust_count(self._counts[entry], row, sign)
        results = self._matching_results(entry)
        for result in results:
            result[row] += sign
        if results or pod.anti_affinity:
            self.version += 1
        for term in pod.anti_affinity:
            if (code := self.anti_affinity_terms.find(term)) is None:
                code = self.anti_affinity_terms.code(term)
                self._term_index.add(compile_selector(term.selector))
            rows = self.anti_affinity_counts.setdefault(code, {})
            adjust_count(rows, row, sign)
            if not rows:
                del self.anti_affinity_counts[code]
        if pod.weighted_terms:
            self.affinity_scores.count(row, pod.weighted_terms, sign)

    def match_counts(self, query: PodQuery) -> Int64:
        """Return the number of matching pods per row. Shared: do not modify."""
        counts = self._cache.get(query)
        if counts is None:
            if len(self._cache) >= QUERIES_MAX:
                self._cache, self._queries, self._query_index = {}, [], SelectorIndex()
                self._cached_by_entry = [None] * len(self._entries)
                # Evicted results are no longer updated, so invalidate their users.
                self.version += 1
            counts = self._cache[query] = self._compute_counts(query)
            self._queries.append(query)
            self._query_index.add(query.selector)
        return counts

    def terms_against(
        self, namespace: str, labels: Labels, namespace_labels: Mapping[str, str]
    ) -> list[int]:
        """Return the codes of the anti-affinity terms that match a pod, in use or not."""
        if not (candidates := self._term_index.candidates(labels)):
            return []
        # Terms are only ever added, so a pod is tested against each of them once.
        key = (namespace, labels, tuple(namespace_labels.items()))
        tested, known = self._terms_by_pod.get(key, (0, ()))
        terms, by_key, codes = self.anti_affinity_terms.values, dict(labels), list(known)
        for code in candidates:
            if code < tested:
                continue
            if terms[code].matches(namespace, by_key, namespace_labels):
                codes.append(code)
        if len(self._terms_by_pod) >= QUERIES_MAX:
            self._terms_by_pod.clear()
        self._terms_by_pod[key] = len(terms), tuple(codes)
        return codes

    def content(self) -> dict[IndexedPod, dict[int, int]]:
        """Return the pod count per row of each distinct entry."""
        pairs = zip(self._entries.values, self._counts, strict=True)
        return {pod: dict(rows) for pod, rows in pairs if rows}

    def anti_affinity_content(self) -> dict[ResolvedAffinityTerm, dict[int, int]]:
        """Return the pod count per row of each anti-affinity term."""
        return {
            self.anti_affinity_terms.values[code]: rows
            for code, rows in self.anti_affinity_counts.items()
        }

    def check(self, fresh: PodLabelIndex) -> None:
        """Assert that the index equals one rebuilt from scratch."""
        assert self.content() == fresh.content(), "indexed pods have drifted"
        assert self.anti_affinity_content() == fresh.anti_affinity_content(), (
            "anti-affinity terms have drifted"
        )
        for query, result in self._cache.items():
            expected = fresh.match_counts(query)
            shared = min(len(result), len(expected))
            assert (result[:shared] == expected[:shared]).all(), "a cached result has drifted"
            assert not result[shared:].any(), "a cached result has drifted"
        self.affinity_scores.check(fresh.affinity_scores)

    def _entry_code(self, pod: IndexedPod) -> int:
        entry = self._entries.code(pod)
        if entry == len(self._labels):
            self._labels.append(dict(pod.labels))
            self._entry_index.add(pod.labels)
            self._counts.append({})
            self._cached_by_entry.append(None)
        return entry

    def _matching_results(self, entry: int) -> list[Int64]:
        results = self._cached_by_entry[entry]
        if results is None:
            pod, labels = self._entries.values[entry], self._labels[entry]
            queries = (self._queries[code] for code in self._query_index.candidates(pod.labels))
            results = self._cached_by_entry[entry] = [
                self._cache[query] for query in queries if query.contains(pod, labels)
            ]
        return results

    def _compute_counts(self, query: PodQuery) -> Int64:
        result: Int64 = np.zeros(self._rows, np.int64)
        for entry in self._entry_index.candidates(query.selector):
            self._cached_by_entry[entry] = None
            rows = self._counts[entry]
            if rows and query.contains(self._entries.values[entry], self._labels[entry]):
                result[list(rows)] += list(rows.values())
        return result
