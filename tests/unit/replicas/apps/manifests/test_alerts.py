"""Alert rules are complete and use existing metrics."""

import re

import pytest

from springtide.replicas.apps.manifests.alerts import (
    Alert,
    AlertScope,
    alerts,
    build_prometheus_rule,
    rule_file,
    scope_of,
)
from springtide.replicas.apps.manifests.options import ScaleDownBehavior
from tests.support.builders.replica_manifests import resolved_options, settings

KNOWN_METRICS = {
    "hpa_clock_offset_seconds", "hpa_drain_overdue_seconds", "hpa_expect_replicas", "hpa_leader",
    "hpa_could_serve", "hpa_scale_down_held", "hpa_scaling_target",
    "hpa_policy_valid", "hpa_stateful_index", "hpa_status_age_seconds", "up",
    "kube_horizontalpodautoscaler_spec_max_replicas", "kube_statefulset_replicas",
    "springtide_adapter_answers_total", "hpa_policy_never_scales_down", "hpa_scale_down_frozen",
}  # fmt: skip
EXPECTED_ALERTS = {
    "input unknown": "SpringtideReplicasInputUnknown",
    "never scales down": "SpringtideReplicasNeverScalesDown",
    "status age": "SpringtideReplicasStatusOld",
    "no target": "SpringtideReplicasNoTarget",
    "no leader": "SpringtideReplicasNoLeader",
    "two leaders": "SpringtideReplicasTwoLeaders",
    "drain overdue": "SpringtideReplicasDrainOverdue",
    "index above the limit": "SpringtideReplicasIndexAboveLimit",
    "wanted replicas missing": "SpringtideReplicasNumberMissing",
    "index missing": "SpringtideReplicasIndexMissing",
    "held": "SpringtideReplicasScaleDownHeld",
    "frozen": "SpringtideReplicasScaleDownFrozen",
    "clock": "SpringtideReplicasClockOff",
    "adapter": "SpringtideAdapterErrors",
    "not followed": "SpringtideReplicasNotFollowed",
}
METRIC = re.compile(r"\b(?:hpa|kube|springtide)_\w+(?=[{)\[ ])|\bup(?=[{)])")
LABELS = {"hpa_target_name", "hpa_target_kind"}
CLUSTER_ALERTS = alerts(AlertScope())
WORKLOAD_ALERTS = alerts(scope_of(settings(), resolved_options()))


def named(name: str, candidates: tuple[Alert, ...] = WORKLOAD_ALERTS) -> Alert:
    """Return the alert of this name."""
    return next(alert for alert in candidates if alert.name == name)


@pytest.mark.parametrize("candidates", [CLUSTER_ALERTS, WORKLOAD_ALERTS], ids=["of all", "of one"])
def test_every_expected_alert_exists(candidates: tuple[Alert, ...]) -> None:
    assert {alert.name for alert in candidates} == set(EXPECTED_ALERTS.values())


@pytest.mark.parametrize("alert", [*CLUSTER_ALERTS, *WORKLOAD_ALERTS], ids=lambda alert: alert.name)
def test_alert_uses_only_existing_metrics(alert: Alert) -> None:
    names = set(METRIC.findall(alert.expression)) - LABELS

    assert names
    assert names <= KNOWN_METRICS


@pytest.mark.parametrize("alert", WORKLOAD_ALERTS, ids=lambda alert: alert.name)
def test_alert_has_a_summary_and_a_remedy(alert: Alert) -> None:
    for text in (alert.summary, alert.description):
        assert text.endswith(".")
        assert text[0].isupper() or text.startswith("{{")
    assert re.search(r"\b(Check|Restart|Raise)\b", alert.description)


@pytest.mark.parametrize("alert", WORKLOAD_ALERTS, ids=lambda alert: alert.name)
def test_workload_alert_selects_only_its_workload(alert: Alert) -> None:
    if alert.name != "SpringtideAdapterErrors":
        selectors = re.findall(r"\{([^}]*)\}", alert.expression)
        assert selectors
        assert all('"game"' in selector and '"chat"' in selector for selector in selectors)


def test_unknown_input_alert_fires_after_three_polls() -> None:
    assert named("SpringtideReplicasInputUnknown").for_s == 60
    assert named("SpringtideReplicasInputUnknown", CLUSTER_ALERTS).for_s == 540


def test_index_above_limit_alert_uses_whichever_limit_is_known() -> None:
    expression = named("SpringtideReplicasIndexAboveLimit").expression

    assert expression.endswith("* 0 + 40)")
    assert "kube_horizontalpodautoscaler_spec_max_replicas" in expression


def test_excess_replicas_alert_only_when_scale_down_is_allowed() -> None:
    with_scale_down = alerts(
        scope_of(settings(), resolved_options(scale_down=ScaleDownBehavior(is_allowed=True)))
    )

    assert " > on " in named("SpringtideReplicasNotFollowed").expression
    assert " != on " in named("SpringtideReplicasNotFollowed", with_scale_down).expression


def test_deployment_alert_uses_the_deployment_metric() -> None:
    config = settings(
        workload={"name": "chat", "kind": "Deployment"}, deployment={"coordination": True}
    )

    expression = named(
        "SpringtideReplicasNotFollowed", alerts(scope_of(config, resolved_options()))
    ).expression

    assert 'kube_deployment_spec_replicas{namespace="game",deployment="chat"}' in expression


def test_rules_are_written_as_a_file_and_as_an_object() -> None:
    (group,) = rule_file(AlertScope())["groups"]
    (workload_group,) = build_prometheus_rule(settings(), resolved_options())["spec"]["groups"]

    assert [rule["alert"] for rule in group["rules"]] == [
        rule["alert"] for rule in workload_group["rules"]
    ]
    assert {rule.get("for") for rule in workload_group["rules"]} == {None, "1m", "3m", "5m", "15m"}
