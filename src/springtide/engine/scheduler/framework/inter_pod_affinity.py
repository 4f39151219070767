"""InterPodAffinity: required affinity and anti-affinity of incoming and existing pods.

An existing pod satisfies affinity only if it matches all terms; anti-affinity terms apply
individually. Terminating pods still count.
"""

from collections.abc import Iterable
from functools import lru_cache
from typing import Final

import numpy as np

from springtide.base.selectors import MalformedSelectorError, compile_selector
from springtide.base.selectors.field_errors import join_errors
from springtide.engine.scheduler.framework.interface import (
    SKIPPED,
    PluginResult,
    PluginScope,
    PreFilterReject,
    PreFilterResult,
    PreFilterSuccess,
    RowSelection,
)
from springtide.engine.scheduler.framework.ledger_cache import LedgerCache
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.engine.scheduler.framework.topology import Codes, topology_domains
from springtide.model.affinity_scores import Labels
from springtide.model.columns import Bool
from springtide.model.ledger import Ledger
from springtide.model.pod_affinity import (
    NO_INTER_POD_CONSTRAINTS,
    AffinityTerm,
    InterPodConstraints,
)
from springtide.model.pod_label_index import PodQuery, PodScope
from springtide.model.rejection import Rejection

AFFINITY_MISMATCH: Final = "node(s) didn't match pod affinity rules"
ANTI_AFFINITY_MISMATCH: Final = "node(s) didn't match pod anti-affinity rules"
EXISTING_ANTI_AFFINITY_MISMATCH: Final = "node(s) didn't satisfy existing pods anti-affinity rules"
NEIGHBOURS_CACHE_ENTRIES: Final = 4096

DomainMasks = list[tuple[Codes, Bool]]
"""For each topology key, the domain code of each row and a mask over the domains."""


class InterPodAffinity:
    name = "InterPodAffinity"
    reads = PluginScope.CLUSTER

    def __init__(self) -> None:
        self._recent: LedgerCache[tuple[str, Labels], _MatchingTerms] = LedgerCache()

    def prepare(self, ask: PodInfo, ledger: Ledger) -> PreFilterResult:
        """Find the domains that match affinity, anti-affinity and existing anti-affinity."""
        constraints = ask.spec.neighbours
        if constraints is NO_INTER_POD_CONSTRAINTS and not ledger.presences.repelling:
            return SKIPPED
        found = affinity_errors(constraints)
        if found:
            reason = f"parsing pod: {join_errors(found)}"
            return PreFilterReject(
                Rejection(rule=self.name, reasons=(reason,), is_unresolvable=True)
            )
        repelled = self._repelled(ask, ledger)
        if not (constraints.affinity or constraints.anti_affinity or repelled):
            return SKIPPED
        wanted, is_first = _affinity_domains(constraints.affinity, ask, ledger)
        unwanted = [
            _matching_domains(term.topology_key, (scope_of(term, ask, ledger),), ledger)
            for term in constraints.anti_affinity
        ]
        return PreFilterSuccess(_AffinityCheck(wanted, unwanted, repelled, is_first=is_first))

    def _repelled(self, ask: PodInfo, ledger: Ledger) -> DomainMasks:
        """Return the domains excluded by the anti-affinity of existing pods."""
        presences = ledger.presences
        if not presences.repelling:
            return []
        key = (ask.namespace, ask.labels)
        matching = self._recent.get(presences, key, lambda: _MatchingTerms(ask, ledger))
        by_key: dict[str, list[int]] = {}
        for code in matching.among(presences.repelling):
            found = by_key.setdefault(presences.repulsions.values[code].topology_key, [])
            found.extend(presences.repelling[code])
        masks: DomainMasks = []
        for topology_key, rows in by_key.items():
            codes, size = topology_domains(ledger, topology_key)
            has = _among(codes[rows], size)
            if has.any():
                masks.append((codes, has))
        return masks


def _affinity_domains(
    terms: tuple[AffinityTerm, ...], ask: PodInfo, ledger: Ledger
) -> tuple[DomainMasks, bool]:
    """Return the matching domains, and whether the pod is the first of a self-affine group."""
    scopes = tuple(scope_of(term, ask, ledger) for term in terms)
    masks = [_matching_domains(term.topology_key, scopes, ledger) for term in terms]
    labels = dict(ask.labels)
    is_first = not any(has.any() for _, has in masks) and all(
        scope.contains(ask.namespace, labels) for scope in scopes
    )
    return masks, is_first


def _matching_domains(key: str, scopes: tuple[PodScope, ...], ledger: Ledger) -> tuple[Codes, Bool]:
    codes, size = topology_domains(ledger, key)
    pods = ledger.presences.answer(PodQuery(scopes))[: ledger.count]
    return codes, _among(codes[pods > 0], size)


class _MatchingTerms:
    """Caches which existing anti-affinity terms match an incoming pod."""

    def __init__(self, ask: PodInfo, ledger: Ledger) -> None:
        self._namespace = ask.namespace
        self._labels = dict(ask.labels)
        self._namespace_labels = ledger.namespaces.get(ask.namespace, {})
        self._repulsions = ledger.presences.repulsions
        self._answers: list[bool] = []

    def among(self, codes: Iterable[int]) -> list[int]:
        """Return the term codes that match the pod."""
        for term in self._repulsions.values[len(self._answers) :]:
            self._answers.append(
                term.concerns(self._namespace, self._labels, self._namespace_labels)
            )
        return [code for code in codes if self._answers[code]]


class _AffinityCheck:
    def __init__(
        self, wanted: DomainMasks, unwanted: DomainMasks, repelled: DomainMasks, *, is_first: bool
    ) -> None:
        self._wanted = wanted
        self._unwanted = unwanted
        self._repelled = repelled
        self._is_first = is_first

    def evaluate(self, ledger: Ledger, selected: RowSelection) -> PluginResult | None:
        assert ledger.count == len(self._any_codes()), "the PreFilter state is stale"
        far: Bool = np.zeros(len(selected.rows), np.bool_)
        for codes, has in self._wanted:
            here = codes[selected.cells]
            # The first pod of a self-affine group needs only the topology label.
            far |= here == 0 if self._is_first else ~has[here]
        near = _anywhere(self._unwanted, selected)
        repelled = _anywhere(self._repelled, selected)
        detail = np.where(far, np.uint64(1), np.where(near, np.uint64(2), np.uint64(4)))
        return PluginResult(refused=far | near | repelled, unresolvable=far, detail=detail)

    def reasons(self, detail: int) -> tuple[str, ...]:
        return (
            {1: AFFINITY_MISMATCH, 2: ANTI_AFFINITY_MISMATCH, 4: EXISTING_ANTI_AFFINITY_MISMATCH}[
                detail
            ],
        )

    def _any_codes(self) -> Codes:
        return (*self._wanted, *self._unwanted, *self._repelled)[0][0]


def _anywhere(masks: DomainMasks, selected: RowSelection) -> Bool:
    found: Bool = np.zeros(len(selected.rows), np.bool_)
    for codes, has in masks:
        found |= has[codes[selected.cells]]
    return found


def _among(codes: Codes, size: int) -> Bool:
    """Return a mask of these domain codes. Unlabelled nodes (code 0) form no domain."""
    found: Bool = np.zeros(size, np.bool_)
    found[codes] = True
    found[0] = False
    return found


def scope_of(term: AffinityTerm, ask: PodInfo, ledger: Ledger) -> PodScope:
    """Return a term's selector with its namespaces resolved."""
    selector = compile_selector(term.selector)
    if term.namespace_selector is None:
        return PodScope(selector, frozenset(term.namespaces or (ask.namespace,)))
    of_namespaces = compile_selector(term.namespace_selector)
    if of_namespaces.is_empty:
        return PodScope(selector, None)
    found = (name for name, labels in ledger.namespaces.items() if of_namespaces.matches(labels))
    return PodScope(selector, frozenset((*term.namespaces, *found)))


@lru_cache(maxsize=NEIGHBOURS_CACHE_ENTRIES)
def affinity_errors(asked: InterPodConstraints) -> tuple[str, ...]:
    """Return the first selector error in each list of terms."""
    lists = (
        ("requiredAffinityTerms", asked.affinity),
        ("requiredAntiAffinityTerms", asked.anti_affinity),
        ("preferredAffinityTerms", asked.preferred_affinity),
        ("preferredAntiAffinityTerms", asked.preferred_anti_affinity),
    )
    return tuple(f"{name}: {error}" for name, terms in lists if (error := _first_error(terms)))


def _first_error(terms: tuple[AffinityTerm, ...]) -> str:
    for term in terms:
        try:
            compile_selector(term.selector)
            compile_selector(term.namespace_selector)
        except MalformedSelectorError as error:
            return error.reason
    return ""
