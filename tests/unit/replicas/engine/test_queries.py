"""Generated PromQL."""

import pytest

from springtide.replicas.engine.metric_names import label_name, metric_name
from springtide.replicas.engine.queries import QueryConfig, joint_query, value_query, with_defaults
from springtide.replicas.engine.selectors import selectors
from springtide.replicas.model.policy import (
    Aggregation,
    AggregationOperator,
    LabelMatcher,
    MatchOperator,
    MetricKind,
    MetricPolicy,
    RangeCall,
    RangeFunction,
)
from springtide.replicas.model.workload import WorkloadIdentity

CHAT = WorkloadIdentity(
    name="W",
    kind="StatefulSet",
    api_version="apps/v1",
    environment="E",
    service="S",
    service_namespace="N",
)
SCOPE = (
    '{deployment_environment_name="E",hpa_target_api_version="apps/v1",'
    'hpa_target_kind="StatefulSet",hpa_target_name="W",service_name="S",service_namespace="N"}'
)
DEPLOYED = QueryConfig(workload=CHAT, look_back_permille=5000)
BARE = QueryConfig(workload=WorkloadIdentity(name=""))

BUILT_IN = {
    "cpu": ("hpa_rule_cpu", "permillage", "hpa_rule_cpu_permillage"),
    "main thread": (
        "hpa_rule_main_thread_cpu",
        "permillage",
        "hpa_rule_main_thread_cpu_permillage",
    ),
    "memory": ("hpa_rule_memory", "bytes", "hpa_rule_memory_bytes"),
    "tasks": ("hpa_rule_recent_max_task_count", "count", "hpa_rule_recent_max_task_count"),
}


@pytest.mark.parametrize(("name", "unit", "series"), BUILT_IN.values(), ids=BUILT_IN)
def test_a_built_in_policy_sums_what_was_exported_last(name: str, unit: str, series: str) -> None:
    policy = with_defaults(MetricPolicy(name=name, unit=unit), DEPLOYED)

    assert value_query(policy, DEPLOYED) == (
        "sum by (deployment_environment_name,service_namespace,service_name) "
        f"(last_over_time({series}{SCOPE}[50s]))"
    )


def test_custom_aggregation_gains_only_the_look_back() -> None:
    policy = MetricPolicy(name="x", aggregation=Aggregation(operator=AggregationOperator.MAX))

    query = value_query(with_defaults(policy, DEPLOYED), DEPLOYED)

    assert query == f"max(last_over_time(x{SCOPE}[50s]))"


def test_custom_functions_get_no_look_back() -> None:
    policy = MetricPolicy(
        name="x",
        functions=(RangeCall(RangeFunction.MAX, 3600),),
        aggregation=Aggregation(operator=AggregationOperator.SUM, without=("pod",)),
    )

    query = value_query(with_defaults(policy, BARE), BARE)

    assert query == "sum without (pod) (max_over_time(x[1h]))"


def test_a_built_in_policy_is_summed_without_grouping_labels() -> None:
    assert (
        value_query(with_defaults(MetricPolicy(name="x"), BARE), BARE)
        == "sum(last_over_time(x[45s]))"
    )


def test_custom_query_is_used_verbatim() -> None:
    policy = MetricPolicy(name="x", query="sum(rooms) + 1")

    assert value_query(with_defaults(policy, DEPLOYED), DEPLOYED) == "sum(rooms) + 1"
    assert joint_query(policy, DEPLOYED) == "sum(rooms) + 1"
    assert not policy.is_checked


def test_a_custom_policy_is_raw() -> None:
    assert value_query(MetricPolicy(name="rooms", unit="open"), BARE) == "rooms_open"


def test_second_function_uses_a_subquery() -> None:
    functions = (RangeCall(RangeFunction.RATE, 60), RangeCall(RangeFunction.AVG, 300))
    policy = MetricPolicy(name="x", functions=(*functions, RangeCall(RangeFunction.SUM, 0)))

    assert value_query(policy, BARE) == "avg_over_time(rate(x[1m])[5m:])"


def test_values_are_escaped() -> None:
    policy = MetricPolicy(name="x", selectors=(LabelMatcher(label="a.b", value='a"b\\c\n'),))

    assert value_query(policy, BARE) == 'x{a_b="a\\"b\\\\c\\n"}'


AGGREGATED = {
    "count values": (
        Aggregation(operator=AggregationOperator.COUNT_VALUES, value_label="v"), 'count_values("v", x)'
    ),
    "count values of nothing": (Aggregation(operator=AggregationOperator.COUNT_VALUES), "x"),
    "topk": (Aggregation(operator=AggregationOperator.TOPK, k=3), "topk(3, x)"),
    "topk of none": (Aggregation(operator=AggregationOperator.TOPK), "x"),
    "min": (Aggregation(operator=AggregationOperator.MIN), "min(x)"),
}  # fmt: skip


@pytest.mark.parametrize(("aggregation", "query"), AGGREGATED.values(), ids=AGGREGATED)
def test_aggregation_is_rendered_as_promql(aggregation: Aggregation, query: str) -> None:
    assert value_query(MetricPolicy(name="x", aggregation=aggregation), BARE) == query


def test_joint_query_selects_value_count_and_age() -> None:
    config = QueryConfig(workload=WorkloadIdentity(name="W"))
    scope = '{hpa_target_name="W"}'
    heartbeat = f"hpa_heartbeat_timestamp_seconds{scope}"
    alive, member = f"{heartbeat} > (time()-60)", "(service_instance_id)"

    assert joint_query(MetricPolicy(name="x"), config) == (
        f'label_replace(x{scope},"hpa_q","v","","") or '
        f"label_replace(count(count by {member}({alive} and on {member} x{scope})) or "
        f"clamp_max(count(count by {member}({alive})),"
        f"scalar(count(count by (instance,service_instance_id)(x{scope})) or vector(0))),"
        '"hpa_q","n","","") or '
        f'label_replace(time()-min({heartbeat}),"hpa_q","age","","") or '
        f"label_replace(x{scope} and on {member} {alive} and on () (time()-min({heartbeat}) > 60),"
        '"hpa_q","fresh","","")'
    )


def test_look_back_excludes_samples_of_terminated_members() -> None:
    config = QueryConfig(workload=WorkloadIdentity(name="W"))
    policy = with_defaults(
        MetricPolicy(name="x", aggregation=Aggregation(operator=AggregationOperator.SUM)), config
    )
    heartbeat = 'hpa_heartbeat_timestamp_seconds{hpa_target_name="W"}'

    assert joint_query(policy, config).startswith(
        'label_replace(sum(last_over_time(x{hpa_target_name="W"}[45s]) unless on (service_instance_id) '
        f"(last_over_time({heartbeat}[45s]) unless on (service_instance_id) {heartbeat})),"
    )


def test_a_foreign_metric_is_checked_by_its_own_samples() -> None:
    policy = MetricPolicy(
        name="x", has_heartbeat=False, functions=(RangeCall(RangeFunction.RATE, 60),)
    )

    assert joint_query(policy, BARE) == (
        'label_replace(rate(x[1m]),"hpa_q","v","","") or '
        'label_replace(count(count by (service_instance_id)(x)),"hpa_q","n","","") or '
        'label_replace(time()-min(timestamp(x)),"hpa_q","age","","")'
    )


def test_added_matchers_override_defaults_and_excluded_labels_are_dropped() -> None:
    added = (
        LabelMatcher(label="service.name", value="chat-.*", operator=MatchOperator.REGEX),
        LabelMatcher(label="zone", value="b", operator=MatchOperator.NOT_EQUAL),
    )

    matchers = selectors(CHAT, added=added, without=("deployment.environment.name",))

    assert [(matcher.label, matcher.operator.value, matcher.value) for matcher in matchers] == [
        ("hpa_target_api_version", "=", "apps/v1"),
        ("hpa_target_kind", "=", "StatefulSet"),
        ("hpa_target_name", "=", "W"),
        ("service_name", "=~", "chat-.*"),
        ("service_namespace", "=", "N"),
        ("zone", "!=", "b"),
    ]


NAMES = {
    "a unit": ("hpa_rule_cpu", "permillage", MetricKind.GAUGE, "hpa_rule_cpu_permillage"),
    "name ends with the unit": ("open_count", "count", MetricKind.GAUGE, "open_count"),
    "one is no unit": ("open", "1", MetricKind.GAUGE, "open"),
    "a unit of UCUM": ("memory", "By", MetricKind.GAUGE, "memory_bytes"),
    "a counter": ("rooms.opened", "", MetricKind.COUNTER, "rooms_opened_total"),
    "a counter once": ("rooms_total", "", MetricKind.COUNTER, "rooms_total"),
    "runs and digits": ("9a--b__c:d", "", MetricKind.GAUGE, "_a_b_c:d"),
}


@pytest.mark.parametrize(("name", "unit", "kind", "series"), NAMES.values(), ids=NAMES)
def test_metric_name_is_sanitized_and_suffixed(
    name: str, unit: str, kind: MetricKind, series: str
) -> None:
    assert metric_name(name, unit=unit, kind=kind) == series


def test_a_label_has_no_colon() -> None:
    assert label_name("a:b.c") == "a_b_c"
