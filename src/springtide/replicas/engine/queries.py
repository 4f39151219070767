"""Builds a policy's PromQL: its value, member coverage and data age.

One query returns all three, distinguished by the `hpa_q` label, so that they are consistent. When
the last member dies, coverage and age disappear while the value persists for the lookback period.
"""

import re
from decimal import Decimal
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.replicas.engine.metric_names import label_name, series_name
from springtide.replicas.engine.selectors import NAMESPACE_LABEL, quote, selector, selectors
from springtide.replicas.model.policy import (
    Aggregation,
    AggregationOperator,
    LabelMatcher,
    MatchOperator,
    MetricPolicy,
    RangeCall,
    RangeFunction,
)
from springtide.replicas.model.workload import WorkloadIdentity

ROW_LABEL: Final = "hpa_q"
VALUE_ROW: Final = "v"
COUNT_ROW: Final = "n"
AGE_ROW: Final = "age"
FRESH_ROW: Final = "fresh"
"""The value without stale members; present only while some heartbeat is stale."""
HEARTBEAT: Final = "hpa_heartbeat_timestamp_seconds"
BUILT_IN_LABELS: Final = ("deployment_environment_name", "service_namespace", "service_name")
LOOK_BACK_PERMILLE: Final = 4500

_HOUR_S: Final = 3600
_MINUTE_S: Final = 60


class QueryConfig(msgspec.Struct, frozen=True, kw_only=True):
    """Settings shared by all queries of a workload."""

    workload: WorkloadIdentity
    selectors: tuple[LabelMatcher, ...] = ()
    without_selectors: tuple[str, ...] = ()
    instance_label: str = "service_instance_id"
    export_interval_s: int = 10
    look_back_permille: int = LOOK_BACK_PERMILLE
    namespace: str = ""

    @property
    def look_back_s(self) -> int:
        permille = self.look_back_permille if self.look_back_permille > 0 else LOOK_BACK_PERMILLE
        return self.export_interval_s * permille // 1000


def with_defaults(policy: MetricPolicy, config: QueryConfig) -> MetricPolicy:
    """Give a built-in policy its default aggregation and lookback."""
    if policy.query:
        return policy
    labels = tuple(label for label in BUILT_IN_LABELS if label in _labels(policy, config))
    if not policy.functions and config.look_back_s > 0:
        last = RangeCall(RangeFunction.LAST, config.look_back_s)
        policy = replace(policy, functions=(last,))
    if policy.aggregation.operator is AggregationOperator.NONE:
        policy = replace(
            policy, aggregation=Aggregation(operator=AggregationOperator.SUM, by=labels)
        )
    return policy


def value_query(policy: MetricPolicy, config: QueryConfig) -> str:
    """Return the query for the value alone. A custom query is used verbatim."""
    if policy.query:
        return policy.query
    wrapped = _apply_functions(_selector(policy, config), policy.functions)
    return _aggregate(wrapped, policy)


def member_query(policy: MetricPolicy, config: QueryConfig) -> str:
    """Return the query for each member's part of the value, or nothing if it cannot be derived."""
    if policy.query or not (policy.up_per_replica or policy.down_per_replica):
        return ""
    operator = "count" if policy.aggregation.operator is AggregationOperator.COUNT else "sum"
    # An application that lacks its sidecar's member label has its pod's name from the scraper.
    labels = ",".join(sorted({label_name(config.instance_label), "instance", "pod"}))
    samples = _apply_functions(_selector(policy, config), policy.functions)
    return f"{operator} by ({labels})({samples})"


def sample_selector(policy: MetricPolicy, config: QueryConfig) -> str:
    """Return what selects the policy's samples, for messages."""
    return policy.query or _selector(policy, config)


def joint_query(policy: MetricPolicy, config: QueryConfig) -> str:
    """Return the combined query for value, coverage and age.

    A custom query without coverage or age queries is not wrapped, so it may return a scalar.
    """
    count, age = _checks(policy, config)
    if not count and not age:
        return value_query(policy, config)
    rows = [(_live_query(policy, config), VALUE_ROW), (count, COUNT_ROW), (age, AGE_ROW)]
    if policy.has_heartbeat and not policy.query:
        is_stale = f"{age} > {_age_max_s(policy)}"
        rows.append((f"{_fresh_query(policy, config)} and on () ({is_stale})", FRESH_ROW))
    return " or ".join(
        f'label_replace({query},"{ROW_LABEL}","{row}","","")' for query, row in rows if query
    )


def _live_query(policy: MetricPolicy, config: QueryConfig) -> str:
    """Return the value query, excluding members that have exited.

    Range selectors ignore staleness markers, so a deleted pod would count for the whole range. A
    member has exited if it had a heartbeat within the range but has none now.
    """
    range_s = sum(call.range_s for call in policy.functions)
    if policy.query or not policy.has_heartbeat or range_s <= 0:
        return value_query(policy, config)
    heartbeat = _heartbeat(policy, config)
    member = f"on ({label_name(config.instance_label)})"
    exited = f"(last_over_time({heartbeat}[{_duration(range_s)}]) unless {member} {heartbeat})"
    wrapped = _apply_functions(_selector(policy, config), policy.functions)
    return _aggregate(f"{wrapped} unless {member} {exited}", policy)


def _fresh_query(policy: MetricPolicy, config: QueryConfig) -> str:
    """Return the query of the value over the members with a fresh heartbeat."""
    wrapped = _apply_functions(_selector(policy, config), policy.functions)
    member = label_name(config.instance_label)
    return _aggregate(f"{wrapped} and on ({member}) {_alive(policy, config)}", policy)


def _checks(policy: MetricPolicy, config: QueryConfig) -> tuple[str, str]:
    if policy.query:
        return policy.coverage_query, policy.age_query
    if policy.has_heartbeat:
        return _coverage(policy, config), f"time()-min({_heartbeat(policy, config)})"
    raw = _selector(policy, config)
    return _count(raw, label_name(config.instance_label)), f"time()-min(timestamp({raw}))"


def _coverage(policy: MetricPolicy, config: QueryConfig) -> str:
    """Return the query that counts members with both a fresh heartbeat and a sample."""
    member, alive = label_name(config.instance_label), _alive(policy, config)
    if policy.validity.is_sparse or policy.validity.is_empty_zero:
        return _count(alive, member)
    samples = _selector(policy, config)
    if policy.functions:
        # A range outlives a failed scrape, and a rate needs two samples: require both.
        samples = f"({samples} and {_apply_functions(samples, policy.functions)})"
    joined = _count(f"{alive} and on ({member}) {samples}", member)
    # An application that does not share its sidecar's member label is counted by scrape target.
    targets = _count(samples, ",".join(sorted({member, "instance"})))
    return f"{joined} or clamp_max({_count(alive, member)},scalar({targets} or vector(0)))"


def _count(series: str, labels: str) -> str:
    return f"count(count by ({labels})({series}))"


def _age_max_s(policy: MetricPolicy) -> str:
    return f"{Decimal(policy.validity.data_age_max_ms) / 1000:f}"


def _alive(policy: MetricPolicy, config: QueryConfig) -> str:
    return f"{_heartbeat(policy, config)} > (time()-{_age_max_s(policy)})"


def _heartbeat(policy: MetricPolicy, config: QueryConfig) -> str:
    """Return the heartbeat selector, without labels that only the policy's metric has."""
    shared = {NAMESPACE_LABEL, *BUILT_IN_LABELS, *_labels(replace(policy, selectors=()), config)}
    return selector(
        HEARTBEAT, (matcher for matcher in _matchers(policy, config) if matcher.label in shared)
    )


def _selector(policy: MetricPolicy, config: QueryConfig) -> str:
    return selector(series_name(policy), _matchers(policy, config))


def _matchers(policy: MetricPolicy, config: QueryConfig) -> tuple[LabelMatcher, ...]:
    shared = config.selectors
    if config.namespace:
        # The empty alternative keeps series from scrape jobs that add no namespace label.
        pattern = f"{re.escape(config.namespace)}|"
        shared = (
            LabelMatcher(label=NAMESPACE_LABEL, value=pattern, operator=MatchOperator.REGEX),
            *shared,
        )
    without = (*config.without_selectors, *policy.without_selectors)
    if policy.has_exact_names:
        return selectors(config.workload, added=shared, exact=policy.selectors, without=without)
    return selectors(config.workload, added=(*shared, *policy.selectors), without=without)


def _labels(policy: MetricPolicy, config: QueryConfig) -> set[str]:
    return {matcher.label for matcher in _matchers(policy, config)}


def _apply_functions(inner: str, functions: tuple[RangeCall, ...]) -> str:
    """Apply the range functions; all but the first need a subquery."""
    calls = [call for call in functions if call.range_s > 0]
    for index, call in enumerate(calls):
        colon = ":" if index else ""
        inner = f"{call.function}({inner}[{_duration(call.range_s)}{colon}])"
    return inner


def _aggregate(inner: str, policy: MetricPolicy) -> str:
    aggregation = policy.aggregation
    match aggregation.operator:
        case AggregationOperator.NONE:
            return inner
        case AggregationOperator.COUNT_VALUES:
            label = aggregation.value_label
            return f"count_values({quote(label)}, {inner})" if label else inner
        case AggregationOperator.TOPK | AggregationOperator.BOTTOMK as operator:
            return f"{operator}({aggregation.k}, {inner})" if aggregation.k > 0 else inner
        case operator:
            return f"{operator}{_grouping(policy)}({inner})"


def _grouping(policy: MetricPolicy) -> str:
    aggregation = policy.aggregation
    keyword, labels = ("by", aggregation.by) if aggregation.by else ("without", aggregation.without)
    if not labels:
        return ""
    names = labels if policy.has_exact_names else map(label_name, labels)
    return f" {keyword} ({','.join(names)}) "


def _duration(seconds: int) -> str:
    if seconds % _HOUR_S == 0:
        return f"{seconds // _HOUR_S}h"
    return f"{seconds // _MINUTE_S}m" if seconds % _MINUTE_S == 0 else f"{seconds}s"
