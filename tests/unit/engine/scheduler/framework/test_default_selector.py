"""The selector for default topology spread constraints."""

import pytest
from msgspec.structs import replace

from springtide.base.selectors import label_selector
from springtide.engine.scheduler.framework.default_selector import (
    DefaultSelectors,
    default_selector,
    selector_of,
)
from springtide.model.pod import Owner, Pod
from springtide.model.pod_selectors import PodSelectors
from tests.support.builders.records import pod, spread

LABELS = {"app": "web", "ver": "1"}


def test_services_that_select_the_pod_are_merged() -> None:
    selector = default_selector(LABELS, [{"app": "web"}, {"ver": "1"}, {"app": "db"}, {}])

    assert str(selector) == "app=web,ver=1"


def test_nothing_selects_a_pod_without_services_and_controller() -> None:
    assert default_selector(LABELS, []).is_empty


def test_plain_labels_of_a_controller_replace_those_of_services() -> None:
    selector = default_selector(LABELS, [{"app": "web"}], controller={"app": "other"})

    assert str(selector) == "app=other"


def test_controller_selector_adds_a_requirement() -> None:
    controller = label_selector({"ver": "1"})

    selector = default_selector(LABELS, [{"app": "web"}], controller=controller)

    assert str(selector) == "app=web,ver=1"


def test_a_malformed_selector_does_not_count() -> None:
    controller = label_selector({"ver": "bad value!"})

    assert str(default_selector(LABELS, [{"app": "web"}], controller=controller)) == "app=web"


def owned(kind: str, name: str, **labels: str) -> Pod:
    return replace(pod(labels=labels), owner=Owner(kind=kind, name=name, uid=name))


@pytest.mark.parametrize(
    ("pending", "expected"),
    [
        (owned("StatefulSet", "db", app="db"), "app=db"),
        (owned("ReplicationController", "old", app="old"), "app=old"),
        (
            owned("ReplicaSet", "web-7d9f", **{"pod-template-hash": "7d9f"}),
            "app=web,pod-template-hash=7d9f",
        ),
        (owned("ReplicaSet", "web-7d9f"), ""),
        (owned("ReplicaSet", "gone-7d9f", **{"pod-template-hash": "7d9f"}), ""),
        (owned("Job", "job", app="job"), ""),
        (pod(labels={"app": "db"}), ""),
    ],
    ids=["stateful set", "plain labels", "deployment", "no hash", "unknown", "job", "no owner"],
)
def test_the_controller_of_a_pod_is_looked_up(pending: Pod, expected: str) -> None:
    namespace = pending.namespace
    pod_selectors = PodSelectors(
        controllers={
            ("StatefulSet", namespace, "db"): label_selector({"app": "db"}),
            ("ReplicationController", namespace, "old"): {"app": "old"},
            ("Deployment", namespace, "web"): label_selector({"app": "web"}),
        }
    )

    assert str(selector_of(pending, pod_selectors)) == expected


def test_services_of_other_namespaces_do_not_count() -> None:
    pending = pod(labels={"app": "a"})
    pod_selectors = PodSelectors(services={"elsewhere": ({"app": "a"},)})

    assert selector_of(pending, pod_selectors).is_empty


def test_only_pods_without_constraints_are_spread_by_default() -> None:
    pending = pod(labels={"app": "a"})
    pod_selectors = PodSelectors(services={pending.namespace: ({"app": "a"},)})
    defaults = DefaultSelectors(pod_selectors, frozenset({pending.spec.scheduler_name}))

    selectors = [
        defaults.of(pending),
        defaults.of(pod(labels={"app": "a"}, neighbours=spread("zone"))),
        defaults.of(pod(labels={"app": "b"})),
        DefaultSelectors(pod_selectors, frozenset({"another"})).of(pending),
    ]

    assert [None if selector is None else str(selector) for selector in selectors] == [
        "app=a",
        None,
        None,
        None,
    ]
