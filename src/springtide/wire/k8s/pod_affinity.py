"""Converts pod affinity and topology spread constraints.

The API server merges `matchLabelKeys` and `mismatchLabelKeys` into selectors when it stores a pod.
`merge_label_keys` does the same for manifests.
"""

from collections.abc import Iterable, Mapping
from typing import Final

import msgspec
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
from springtide.wire.k8s.decode_cache import decode_typed, is_present

HARD: Final = "DoNotSchedule"
SOFT: Final = "ScheduleAnyway"
HONOR: Final = "Honor"
IGNORE: Final = "Ignore"

_SPREAD: Final = msgspec.json.Decoder(tuple[schema.TopologySpreadConstraint, ...])


def to_inter_pod_constraints(
    read: schema.PodSpec, affinity: schema.Affinity, *, path: str
) -> InterPodConstraints:
    """Convert a spec's inter-pod constraints, or raise MalformedObjectError."""
    near, away = affinity.pod_affinity, affinity.pod_anti_affinity
    hard = "requiredDuringSchedulingIgnoredDuringExecution"
    found = InterPodConstraints(
        spread=_spread(read, path=f"{path}.topologySpreadConstraints"),
        affinity=_required(near, path=f"{path}.affinity.podAffinity.{hard}"),
        anti_affinity=_required(away, path=f"{path}.affinity.podAntiAffinity.{hard}"),
        preferred_affinity=_preferred(near),
        preferred_anti_affinity=_preferred(away),
    )
    return NO_INTER_POD_CONSTRAINTS if found == NO_INTER_POD_CONSTRAINTS else found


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


def to_selector(read: schema.LabelSelector | None) -> LabelSelector | None:
    """Convert a selector without validating it."""
    if read is None:
        return None
    expressions = (
        LabelSelectorRequirement(key=each.key, operator=each.operator, values=each.values)
        for each in read.match_expressions
    )
    return label_selector(read.match_labels, expressions)


def _spread(read: schema.PodSpec, *, path: str) -> tuple[SpreadConstraint, ...]:
    if not is_present(read.topology_spread_constraints):
        return ()
    constraints = decode_typed(read.topology_spread_constraints, _SPREAD, path=path)
    for index, each in enumerate(constraints):
        _validate_constraint(each, path=f"{path}[{index}]")
    return tuple(to_constraint(each) for each in constraints)


def _validate_constraint(read: schema.TopologySpreadConstraint, *, path: str) -> None:
    """Raise MalformedObjectError if the API server would reject the constraint."""
    _require_key(read.topology_key, path=path)
    if read.max_skew <= 0:
        reason = f"{read.max_skew} is not allowed; use a positive integer."
        raise MalformedObjectError(f"{path}.maxSkew", reason)
    if read.when_unsatisfiable not in {HARD, SOFT}:
        reason = f"{read.when_unsatisfiable!r} is not allowed; use {HARD} or {SOFT}."
        raise MalformedObjectError(f"{path}.whenUnsatisfiable", reason)
    if read.min_domains is not None and read.min_domains <= 0:
        reason = f"{read.min_domains} is not allowed; use a positive integer."
        raise MalformedObjectError(f"{path}.minDomains", reason)
    for field, policy in (
        ("nodeAffinityPolicy", read.node_affinity_policy),
        ("nodeTaintsPolicy", read.node_taints_policy),
    ):
        if policy not in {None, "", HONOR, IGNORE}:
            reason = f"{policy!r} is not allowed; use {HONOR} or {IGNORE}."
            raise MalformedObjectError(f"{path}.{field}", reason)


def _require_key(topology_key: str, *, path: str) -> None:
    if not topology_key:
        reason = "must not be empty; specify the node label that defines the topology domains."
        raise MalformedObjectError(f"{path}.topologyKey", reason)


def to_constraint(read: schema.TopologySpreadConstraint) -> SpreadConstraint:
    """Convert a spread constraint, applying defaults."""
    return SpreadConstraint(
        max_skew=read.max_skew,
        topology_key=read.topology_key,
        is_hard=read.when_unsatisfiable == HARD,
        selector=to_selector(read.label_selector),
        domains_min=1 if read.min_domains is None else read.min_domains,
        honors_affinity=(read.node_affinity_policy or HONOR) == HONOR,
        honors_taints=read.node_taints_policy == HONOR,
        match_label_keys=read.match_label_keys,
    )


def _required(read: schema.PodAffinity, *, path: str) -> tuple[AffinityTerm, ...]:
    terms = read.required_during_scheduling_ignored_during_execution
    for index, each in enumerate(terms):
        _require_key(each.topology_key, path=f"{path}[{index}]")
    return _terms(terms)


def _preferred(read: schema.PodAffinity) -> tuple[AffinityTerm, ...]:
    weighted = read.preferred_during_scheduling_ignored_during_execution
    return _terms(each.pod_affinity_term for each in weighted)


def _terms(read: Iterable[schema.PodAffinityTerm]) -> tuple[AffinityTerm, ...]:
    return tuple(to_term(each) for each in read)


def to_term(read: schema.PodAffinityTerm) -> AffinityTerm:
    return AffinityTerm(
        topology_key=read.topology_key,
        selector=to_selector(read.label_selector),
        namespaces=tuple(sorted(set(read.namespaces))),
        namespace_selector=to_selector(read.namespace_selector),
        match_label_keys=read.match_label_keys,
        mismatch_label_keys=read.mismatch_label_keys,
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
