"""The extender follows placement hints, but never against a filter or for ever."""

import pytest
from msgspec.structs import replace

from springtide.engine.extender import DeviceSchedulerSettings
from springtide.model.placement_hint import AWAITING_PLANNED_NODE, HINT_ANNOTATION, PlacementHint
from tests.support.builders.records import card, pod
from tests.support.harness.device_scheduler import SchedulerCluster, gpu_node, stored


def cluster_of(**settings):
    cluster = SchedulerCluster(DeviceSchedulerSettings(**settings))
    for name, mib in {"first": 1000, "planned": 1000, "small": 100}.items():
        cluster.add(gpu_node(name, *(card(f"{name}-{index}", memory=mib) for index in range(3))))
    return cluster


def create(cluster, text="", lasts_s=60, **fields):
    hint = PlacementHint(group="a", slot="1", expires=int(cluster.now_s) + lasts_s, **fields)
    web = stored(pod("web", gpu=1, gpumem=600))
    return cluster.create(replace(web, annotations={HINT_ANNOTATION: text or hint.encode()}))


@pytest.mark.parametrize("leaves_choice", [False, True])
def test_a_pod_gets_its_planned_node_and_card(leaves_choice):
    cluster = cluster_of(leaves_choice=leaves_choice, writes_at_bind=True)
    web = create(cluster, node="planned", devices=(1,))

    result = cluster.filter(web)
    cluster.bind(web.uid, "planned")

    assert (result.nodes or (result.node,)) == ("planned",)
    assert [name for name, used in cluster.used("planned").items() if any(used)] == ["planned-1"]


@pytest.mark.parametrize("node", ["", "planned", "unknown"])
def test_a_pod_waits_for_a_node_that_is_not_offered_until_the_hint_expires(node):
    cluster = cluster_of()
    web = create(cluster, node=node)

    assert cluster.filter(web, ["first"]).refusals == {"first": AWAITING_PLANNED_NODE}
    cluster.wait(61)
    assert cluster.filter(web, ["first"]).node == "first"


@pytest.mark.parametrize(
    "hint",
    [
        {"node": "small"},
        {"node": "first", "devices": (-1, 99)},
        {"lasts_s": 10**9},
        {"text": "{"},
        {"text": '{"group": 1}'},
    ],
)
def test_an_unusable_hint_is_ignored(hint):
    cluster = cluster_of()

    assert cluster.filter(create(cluster, **hint)).node == "first"


def test_kube_scheduler_preempts_on_no_other_node_until_the_hint_expires():
    cluster = cluster_of()
    web, victims = create(cluster, node="planned"), {"first": ["low"], "planned": ["other"]}

    assert cluster.scheduler.preempt(web, victims, now_s=cluster.now_s) == ["planned"]
    cluster.wait(61)
    assert cluster.scheduler.preempt(web, victims, now_s=cluster.now_s) == ["first", "planned"]
