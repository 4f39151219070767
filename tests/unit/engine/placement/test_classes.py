"""Classification of consecutive replicas."""

import random
from collections.abc import Sequence

import pytest
from msgspec.structs import replace

from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.scheduler.framework.default_selector import DefaultSelectors
from springtide.model.device_model import HAMI_MODEL, DeviceModel
from springtide.model.pod import Owner, Pod
from springtide.model.pod_selectors import PodSelectors
from springtide.model.quotas import QuotaTracker
from springtide.model.volumes import EphemeralVolume
from tests.support.builders.records import pod, replicas
from tests.support.harness.estimator import FAMILIES

FIRST = pod(gpu=1, gpumem=1000)
LIMITS = {FIRST.namespace: {"nvidia.com/gpumem": 4000}}
CHANGES: list[dict[str, object]] = [
    {},
    {"spec": pod(cpu=1).spec},
    {"spec": pod(cpu=2).spec},
    {"spec": replace(FIRST.spec, volumes=(EphemeralVolume("scratch"),))},
    {"namespace": "other"},
    {"node_name": "node"},
    {"owner": Owner(kind="ReplicaSet", name="web", uid="web")},
    {"labels": {"app": "web"}},
    {"annotations": {"nvidia.com/use-gputype": "A100"}},
    {"scheduled_message": "Insufficient nvidia.com/gpumem"},
]


def by_pod(classifier: PodClassifier, pods: Sequence[Pod]) -> list[tuple[Pod, PodClass]]:
    return [(item, pod_class) for pod_class, run in classifier.classify_runs(pods) for item in run]


@pytest.mark.parametrize("seed", range(3))
def test_runs_have_the_classes_that_their_pods_get_one_by_one(seed: int) -> None:
    rng, extended = random.Random(seed), pod(cpu=2).spec
    selectors = PodSelectors(controllers={("ReplicaSet", FIRST.namespace, "web"): {"app": "web"}})
    classifier = PodClassifier(
        FAMILIES,
        keys=frozenset({"app"}),
        extender_key=lambda item: item.name if item.spec == extended else "",
        defaults=DefaultSelectors(selectors, frozenset({FIRST.spec.scheduler_name})),
        quotas=QuotaTracker(LIMITS),
        device_model=lambda item: (
            DeviceModel(is_plain=True) if item.scheduled_message else HAMI_MODEL
        ),
    )
    pods = [replace(item, **rng.choice(CHANGES)) for item in replicas(400, FIRST)]

    for asked in (pods, pods, pods[::-1], pods[1:], []):
        assert by_pod(classifier, asked) == [(item, classifier.class_of(item)) for item in asked]


def test_a_replica_that_arrives_after_a_new_quota_is_limited() -> None:
    quotas = QuotaTracker()
    classifier = PodClassifier(FAMILIES, quotas=quotas)
    early, late = replicas(2, FIRST)

    [(before, _)] = classifier.classify_runs([early])
    quotas.limits = LIMITS
    [(after, _)] = classifier.classify_runs([late])

    assert (before.quota_namespace, after.quota_namespace) == ("", FIRST.namespace)


class Watched:
    """A pod that records which of its fields are read."""

    def __init__(self, item):
        self.item, self.read = item, set()

    def __getattr__(self, name):
        self.read.add(name)
        return getattr(self.item, name)


@pytest.mark.parametrize("change", [change for change in CHANGES if "spec" not in change])
def test_replicas_are_compared_in_every_field_that_their_class_depends_on(change):
    selectors = PodSelectors(controllers={("ReplicaSet", FIRST.namespace, "web"): {"app": "web"}})
    classifier = PodClassifier(
        FAMILIES,
        keys=frozenset({"app"}),
        defaults=DefaultSelectors(selectors, frozenset({FIRST.spec.scheduler_name})),
        quotas=QuotaTracker(LIMITS),
    )
    classified, second = Watched(replace(FIRST, **change)), Watched(replace(FIRST, **change))

    classifier.class_of(classified)
    classifier.classify_runs([classified.item, second])

    assert "spec" in classified.read
    # The name matters only for volumes, and pods with those are classified one by one.
    assert classified.read - {"name"} <= second.read
