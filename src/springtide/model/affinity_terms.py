"""Affinity and anti-affinity terms of scheduled pods, with default namespaces filled in.

Equal pods of one namespace share their terms. A malformed term invalidates its whole list.
"""

from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from typing import Final, TypedDict

import msgspec

from springtide.base.selectors import LabelSelector, MalformedSelectorError, compile_selector
from springtide.model.pod_affinity import AffinityTerm, InterPodConstraints
from springtide.model.preferences import Preferences, PreferredPods

TERMS_CACHE_ENTRIES: Final = 4096


class ResolvedAffinityTerm(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True):
    """An affinity term that selects pods by namespace and labels."""

    topology_key: str
    selector: LabelSelector | None
    namespaces: tuple[str, ...]
    namespace_selector: LabelSelector | None

    def matches(
        self, namespace: str, labels: Mapping[str, str], namespace_labels: Mapping[str, str]
    ) -> bool:
        """Return whether the term matches a pod with this namespace and these labels."""
        in_namespace = namespace in self.namespaces or compile_selector(
            self.namespace_selector
        ).matches(namespace_labels)
        return in_namespace and compile_selector(self.selector).matches(labels)


class WeightedAffinityTerm(ResolvedAffinityTerm, frozen=True, kw_only=True, cache_hash=True):
    """A term used for scoring; a negative weight means anti-affinity.

    `weight` is None for a required term, whose weight comes from the scheduler profile.
    """

    weight: int | None


class _TermFields(TypedDict):
    topology_key: str
    selector: LabelSelector | None
    namespaces: tuple[str, ...]
    namespace_selector: LabelSelector | None


@lru_cache(maxsize=TERMS_CACHE_ENTRIES)
def resolve_anti_affinity(
    terms: tuple[AffinityTerm, ...], namespace: str
) -> tuple[ResolvedAffinityTerm, ...]:
    if not _are_valid(terms):
        return ()
    return tuple(ResolvedAffinityTerm(**_resolve_fields(term, namespace)) for term in terms)


@lru_cache(maxsize=TERMS_CACHE_ENTRIES)
def resolve_weighted_terms(
    constraints: InterPodConstraints, preferences: Preferences, namespace: str
) -> tuple[WeightedAffinityTerm, ...]:
    """Return the required affinity terms and all preferred terms of a pod."""
    is_valid = _are_valid(constraints.affinity)
    return (
        *(
            WeightedAffinityTerm(weight=None, **_resolve_fields(term, namespace))
            for term in (constraints.affinity if is_valid else ())
        ),
        *_resolve_preferred(preferences.near, namespace, sign=1),
        *_resolve_preferred(preferences.away, namespace, sign=-1),
    )


def _resolve_preferred(
    preferred: tuple[PreferredPods, ...], namespace: str, *, sign: int
) -> Iterator[WeightedAffinityTerm]:
    if _are_valid(weighted.term for weighted in preferred):
        for weighted in preferred:
            yield WeightedAffinityTerm(
                weight=sign * weighted.weight, **_resolve_fields(weighted.term, namespace)
            )


def _are_valid(terms: Iterable[AffinityTerm]) -> bool:
    try:
        for term in terms:
            compile_selector(term.selector)
            compile_selector(term.namespace_selector)
    except MalformedSelectorError:
        return False
    return True


def _resolve_fields(term: AffinityTerm, namespace: str) -> _TermFields:
    uses_own_namespace = not term.namespaces and term.namespace_selector is None
    return {
        "topology_key": term.topology_key,
        "selector": term.selector,
        "namespaces": (namespace,) if uses_own_namespace else term.namespaces,
        "namespace_selector": term.namespace_selector,
    }
