"""Building a member's metrics registry."""

from collections.abc import Iterator

from msgspec.structs import replace
from prometheus_client.parser import text_string_to_metric_families

from springtide.replicas import Identity, Observers
from springtide.replicas.engine.config import policies, query_config
from springtide.replicas.engine.queries import joint_query
from springtide.replicas.member.collector import build_registry, render_metrics
from springtide.replicas.member.exporter import BUILT_IN
from springtide.replicas.model.settings import ReplicaSettings
from tests.support.harness.member_metrics import LEADER, SETTINGS, ManualTime

IDENTITY = Identity(name="chat-0", index=1, service="talk", labels={"zone.name": "b", "rack": "r1"})


def samples(
    settings: ReplicaSettings = SETTINGS, *, observers: Observers | None = None, suffix: str = ""
) -> Iterator[tuple[str, dict[str, str], float]]:
    """Yield what a scrape reads."""
    registry = build_registry(
        settings,
        IDENTITY,
        snapshot=lambda: LEADER,
        observers=observers,
        calendar=ManualTime(),
        suffix=suffix,
    )
    for family in text_string_to_metric_families(render_metrics(registry).decode()):
        for sample in family.samples:
            yield sample.name, sample.labels, sample.value


def test_sidecar_does_not_export_built_in_load_metrics() -> None:
    values = {name: value for name, _, value in samples()}

    assert values["hpa_expect_replicas"] == 5
    assert values["hpa_leader"] == 1
    assert "hpa_rule_controller_status" in values
    assert not values.keys() & BUILT_IN.keys()
    assert "hpa_observer_skipped_total" not in values


def test_labels_of_the_identity_are_those_of_discovery() -> None:
    labels = {name: labels for name, labels, _ in samples()}

    assert labels["hpa_expect_replicas"]["rack"] == "r1"
    assert labels["hpa_stateful_index"]["rack"] == "r1"
    assert "rack" not in labels["hpa_leader"]
    assert labels["hpa_expect_replicas"]["zone_name"] == "a"


def test_a_workload_without_a_service_has_that_of_the_identity() -> None:
    settings = replace(SETTINGS, workload=replace(SETTINGS.workload, service=""))

    names = {labels["service_name"] for _, labels, _ in samples(settings)}

    assert names == {"talk"}
    assert all(
        "talk" not in joint_query(policy, query_config(settings)) for policy in policies(settings)
    )


def test_registry_includes_observers_and_applies_the_suffix() -> None:
    observers = Observers(ManualTime())
    observers.add("rooms", lambda: 12)

    values = {name: value for name, _, value in samples(observers=observers, suffix="_count")}

    assert values["rooms"] == 12
    assert values["hpa_expect_replicas_count"] == 5
    assert "hpa_expect_replicas" not in values
