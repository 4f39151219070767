"""Validation of plugin arguments.

As in kube-scheduler, NodeResourcesFit arguments are validated only when the plugin is constructed.
Their errors have no profile path, and do not occur if no profile uses the plugin.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import pairwise
from typing import Any, Final

from springtide.base.durations import SECOND_NS
from springtide.base.selectors import term_errors
from springtide.base.selectors.field_errors import join_errors
from springtide.model import plugin_arguments as arguments
from springtide.model.plugin_arguments import (
    DefaultSpreadConstraint,
    NodeResourcesFitArgs,
    NodeTermConfig,
    ScoringStrategy,
    ShapePoint,
)
from springtide.wire.kubescheduler.violations import (
    ConfigViolation,
    Violations,
    duplicate,
    forbidden,
    invalid,
    required,
    unsupported,
    validate_label_name,
)
from springtide.wire.validation import FieldPath, format_path

PERCENT_MAX: Final = 100
SCORE_MAX: Final = 10
RATIO: Final = "RequestedToCapacityRatio"
STRATEGIES: Final = ("LeastAllocated", "MostAllocated", RATIO)
SYSTEM: Final = "System"
DEFAULTING: Final = (SYSTEM, "List")
ACTIONS: Final = ("DoNotSchedule", "ScheduleAnyway")

_PERCENT_RANGE: Final = f"not in valid range [0, {PERCENT_MAX}]"
_SCORE_RANGE: Final = f"not in valid range [0, {SCORE_MAX}]"


def validate_arguments(path: FieldPath, args: Any) -> Violations:
    check = _CHECKS.get(type(args))
    return iter(()) if check is None else check(path, args)


def _preemption(path: FieldPath, args: arguments.DefaultPreemptionArgs) -> Violations:
    percentage, count = (
        args.min_candidate_nodes_percentage or 0,
        args.min_candidate_nodes_absolute or 0,
    )
    percentage_at, count_at = (
        (*path, "minCandidateNodesPercentage"),
        (*path, "minCandidateNodesAbsolute"),
    )
    if not 0 <= percentage <= PERCENT_MAX:
        yield invalid(percentage_at, percentage, _PERCENT_RANGE)
    if count < 0:
        yield invalid(count_at, count, "not in valid range [0, inf)")
    if percentage == count == 0:
        both = "cannot be zero at the same time as"
        yield invalid(percentage_at, percentage, f"{both} {count_at[-1]}")
        yield invalid(count_at, count, f"{both} {percentage_at[-1]}")


def _inter_pod_affinity(path: FieldPath, args: arguments.InterPodAffinityArgs) -> Violations:
    weight = args.hard_pod_affinity_weight or 0
    if not 0 <= weight <= PERCENT_MAX:
        yield invalid((*path, "hardPodAffinityWeight"), weight, _PERCENT_RANGE)


def _node_affinity(path: FieldPath, args: arguments.NodeAffinityArgs) -> Violations:
    added = args.added_affinity
    if added is None:
        return
    required_terms = added.required_during_scheduling_ignored_during_execution
    if required_terms is not None:
        at = (*path, "addedAffinity", "requiredDuringSchedulingIgnoredDuringExecution")
        for index, term in enumerate(required_terms.node_selector_terms):
            yield from _term((*at, "nodeSelectorTerms", index), term)
    at = (*path, "addedAffinity", "preferredDuringSchedulingIgnoredDuringExecution")
    for index, preferred in enumerate(added.preferred_during_scheduling_ignored_during_execution):
        if preferred.weight:
            yield from _term((*at, index), preferred.preference)


def _term(path: FieldPath, term: NodeTermConfig) -> Iterator[ConfigViolation]:
    for text in term_errors(term.node_selector_term, path=format_path(path)):
        yield ConfigViolation(path=path, text=_with_null(text, path, term))


def _with_null(text: str, path: FieldPath, term: NodeTermConfig) -> str:
    """Print omitted values as null instead of an empty list, as Go does."""
    for name, requirements in (
        ("Expressions", term.match_expressions),
        ("Fields", term.match_fields),
    ):
        for index, requirement in enumerate(requirements):
            at = f"{format_path((*path, f'match{name}', index, 'values'))}: Invalid value: "
            if requirement.values is None and text.startswith(f"{at}[]"):
                return text.replace(f"{at}[]", f"{at}null", 1)
    return text


def _balanced(path: FieldPath, args: arguments.NodeResourcesBalancedAllocationArgs) -> Violations:
    seen: set[str] = set()
    for index, resource in enumerate(args.resources):
        at = (*path, "resources", index)
        if resource.name in seen:
            yield duplicate((*at, "name"), resource.name)
        seen.add(resource.name)
        if resource.weight != 1:
            yield invalid((*at, "weight"), resource.weight, "must be 1")


def _topology_spread(path: FieldPath, args: arguments.PodTopologySpreadArgs) -> Violations:
    at = (*path, "defaultingType")
    if args.defaulting_type not in DEFAULTING:
        yield unsupported(at, args.defaulting_type, DEFAULTING)
    elif args.defaulting_type == SYSTEM and args.default_constraints:
        yield invalid(at, SYSTEM, "when .defaultConstraints are not empty")
    seen: set[tuple[str, str]] = set()
    for index, constraint in enumerate(args.default_constraints):
        constraint_path = (*path, "defaultConstraints", index)
        yield from _constraint(constraint_path, constraint)
        key = (constraint.topology_key, constraint.when_unsatisfiable)
        if key in seen:
            yield duplicate(
                constraint_path, f"{{{constraint.topology_key}, {constraint.when_unsatisfiable}}}"
            )
        seen.add(key)


def _constraint(path: FieldPath, constraint: DefaultSpreadConstraint) -> Violations:
    if constraint.max_skew <= 0:
        yield invalid((*path, "maxSkew"), constraint.max_skew, "not in valid range (0, inf)")
    if constraint.topology_key:
        yield from validate_label_name((*path, "topologyKey"), constraint.topology_key)
    else:
        yield required((*path, "topologyKey"), "can not be empty")
    if not constraint.when_unsatisfiable:
        yield required((*path, "whenUnsatisfiable"), "can not be empty")
    elif constraint.when_unsatisfiable not in ACTIONS:
        yield unsupported((*path, "whenUnsatisfiable"), constraint.when_unsatisfiable, ACTIONS)
    if constraint.label_selector is not None:
        reason = "constraint must not define a selector, as they deduced for each pod"
        yield forbidden((*path, "labelSelector"), reason)


def _volume_binding(path: FieldPath, args: arguments.VolumeBindingArgs) -> Violations:
    timeout_s = args.bind_timeout_seconds or 0
    if timeout_s < 0:
        reason = "invalid BindTimeoutSeconds, should not be a negative value"
        yield invalid((*path, "bindTimeoutSeconds"), timeout_s, reason)
    yield from _shape((*path, "shape"), args.shape)


def _dynamic_resources(path: FieldPath, args: arguments.DynamicResourcesArgs) -> Violations:
    if args.filter_timeout is not None and args.filter_timeout.nanoseconds < 0:
        yield invalid((*path, "filterTimeout"), args.filter_timeout, "must be zero or positive")
    if args.binding_timeout is not None and args.binding_timeout.nanoseconds < SECOND_NS:
        yield invalid((*path, "bindingTimeout"), args.binding_timeout, "must be at least 1 second")


_CHECKS: Final[Mapping[type, Callable[[FieldPath, Any], Violations]]] = {
    arguments.DefaultPreemptionArgs: _preemption,
    arguments.InterPodAffinityArgs: _inter_pod_affinity,
    arguments.NodeAffinityArgs: _node_affinity,
    arguments.NodeResourcesBalancedAllocationArgs: _balanced,
    arguments.PodTopologySpreadArgs: _topology_spread,
    arguments.VolumeBindingArgs: _volume_binding,
    arguments.DynamicResourcesArgs: _dynamic_resources,
}


# Validation at plugin construction


def _fit(args: NodeResourcesFitArgs) -> Violations:
    for index, name in enumerate(args.ignored_resources):
        yield from validate_label_name(("ignoredResources", index), name)
    for index, group in enumerate(args.ignored_resource_groups):
        at = ("ignoredResourceGroups", index)
        if "/" in group:
            yield invalid(at, group, "resource group name can't contain '/'")
        yield from validate_label_name(at, group)
    if args.scoring_strategy is not None:
        yield from _strategy(("scoringStrategy",), args.scoring_strategy)


def _strategy(path: FieldPath, strategy: ScoringStrategy) -> Violations:
    if strategy.type not in STRATEGIES:
        yield unsupported((*path, "type"), strategy.type, STRATEGIES)
    for index, resource in enumerate(strategy.resources):
        if not 0 < resource.weight <= PERCENT_MAX:
            reason = f"resource weight of {resource.name} not in valid range (0, {PERCENT_MAX}]"
            yield invalid((*path, "resources", index, "weight"), resource.weight, reason)
    at, ratio = (*path, "requestedToCapacityRatio"), strategy.requested_to_capacity_ratio
    if strategy.type != RATIO and ratio is not None:
        yield forbidden(at, f"must be nil when type is not {RATIO}")
    elif strategy.type == RATIO and ratio is None:
        yield required(at, f"must be specified when type is {RATIO}")
    elif ratio is not None:
        yield from _shape((*at, "shape"), ratio.shape)


def _shape(path: FieldPath, points: Sequence[ShapePoint]) -> Violations:
    if not points:
        yield required(path, "at least one point must be specified")
    for index, (previous, point) in enumerate(pairwise(points), 1):
        if previous.utilization >= point.utilization:
            at = (*path, index, "utilization")
            yield invalid(at, point.utilization, "values must be sorted in increasing order")
            break
    for index, point in enumerate(points):
        if not 0 <= point.utilization <= PERCENT_MAX:
            yield invalid((*path, index, "utilization"), point.utilization, _PERCENT_RANGE)
        if not 0 <= point.score <= SCORE_MAX:
            yield invalid((*path, index, "score"), point.score, _SCORE_RANGE)


def _fit_error(args: Any) -> str | None:
    messages = [error.text for error in _fit(args)]
    return join_errors(messages) if messages else None


CONSTRUCTION_VALIDATORS: Final[Mapping[str, Callable[[Any], str | None]]] = {
    "NodeResourcesFit": _fit_error
}
"""By plugin, a function that returns its construction error, if any."""
