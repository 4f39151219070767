"""Validates and converts the policies of a ReplicasConfiguration.

Thresholds divide a workload total, so an average is rejected unless it declares `semantics: total`.
"""

import math
import re
from collections.abc import Mapping
from typing import Final

import msgspec

from springtide.replicas.model.limits import REPLICAS_MAX
from springtide.replicas.model.policy import (
    Aggregation,
    AggregationOperator,
    LabelMatcher,
    MatchOperator,
    MetricPolicy,
    PolicyFallback,
    RangeCall,
    Semantics,
    Validity,
)
from springtide.replicas.wire.config.adapter import check_label, check_series
from springtide.replicas.wire.config.durations import parse_ms, parse_whole_seconds_ms
from springtide.replicas.wire.config.entries import (
    FunctionEntry,
    MatcherEntry,
    PolicyEntry,
    ValidityEntry,
)
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath, MapKey

THRESHOLD_MAX: Final = 2**63 - 1
PERMILLE: Final = 1000
FAILURES_MAX: Final = 1000
DATA_AGE_MIN_MS: Final = 60_000
EXPORTS_MISSED: Final = 3
_MEAN: Final = re.compile(r"\s*avg\b", re.IGNORECASE)


class BuiltInMetric(msgspec.Struct, frozen=True, kw_only=True):
    """`is_zero_unknown` marks metrics that are never zero for a live process."""

    metric: str
    unit: str = ""
    is_zero_unknown: bool = False


BUILT_IN: Final = {
    "cpu": BuiltInMetric(metric="hpa_rule_cpu", unit="permillage", is_zero_unknown=True),
    "mainThreadCpu": BuiltInMetric(
        metric="hpa_rule_main_thread_cpu", unit="permillage", is_zero_unknown=True
    ),
    "memory": BuiltInMetric(metric="hpa_rule_memory", unit="bytes", is_zero_unknown=True),
    "recentTasks": BuiltInMetric(metric="hpa_rule_recent_max_task_count", unit="count"),
    "controllerStatus": BuiltInMetric(metric="hpa_rule_controller_status"),
}


class PolicyContext(msgspec.Struct, frozen=True, kw_only=True):
    """A policy's position in the document, and the settings it inherits."""

    origin: Origin
    path: FieldPath
    export_interval_ms: int


def read_policy(
    entry: PolicyEntry, context: PolicyContext, built_in: BuiltInMetric | None = None
) -> MetricPolicy:
    """Convert a policy, or raise `InvalidDocumentError`."""
    origin, path = context.origin, context.path
    name = entry.metric or (built_in.metric if built_in is not None else "")
    if not name:
        raise origin.error((*path, "metric"), "the policy has no metric; set its name.")
    _check_thresholds(entry, context)
    _check_steps(entry, context)
    _check_fallback(entry, context)
    aggregation = _aggregation(entry, context)
    if entry.exact_names:
        _check_exact_names(entry, aggregation, context)
    return MetricPolicy(
        name=name,
        unit=entry.unit or (built_in.unit if built_in is not None else ""),
        kind=entry.type,
        aggregation=aggregation,
        functions=tuple(
            _function(function, origin, (*path, "functions", index))
            for index, function in enumerate(entry.functions)
        ),
        selectors=matchers(entry.selectors),
        without_selectors=entry.without_selectors,
        query=entry.query,
        coverage_query=entry.coverage_query,
        age_query=entry.age_query,
        has_heartbeat=entry.heartbeat,
        has_exact_names=entry.exact_names,
        up_per_replica=entry.thresholds.up,
        down_per_replica=entry.thresholds.down,
        step_up_max=entry.step_max.up,
        step_down_max=entry.step_max.down,
        window_up_ms=parse_ms(entry.window.up, origin, (*path, "window", "up")),
        window_down_ms=parse_ms(entry.window.down, origin, (*path, "window", "down")),
        is_required=entry.required,
        semantics=Semantics(entry.semantics),
        multi=entry.multi,
        reduction=entry.reduction,
        validity=_validity(entry.validity, context, built_in),
        fallback=PolicyFallback(
            replicas=entry.fallback.replicas, failures=entry.fallback.failure_threshold
        ),
    )


def matchers(entries: Mapping[str, str | MatcherEntry]) -> tuple[LabelMatcher, ...]:
    """Convert selectors; a plain string means equality."""
    return tuple(
        LabelMatcher(label=label, value=entry)
        if isinstance(entry, str)
        else LabelMatcher(label=label, value=entry.value, operator=MatchOperator(entry.op))
        for label, entry in entries.items()
    )


def check_scope(
    selectors: Mapping[str, str | MatcherEntry], without: tuple[str, ...], context: PolicyContext
) -> None:
    """Raise InvalidDocumentError if queries could match the members of another workload."""
    origin, path = context.origin, context.path
    scope = "hpa_target_name"
    if scope in without:
        reason = f"without {scope} the query would match other workloads; remove it from this list."
        raise origin.error((*path, "withoutSelectors", without.index(scope)), reason)
    entry = selectors.get(scope)
    if isinstance(entry, MatcherEntry) and entry.op != "=":
        reason = "this can match several workloads; use one exact name."
        raise origin.error((*path, "selectors", MapKey(scope)), reason)


def _check_thresholds(entry: PolicyEntry, context: PolicyContext) -> None:
    origin, path = context.origin, (*context.path, "thresholds")
    up, down = entry.thresholds.up, entry.thresholds.down
    for name, number in (("up", up), ("down", down)):
        if not 0 <= number <= THRESHOLD_MAX:
            raise origin.error((*path, name), f"{number} is out of range; use 0 to 2^63 - 1.")
    if up and down > up:
        reason = (
            f"{down} is above `up` ({up}), which would scale in both directions at once; lower it."
        )
        raise origin.error((*path, "down"), reason)
    is_mean = bool(_MEAN.match(entry.query)) or (
        not entry.query
        and entry.aggregation is not None
        and entry.aggregation.operator is AggregationOperator.AVG
    )
    if (up or down) and is_mean and not entry.semantics:
        reason = (
            "thresholds apply to a workload total, not an average; use sum, or `semantics: total` "
            "if the query returns a total."
        )
        field: FieldPath = ("query",) if entry.query else ("aggregation", "operator")
        raise origin.error((*context.path, *field), reason)


def _check_exact_names(
    entry: PolicyEntry, aggregation: Aggregation, context: PolicyContext
) -> None:
    origin, path = context.origin, context.path
    check_series(entry.metric, (*path, "metric"), origin)
    for label in entry.selectors:
        check_label(label, (*path, "selectors", MapKey(label)), origin)
    for label in (*aggregation.by, *aggregation.without):
        check_label(label, (*path, "aggregation"), origin)


def _check_steps(entry: PolicyEntry, context: PolicyContext) -> None:
    for name, number in (("up", entry.step_max.up), ("down", entry.step_max.down)):
        if not 0 <= number <= REPLICAS_MAX:
            reason = f"{number} is out of range; use 0 for no limit, or up to {REPLICAS_MAX}."
            raise context.origin.error((*context.path, "stepMax", name), reason)


def _check_fallback(entry: PolicyEntry, context: PolicyContext) -> None:
    origin, path = context.origin, (*context.path, "fallback")
    replicas, failures = entry.fallback.replicas, entry.fallback.failure_threshold
    if not 0 <= replicas <= REPLICAS_MAX:
        reason = f"{replicas} is out of range; use 0 for no fallback, or up to {REPLICAS_MAX}."
        raise origin.error((*path, "replicas"), reason)
    if not 1 <= failures <= FAILURES_MAX:
        reason = f"{failures} is out of range; use 1 to {FAILURES_MAX}."
        raise origin.error((*path, "failureThreshold"), reason)


def _aggregation(entry: PolicyEntry, context: PolicyContext) -> Aggregation:
    aggregation = entry.aggregation
    if aggregation is None:
        return Aggregation()
    path = (*context.path, "aggregation")
    if aggregation.by and aggregation.without:
        raise context.origin.error(
            (*path, "without"), "`by` and `without` are mutually exclusive; remove one."
        )
    if (
        aggregation.operator in {AggregationOperator.TOPK, AggregationOperator.BOTTOMK}
        and aggregation.k < 1
    ):
        raise context.origin.error(
            (*path, "k"), f"{aggregation.operator} requires k; use 1 or more."
        )
    if aggregation.operator is AggregationOperator.COUNT_VALUES and not aggregation.value_label:
        reason = "count_values requires a label name; set one."
        raise context.origin.error((*path, "valueLabel"), reason)
    if aggregation.operator is AggregationOperator.COUNT_VALUES:
        check_label(aggregation.value_label, (*path, "valueLabel"), context.origin)
    return Aggregation(
        operator=aggregation.operator,
        by=aggregation.by,
        without=aggregation.without,
        k=aggregation.k,
        value_label=aggregation.value_label,
    )


def _function(entry: FunctionEntry, origin: Origin, path: FieldPath) -> RangeCall:
    range_ms = parse_whole_seconds_ms(entry.range, origin, (*path, "range"), min_ms=1000)
    return RangeCall(entry.name, range_ms // 1000)


def _validity(
    entry: ValidityEntry, context: PolicyContext, built_in: BuiltInMetric | None
) -> Validity:
    origin, path = context.origin, (*context.path, "validity")
    for name, permille in (
        ("coverageUpPermille", entry.coverage_up_permille),
        ("coverageDownPermille", entry.coverage_down_permille),
    ):
        if not 0 <= permille <= PERMILLE:
            raise origin.error((*path, name), f"{permille} is out of range; use 0 to 1000.")
    value_min, value_max = entry.value_min, entry.value_max
    for name, bound in (("valueMin", value_min), ("valueMax", value_max)):
        if isinstance(bound, float) and math.isnan(bound):
            raise origin.error((*path, name), "NaN is not a bound; use a number.")
    if value_min is not None and value_max is not None and value_min > value_max:
        raise origin.error(
            (*path, "valueMin"), f"{value_min} is above valueMax ({value_max}); lower it."
        )
    age_ms = max(EXPORTS_MISSED * context.export_interval_ms, DATA_AGE_MIN_MS)
    if entry.data_age_max:
        age_ms = parse_ms(entry.data_age_max, origin, (*path, "dataAgeMax"))
    is_zero_unknown = built_in is not None and built_in.is_zero_unknown
    if entry.zero_means:
        is_zero_unknown = entry.zero_means == "unknown"
    return Validity(
        data_age_max_ms=age_ms,
        clock_skew_max_ms=parse_ms(entry.clock_skew_max, origin, (*path, "clockSkewMax")),
        coverage_up_permille=entry.coverage_up_permille,
        coverage_down_permille=entry.coverage_down_permille,
        value_min=value_min,
        value_max=value_max,
        is_empty_zero=entry.empty_means == "zero",
        is_zero_unknown=is_zero_unknown,
        is_sparse=entry.sparse,
        do_warnings_block_up=entry.warnings_block_up,
        do_warnings_block_down=entry.warnings_block_down,
    )
