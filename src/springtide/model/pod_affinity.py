"""Inter-pod constraints: topology spread, affinity and anti-affinity.

Terms are stored as written. One without namespaces or a namespace selector applies to the pod's own
namespace, which is not stored here, so that replicas can share records.
"""

from collections.abc import Iterator

import msgspec

from springtide.base.selectors import LabelSelector


class SpreadConstraint(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True, gc=False):
    """A topology spread constraint; only one that `is_hard` filters nodes.

    Counted pods must share the pod's values for those `match_label_keys` that it has.
    """

    max_skew: int
    topology_key: str
    is_hard: bool = True
    selector: LabelSelector | None = None
    domains_min: int = 1
    honors_affinity: bool = True
    honors_taints: bool = False
    match_label_keys: tuple[str, ...] = ()


class AffinityTerm(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True, gc=False):
    """A pod affinity or anti-affinity term.

    The API server merges `match_label_keys` and `mismatch_label_keys` into the selector, so they
    matter only for manifests. If an operator has written the term, `exclusive_unit` names what gets
    a domain of its own.
    """

    topology_key: str
    selector: LabelSelector | None = None
    namespaces: tuple[str, ...] = ()
    namespace_selector: LabelSelector | None = None
    match_label_keys: tuple[str, ...] = ()
    mismatch_label_keys: tuple[str, ...] = ()
    exclusive_unit: str = ""


class InterPodConstraints(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True, gc=False):
    """A pod's constraints. Preferred terms filter no nodes, but may be malformed."""

    spread: tuple[SpreadConstraint, ...] = ()
    affinity: tuple[AffinityTerm, ...] = ()
    anti_affinity: tuple[AffinityTerm, ...] = ()
    preferred_affinity: tuple[AffinityTerm, ...] = ()
    preferred_anti_affinity: tuple[AffinityTerm, ...] = ()

    @property
    def hard_spread(self) -> tuple[SpreadConstraint, ...]:
        return tuple(constraint for constraint in self.spread if constraint.is_hard)

    @property
    def may_exclude(self) -> bool:
        """Return whether any constraint can filter out a node."""
        return bool(self.affinity or self.anti_affinity or self.hard_spread)

    def label_keys(self) -> Iterator[str]:
        """Yield the pod label keys that spread constraints and required terms use."""
        for constraint in self.spread:
            yield from constraint.match_label_keys
            yield from _keys(constraint.selector)
        for term in (*self.affinity, *self.anti_affinity):
            yield from _keys(term.selector)


NO_INTER_POD_CONSTRAINTS = InterPodConstraints()


def _keys(selector: LabelSelector | None) -> Iterator[str]:
    if selector is not None:
        yield from (key for key, _ in selector.match_labels)
        yield from (expression.key for expression in selector.match_expressions)
