"""What `scaler: leader` implies, and what it refuses."""

import pytest

from springtide.replicas.wire.config.lint import lint
from springtide.replicas.wire.config.replicas import read_document, read_replicas
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.origin import Origin

ORIGIN = Origin(source="replicas.yaml")
POLICY = {"metric": "hpa_inflight_requests", "thresholds": {"up": 10, "down": 10}}
RELEASED = {
    "kind": "ReplicasConfiguration",
    "workload": {"name": "chat"},
    "controller": {"enabled": True},
    "store": {"kubernetes": {"selector": "app=chat"}},
    "replicas": {"max": 8},
    "policies": {"custom": [POLICY]},
}
LEADER = RELEASED | {"scaler": "leader"}
PROMETHEUS = {"prometheus": {"url": "http://127.0.0.1:9090"}}


def warned_fields(value):
    return [warning.field for warning in lint(read_document(value, origin=ORIGIN), origin=ORIGIN)]


def test_one_field_brings_the_timers_and_a_written_one_overrides_them():
    settings = read_replicas(LEADER | {"scaleUp": {"window": "0s"}}, origin=ORIGIN)

    assert settings.leader_scales
    assert (settings.windows.up_ms, settings.windows.down_ms) == (0, 300_000)
    assert (settings.pull.interval_ms, settings.schedule.period_ms) == (5000, 5000)
    assert warned_fields(LEADER) == []


def test_a_file_without_prometheus_keeps_its_meaning_and_gets_a_warning():
    settings = read_replicas(RELEASED, origin=ORIGIN)

    assert not settings.leader_scales
    assert (settings.windows.down_ms, settings.pull.interval_ms) == (0, 180_000)
    assert warned_fields(RELEASED) == ["prometheus"]
    assert warned_fields(RELEASED | PROMETHEUS) == warned_fields(RELEASED | {"policies": {}}) == []


@pytest.mark.parametrize(
    ("fields", "field"),
    [
        (PROMETHEUS, "prometheus"),
        ({"store": {"etcd": {"endpoints": []}}}, "store.etcd"),
        ({"workload": {"name": "chat", "kind": "Rollout"}}, "workload.kind"),
        ({"workload": {"name": "chat", "kind": "Deployment"}}, "deployment.coordination"),
        ({"profile": "legacy"}, "profile"),
        ({"election": "deterministic"}, "election"),
        ({"controller": {"labelsLed": False}}, "controller.labelsLed"),
        ({"application": {"address": "chat"}}, "application.address"),
        ({"process": {"metricsBindAddress": "127.0.0.1:9399"}}, "process.metricsBindAddress"),
        ({"replicas": {}}, "replicas.max"),
        ({"policies": {}}, "policies"),
        ({"policies": {"cpu": {}, "custom": [POLICY]}}, "policies"),
        ({"policies": {"custom": [POLICY | {"query": "1"}]}}, "policies.custom[0].query"),
        ({"policies": {"custom": [POLICY | {"thresholds": {}}]}}, "policies.custom[0].thresholds"),
    ],
)
def test_a_field_that_the_leader_cannot_honour_is_refused(fields, field):
    with pytest.raises(InvalidDocumentError) as caught:
        read_replicas(LEADER | fields, origin=ORIGIN)

    assert caught.value.field == field
