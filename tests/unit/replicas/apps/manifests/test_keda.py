"""The generated ScaledObject, and the lint of installed ones."""

import msgspec
import pytest

from springtide.replicas.apps.manifests.finding import ManifestOutput
from springtide.replicas.apps.manifests.hpa import build_hpa
from springtide.replicas.apps.manifests.keda import build_scaled_object
from springtide.replicas.apps.manifests.lint_hpa import check_hpa
from springtide.replicas.apps.manifests.lint_keda import check_prometheus, check_scaled_object
from springtide.replicas.apps.manifests.options import MissingOptionError, ToleranceFallback
from springtide.replicas.wire.config.adapter import PrometheusEntry
from springtide.replicas.wire.keda_schema import ScaledObject
from springtide.replicas.wire.workloads import SourcedObject
from tests.support.builders.replica_manifests import (
    ORIGIN,
    hpa,
    metric,
    read,
    resolved_options,
    settings,
)

FLOOR = "spec.triggers.1"
HPA = "spec.advanced.horizontalPodAutoscalerConfig"
SCOPE = '{k8s_namespace_name="game",hpa_target_name="chat"}'


def prometheus(**fields):
    return msgspec.convert({"url": "http://prometheus.monitoring:9090", **fields}, PrometheusEntry)


def build(**fields):
    return build_scaled_object(settings(), resolved_options(), prometheus(**fields))


def lint(changes, generated="", **options):
    """Lint the generated object after changing it by dotted paths; None removes a field."""
    document = build()
    for path, value in changes.items():
        *parents, last = (int(key) if key.isdecimal() else key for key in path.split("."))
        parent = document
        for key in parents:
            parent = parent[key]
        if value is None:
            del parent[last]
        else:
            parent[last] = value
    scaled = SourcedObject(msgspec.convert(document, ScaledObject), ORIGIN)
    resolved = resolved_options(**options)
    return list(check_scaled_object(scaled, settings(), resolved, generated=generated))


def test_keda_gets_the_name_and_behavior_of_the_generated_hpa():
    behavior = build_hpa(settings(), resolved_options())["spec"]["behavior"]

    config = build()["spec"]["advanced"]["horizontalPodAutoscalerConfig"]

    assert config == {"name": "chat", "behavior": behavior}


def test_triggers_take_over_the_url_headers_and_kind_of_credentials():
    url = "https://mimir.monitoring/prometheus/?dedup=true&a=b"

    for trigger in build(url=url, headers={"X-Org": "ml"}, tokenFile="/token")["spec"]["triggers"]:
        assert trigger["authenticationRef"] == {"name": "chat-prometheus"}
        assert trigger["metadata"]["serverAddress"] == "https://mimir.monitoring/prometheus"
        assert trigger["metadata"]["queryParameters"] == "dedup=true,a=b"
        assert trigger["metadata"]["customHeaders"] == "X-Org=ml"
        assert trigger["metadata"]["authModes"] == "bearer"


def test_name_that_keda_would_refuse_is_an_error():
    build_scaled_object(settings(workload={"name": "a" * 63}), resolved_options(), prometheus())
    with pytest.raises(MissingOptionError, match="up to 63"):
        build_scaled_object(settings(workload={"name": "a" * 64}), resolved_options(), prometheus())


@pytest.mark.parametrize("generated", ["", "ScaledObject"])
def test_generated_object_has_no_findings(generated):
    assert lint({}, generated) == []


@pytest.mark.parametrize(
    ("path", "value", "rule"),
    [
        (f"{FLOOR}.metadata.ignoreNullValues", None, "value"),
        (f"{FLOOR}.metadata.threshold", "2", "value"),
        (f"{FLOOR}.metadata.threshold", None, "value"),
        (f"{FLOOR}.metricType", "Value", "value"),
        (f"{FLOOR}.metadata.query", 'max(hpa_workload_floor{namespace="game"})', "scope"),
        (FLOOR, None, "both"),
        ("spec.triggers.0", None, "both"),
        ("spec.triggers", [{"type": "kafka"}], "foreign"),
        ("spec.triggers", [*build()["spec"]["triggers"], {"type": "cron"}], "foreign"),
        ("spec.minReplicaCount", None, "zero"),
        ("spec.idleReplicaCount", 0, "zero"),
        ("spec.maxReplicaCount", 39, "max"),
        ("spec.fallback", {"failureThreshold": 3, "replicas": 2}, "foreign"),
        ("spec.advanced.scalingModifiers", {"formula": "count"}, "foreign"),
        (f"{HPA}.behavior.scaleUp", None, "tolerance"),
    ],
)
def test_unsafe_field_is_an_error_unless_the_output_replaces_it(path, value, rule):
    (kept,) = lint({path: value})
    (replaced,) = lint({path: value}, "ScaledObject")

    assert kept.rule == rule
    assert kept.blocks(ManifestOutput.OBJECTS)
    assert not replaced.blocks(ManifestOutput.OBJECTS)


@pytest.mark.parametrize(
    "changes",
    [
        {f"{FLOOR}.metadata.query": f"max(hpa_stateful_index{SCOPE})"},
        {f"{FLOOR}.metadata.query": "max(hpa_workload_floor{hpa_target_name = 'chat'})"},
        {f"{FLOOR}.useCachedMetrics": True},
        {"spec.advanced.restoreToOriginalReplicaCount": True},
        {f"{HPA}.name": None, "spec.minReplicaCount": 3},
    ],
)
def test_weaker_field_is_a_warning(changes):
    (finding,) = lint(changes)

    assert not finding.is_fault


@pytest.mark.parametrize(
    "changes",
    [
        {"metadata.name": "other"},
        {"metadata.annotations": {"autoscaling.keda.sh/paused-replicas": "1"}},
        {"spec.maxReplicaCount": 41},
    ],
)
def test_fault_that_the_generated_object_does_not_mend_blocks_it(changes):
    (finding,) = lint(changes, "ScaledObject")

    assert finding.blocks(ManifestOutput.OBJECTS)


@pytest.mark.parametrize(("owner", "is_clean"), [("chat", True), ("other", False)])
def test_hpa_of_the_generated_object_may_have_kedas_metrics(owner, is_clean):
    document = hpa(metrics=[metric("s0-prometheus"), metric("s1-prometheus")])
    document["metadata"]["ownerReferences"] = [{"kind": "ScaledObject", "name": owner}]
    (installed,) = read(document).autoscalers

    findings = list(check_hpa(installed, settings(), resolved_options(uses_keda=True)))

    assert (findings == []) is is_clean


def test_scaled_object_conflicts_with_the_executor():
    assert [finding.rule for finding in lint({}, fallback=ToleranceFallback.EXECUTOR)] == ["two"]


@pytest.mark.parametrize("generated", ["", "HorizontalPodAutoscaler", "ScaledObject"])
def test_foreign_triggers_are_offered_both_modes(generated):
    (finding,) = lint({"spec.triggers": [{"type": "kafka"}]}, generated)

    assert "--metrics-api keda" in finding.reason
    assert "the light mode" in finding.reason


@pytest.mark.parametrize("host", ["prometheus.monitoring", "10.0.0.1", "[fd00::1]"])
def test_prometheus_that_keda_reaches_has_no_findings(host):
    assert not list(check_prometheus(prometheus(url=f"http://{host}:9090"), ORIGIN))


@pytest.mark.parametrize(
    ("fields", "words", "is_error"),
    [
        ({"url": "http://localhost:9090"}, "its own pod", True),
        ({"url": "http://[::1]:9090"}, "its own pod", True),
        ({"url": "http://prometheus:9090"}, "its own namespace", True),
        ({"url": "http://a.b?tenants=a,b"}, "cannot send tenants", True),
        ({"headers": {"X-Key": "YQ=="}}, "cannot send X-Key", True),
        ({"tokenFile": "/token", "tls": {"caFile": "/ca"}}, "with bearerToken, ca.", False),
        ({"tls": {"certFile": "/cert", "keyFile": "/key"}}, "with cert, key.", False),
        ({"tls": {"caFile": "/ca"}}, "/custom/ca", False),
        ({"tls": {"serverName": "other"}}, "the host of the URL", False),
    ],
)
def test_prometheus_setting_that_keda_cannot_take_over_is_named(fields, words, is_error):
    (finding,) = check_prometheus(prometheus(**fields), ORIGIN)

    assert words in finding.reason
    assert finding.is_fault is is_error
