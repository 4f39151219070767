"""Converts pod affinity and topology spread constraints.

The API server merges `matchLabelKeys` and `mismatchLabelKeys` into selectors when it stores a pod.
`merge_label_keys` does the same for manifests.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.base.selectors import LabelSelector, LabelSelectorRequirement, label_selector
from springtide.model.pod import PodSpec
from springtide.model.pod_affinity import (
    NO_INTER_POD_CONSTRAINTS,
    AffinityTerm,
    InterPodConstraints,
    SpreadConstraint,
)
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema

HARD: Final = "DoNotSchedule"
SOFT: Final = "ScheduleAnyway"
HONOR: Final = "Honor"
IGNORE: Final = "Ignore"


def to_inter_pod_constraints(
    affinity: schema.Affinity, spread: Sequence[schema.TopologySpreadConstraint], *, path: str
) -> InterPodConstraints:
    """Convert a spec's inter-pod constraints, or raise MalformedObjectError."""
    pod_affinity, anti_affinity = affinity.pod_affinity, affinity.pod_anti_affinity
    hard = "requiredDuringSchedulingIgnoredDuringExecution"
    result = InterPodConstraints(
        spread=_spread(spread, path=f"{path}.topologySpreadConstraints"),
        affinity=_required(pod_affinity, path=f"{path}.affinity.podAffinity.{hard}"),
        anti_affinity=_required(anti_affinity, path=f"{path}.affinity.podAntiAffinity.{hard}"),
        preferred_affinity=_preferred(pod_affinity),
        preferred_anti_affinity=_preferred(anti_affinity),
    )
    return NO_INTER_POD_CONSTRAINTS if result == NO_INTER_POD_CONSTRAINTS else result


def merge_label_keys(spec: PodSpec, labels: Mapping[str, str]) -> PodSpec:
    """Return the spec with the label keys of its affinity terms merged into their selectors."""
    constraints = spec.neighbours
    if constraints is NO_INTER_POD_CONSTRAINTS or not any(
        map(_has_keys, (*constraints.affinity, *constraints.anti_affinity))
    ):
        return spec
    neighbours = replace(
        constraints,
        affinity=tuple(merge_term_keys(term, labels) for term in constraints.affinity),
        anti_affinity=tuple(merge_term_keys(term, labels) for term in constraints.anti_affinity),
    )
    return replace(spec, neighbours=neighbours)


def to_selector(selector: schema.LabelSelector | None) -> LabelSelector | None:
    """Convert a selector without validating it."""
    if selector is None:
        return None
    expressions = (
        LabelSelectorRequirement(key=expr.key, operator=expr.operator, values=expr.values)
        for expr in selector.match_expressions
    )
    return label_selector(selector.match_labels, expressions)


def _spread(
    constraints: Sequence[schema.TopologySpreadConstraint], *, path: str
) -> tuple[SpreadConstraint, ...]:
    for index, constraint in enumerate(constraints):
        _validate_constraint(constraint, path=f"{path}[{index}]")
    return tuple(to_constraint(constraint) for constraint in constraints)


def _validate_constraint(constraint: schema.TopologySpreadConstraint, *, path: str) -> None:
    """Raise MalformedObjectError if the API server would reject the constraint."""
    _require_key(constraint.topology_key, path=path)
    if constraint.max_skew <= 0:
        reason = f"{constraint.max_skew} is not allowed; use a positive integer."
        raise MalformedObjectError(f"{path}.maxSkew", reason)
    if constraint.when_unsatisfiable not in {HARD, SOFT}:
        reason = f"{constraint.when_unsatisfiable!r} is not allowed; use {HARD} or {SOFT}."
        raise MalformedObjectError(f"{path}.whenUnsatisfiable", reason)
    if constraint.min_domains is not None and constraint.min_domains <= 0:
        reason = f"{constraint.min_domains} is not allowed; use a positive integer."
        raise MalformedObjectError(f"{path}.minDomains", reason)
    for field, policy in (
        ("nodeAffinityPolicy", constraint.node_affinity_policy),
        ("nodeTaintsPolicy", constraint.node_taints_policy),
    ):
        if policy not in {None, "", HONOR, IGNORE}:
            reason = f"{policy!r} is not allowed; use {HONOR} or {IGNORE}."
            raise MalformedObjectError(f"{path}.{field}", reason)


def _require_key(topology_key: str, *, path: str) -> None:
    if not topology_key:
        reason = "must not be empty; specify the node label that defines the topology domains."
        raise MalformedObjectError(f"{path}.topologyKey", reason)


def to_constraint(constraint: schema.TopologySpreadConstraint) -> SpreadConstraint:
    """Convert a spread constraint, applying defaults."""
    return SpreadConstraint(
        max_skew=constraint.max_skew,
        topology_key=constraint.topology_key,
        is_hard=constraint.when_unsatisfiable == HARD,
        selector=to_selector(constraint.label_selector),
        domains_min=1 if constraint.min_domains is None else constraint.min_domains,
        honors_affinity=(constraint.node_affinity_policy or HONOR) == HONOR,
        honors_taints=constraint.node_taints_policy == HONOR,
        match_label_keys=constraint.match_label_keys,
    )


def _required(affinity: schema.PodAffinity, *, path: str) -> tuple[AffinityTerm, ...]:
    terms = affinity.required_during_scheduling_ignored_during_execution
    for index, term in enumerate(terms):
        _require_key(term.topology_key, path=f"{path}[{index}]")
    return _terms(terms)


def _preferred(affinity: schema.PodAffinity) -> tuple[AffinityTerm, ...]:
    weighted = affinity.preferred_during_scheduling_ignored_during_execution
    return _terms(entry.pod_affinity_term for entry in weighted)


def _terms(terms: Iterable[schema.PodAffinityTerm]) -> tuple[AffinityTerm, ...]:
    return tuple(to_term(term) for term in terms)


def to_term(term: schema.PodAffinityTerm) -> AffinityTerm:
    return AffinityTerm(
        topology_key=term.topology_key,
        selector=to_selector(term.label_selector),
        namespaces=tuple(sorted(set(term.namespaces))),
        namespace_selector=to_selector(term.namespace_selector),
        match_label_keys=term.match_label_keys,
        mismatch_label_keys=term.mismatch_label_keys,
    )


def _has_keys(term: AffinityTerm) -> bool:
    return bool(term.match_label_keys or term.mismatch_label_keys)


def merge_term_keys(term: AffinityTerm, labels: Mapping[str, str]) -> AffinityTerm:
    """Return the term with its label keys merged into its selector."""
    if term.selector is None:
        return term
    added = [
        LabelSelectorRequirement(key=key, operator=operator, values=(labels[key],))
        for operator, keys in (("In", term.match_label_keys), ("NotIn", term.mismatch_label_keys))
        for key in keys
        if key in labels
    ]
    selector = replace(term.selector, match_expressions=(*term.selector.match_expressions, *added))
    return replace(term, selector=selector, match_label_keys=(), mismatch_label_keys=())
