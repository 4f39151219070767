"""A node that Karpenter terminates, or that has drifted, gets its successor first."""

import pytest

from springtide.cli.autoscaler.status import _render
from springtide.engine.scaleup.inputs import ScaleUpLimits
from springtide.model.node_labels import INSTANCE_TYPE
from tests.support.builders import dra_manifests as dra
from tests.support.fakes.cloud import timestamp
from tests.support.harness.autoscaler import BUDGET_KIND, EPOCH_S, NODE_KIND, POD_KIND
from tests.support.harness.companion import BOOT_S, DRAINS, NODE_POOLS
from tests.support.harness.companion_purchases import pool
from tests.support.harness.karpenter_fleet import CHEAP, DEAR, KarpenterFleet, hami_pool

pytestmark = pytest.mark.virtual_time

SMALL, LARGE = 6000, 20000
DRIVER_S = 120


def full_nodes(count=1, **disruption):
    fleet = KarpenterFleet(hami_pool(**disruption))
    fleet.driver_s = DRIVER_S
    for index in range(count):
        fleet.launch(f"old-{index}", LARGE)
    return fleet


def drifted(count=1, **disruption):
    fleet = full_nodes(count, **disruption)
    fleet.drift(*fleet.nodes)
    return fleet


def blocked(fleet):
    return {node.name: node.reason for node in fleet.status.drifted_nodes}


async def run_without_pending(fleet, seconds):
    for _ in range(seconds // 5):
        await fleet.run(5)
        fleet.bind_pending()
        assert fleet.pending == []


@pytest.mark.parametrize(
    "disruption", [{}, {"consolidateAfter": "Never"}, {"consolidationPolicy": "WhenEmpty"}]
)
async def test_drifted_nodes_are_drained_once_their_successors_have_cards(disruption):
    fleet = drifted(2, **disruption)
    fleet.start(**DRAINS)

    await run_without_pending(fleet, BOOT_S + DRIVER_S)
    assert (len(fleet.bought), fleet.cluster.evicted) == (1, [])
    await run_without_pending(fleet, 600)

    assert (len(fleet.bought), fleet.cluster.evicted) == (2, ["old-0-0", "old-1-0"])
    assert (fleet.removed, fleet.events("ScaleDownFailed")) == (["old-0", "old-1"], [])
    assert (fleet.events("DriftBlocked"), fleet.status.pending_pods) == ([], ())


@pytest.mark.parametrize(("budget", "at_once"), [("1", 1), ("50%", 2), ("100%", 4)])
async def test_the_budget_limits_how_many_nodes_are_replaced_at_once(budget, at_once):
    fleet = drifted(4, budgets=[{"nodes": budget}])
    fleet.start(**DRAINS)

    await fleet.run(BOOT_S + DRIVER_S)
    assert len(fleet.bought) == at_once
    await run_without_pending(fleet, 1200)

    assert (len(fleet.bought), len(fleet.removed), len(fleet.cluster.evicted)) == (4, 4, 4)


async def test_a_replacement_follows_no_threshold_and_no_timer():
    fleet = drifted()
    fleet.start(consolidates=True)

    await run_without_pending(fleet, BOOT_S + DRIVER_S + 120)

    assert (len(fleet.bought), fleet.removed, fleet.events("DriftBlocked")) == (1, ["old-0"], [])


async def test_a_drifted_node_whose_pods_fit_elsewhere_needs_no_successor():
    fleet = KarpenterFleet(hami_pool(consolidationPolicy="WhenEmpty"))
    fleet.launch("old", SMALL)
    fleet.launch("current", SMALL)
    fleet.drift("old")
    fleet.start(**DRAINS)

    await fleet.run(100)

    assert (fleet.removed, fleet.bought) == (["old"], [])


@pytest.mark.parametrize("budget", ["1", "2"])
@pytest.mark.parametrize("period_s", [15, pytest.param(50, marks=pytest.mark.exhaustive)])
async def test_restarts_during_a_replacement_buy_nothing_twice(budget, period_s):
    fleet = drifted(2, budgets=[{"nodes": budget}])
    fleet.start(**DRAINS)

    for _ in range(750 // period_s):
        await run_without_pending(fleet, period_s)
        fleet.restart(**DRAINS)

    assert (len(fleet.bought), fleet.removed) == (2, ["old-0", "old-1"])


async def test_without_drains_a_drifted_node_stays_and_is_reported_once():
    fleet = drifted()
    fleet.launch("current", LARGE)
    fleet.start()

    await fleet.run(600)

    assert (fleet.bought, blocked(fleet)) == ([], {"old-0": "DrainsDisabled"})
    (event,) = fleet.events("DriftBlocked")
    assert event.startswith("Drifted node old-0 stays: ")
    assert "--scale-down-in-companion-mode" in event
    assert event in _render(fleet.status, None, is_old=False)


def forbid_by_budget(fleet):
    fleet.set_budget("0")
    return lambda: fleet.set_budget("1")


def forbid_by_limit(fleet):
    fleet.store.merge(NODE_POOLS, "", "gpu", {"spec": {"limits": {"nodes": "1"}}})
    return lambda: fleet.store.merge(NODE_POOLS, "", "gpu", {"spec": {"limits": None}})


def forbid_by_pod_budget(fleet):
    fleet.forbid_disruption("old-0-0")
    return lambda: fleet.store.delete(BUDGET_KIND, "default", "old-0-0", {})


def forbid_by_annotation(fleet, kind=POD_KIND, namespace="default", name="old-0-0"):
    def annotate(value):
        annotations = {"karpenter.sh/do-not-disrupt": value}
        fleet.store.merge(kind, namespace, name, {"metadata": {"annotations": annotations}})

    annotate("true")
    return lambda: annotate(None)


def forbid_on_the_node(fleet):
    return forbid_by_annotation(fleet, NODE_KIND, "", "old-0")


@pytest.mark.parametrize(
    ("forbid", "reason"),
    [
        (forbid_by_budget, "NodePoolBudget"),
        (forbid_by_limit, "NoReplacementNode"),
        (forbid_by_pod_budget, "NotEnoughPdb"),
        (forbid_by_annotation, "NotSafeToEvictAnnotation"),
        (forbid_on_the_node, "DoNotDisruptAnnotation"),
    ],
)
async def test_a_drift_that_is_blocked_buys_nothing_and_goes_on_afterwards(forbid, reason):
    fleet = drifted()
    allow = forbid(fleet)
    fleet.start(**DRAINS)

    await fleet.run(400)
    assert (fleet.bought, fleet.cluster.evicted, blocked(fleet)) == ([], [], {"old-0": reason})
    assert (len(fleet.events("DriftBlocked")), fleet.status.pending_pods) == (1, ())
    allow()
    await fleet.run(450)

    assert (len(fleet.bought), fleet.removed, blocked(fleet)) == (1, ["old-0"], {})


@pytest.mark.parametrize("forbid", [forbid_by_limit, forbid_by_pod_budget])
async def test_an_obstacle_that_passes_soon_is_not_reported(forbid):
    fleet = drifted()
    allow = forbid(fleet)
    fleet.start(**DRAINS)

    await fleet.run(120)
    allow()
    await fleet.run(450)

    assert (fleet.removed, fleet.events("DriftBlocked")) == (["old-0"], [])


async def test_no_successor_is_bought_for_only_some_pods_of_a_node():
    fleet = KarpenterFleet(
        hami_pool(),
    )
    fleet.launch("old", (LARGE, 0), (LARGE, 1), cards=2, size=DEAR)
    fleet.store.merge(POD_KIND, "default", "old-1", {"spec": {"nodeSelector": {"by": "hand"}}})
    fleet.drift("old")
    fleet.start(**DRAINS)

    await fleet.run(400)

    assert (fleet.bought, blocked(fleet)) == ([], {"old": "NoReplacementNode"})


@pytest.mark.exhaustive
async def test_a_new_image_without_cards_evicts_nothing_and_is_tried_ever_less_often():
    fleet = drifted(3)
    fleet.is_broken = lambda _: True
    fleet.start(**DRAINS)

    await fleet.run(4 * 3600)

    assert (fleet.cluster.evicted, fleet.tainted) == ([], set())
    assert 1 < len(fleet.bought) <= 8
    assert fleet.events("DriftBlocked")


@pytest.mark.exhaustive
async def test_a_successor_is_released_if_a_pods_budget_never_allows_the_drain():
    fleet = drifted()
    fleet.start(**DRAINS)
    await fleet.run(BOOT_S)

    fleet.forbid_disruption("old-0-0")
    await fleet.run(1500)
    assert len(fleet.nodes) == 2
    await fleet.run(1500)

    assert (list(fleet.nodes), len(fleet.bought)) == (["old-0"], 1)
    assert blocked(fleet) == {"old-0": "NotEnoughPdb"}


@pytest.mark.parametrize(("nodes_max", "bought"), [(2, 0), (3, 1)])
async def test_a_replaced_node_counts_for_the_limits_of_the_cluster(nodes_max, bought):
    fleet = drifted()
    fleet.start(**DRAINS, limits=ScaleUpLimits(nodes_total_max=nodes_max))

    await fleet.run(30)

    assert len(fleet.bought) == bought


@pytest.mark.parametrize(("kind", "bought"), [("ReplicaSet", 0), ("StatefulSet", 1)])
async def test_a_terminating_pod_gets_a_successor_only_if_it_has_yet_to_be_replaced(kind, bought):
    fleet = KarpenterFleet(hami_pool())
    fleet.launch("old", LARGE, 1000)
    fleet.launch("current", LARGE)
    owner = {"kind": kind, "name": "web", "uid": "web", "controller": True}
    ending = {"deletionTimestamp": timestamp(EPOCH_S + 600), "ownerReferences": [owner]}
    fleet.store.merge(POD_KIND, "default", "old-0", {"metadata": ending})
    fleet.drift("old")
    fleet.start(**DRAINS)

    await fleet.run(60)

    assert (len(fleet.bought), blocked(fleet)) == (bought, {})


@pytest.mark.parametrize("change", [KarpenterFleet.drift, KarpenterFleet.terminate])
@pytest.mark.parametrize("has_spare", [False, True])
async def test_a_pod_with_a_claim_gets_a_successor_unless_a_gpu_is_free(change, has_spare):
    fleet = KarpenterFleet(pool(CHEAP))
    pod = dra.claiming_pod("web", "one", nodeName="old")
    owner = {"kind": "ReplicaSet", "name": "web", "uid": "web", "controller": True}
    pod["metadata"] |= {"ownerReferences": [owner], "annotations": {}, "labels": {}}
    for obj in (dra.device_class(), dra.claim_template("one"), dra.allocated_claim(pod, ["gpu-0"])):
        fleet.add_watched(obj)
    for name in ("old", "spare")[: 1 + has_spare]:
        fleet.launch(name, cards=0, card_mib=0)
        fleet.add_watched(dra.resource_slice(name, [dra.gpu(name, 0)]))
    fleet.store.create(POD_KIND, "default", pod)
    fleet.removes_empty_nodes = False
    fleet.start(**DRAINS)
    await fleet.run(30)

    change(fleet, "old")
    await fleet.run(60)

    is_drained = has_spare and change is KarpenterFleet.drift
    assert (len(fleet.bought), fleet.cluster.evicted) == (1 - has_spare, ["web"] * is_drained)


async def test_a_pod_of_a_whole_card_gets_a_successor_of_its_own_type():
    fleet = KarpenterFleet(hami_pool())
    fleet.launch("old", 0, size=DEAR)
    fleet.drift("old")
    fleet.start(**DRAINS)

    await fleet.run(30)

    assert [labels[INSTANCE_TYPE] for labels in fleet.bought] == [DEAR]


@pytest.mark.parametrize("settings", [{}, DRAINS], ids=["protects", "drains"])
async def test_a_terminating_node_gets_one_successor_while_its_pods_are_evicted(settings):
    fleet = KarpenterFleet(hami_pool(budgets=[{"nodes": "0"}]))
    fleet.launch("old", 10000, 10000)
    fleet.terminate("old")
    fleet.start(**settings)

    await fleet.run(30)
    assert (len(fleet.bought), fleet.pending) == (1, [])
    fleet.store.delete(POD_KIND, "default", "old-0", {})
    await fleet.run(300)
    fleet.store.delete(POD_KIND, "default", "old-1", {})
    await fleet.run(30)

    assert (len(fleet.bought), fleet.pending, fleet.cluster.evicted) == (1, [], [])
    assert fleet.events("TemplateMismatch") == []


async def test_a_terminating_node_whose_pods_fit_elsewhere_gets_no_successor():
    fleet = KarpenterFleet(hami_pool())
    fleet.launch("old", SMALL)
    fleet.launch("empty")
    fleet.terminate("old")
    fleet.start()

    await fleet.run(200)

    assert (fleet.bought, fleet.removed) == ([], [])


async def test_a_pod_that_karpenter_may_not_evict_gets_no_successor():
    fleet = full_nodes()
    forbid_by_annotation(fleet)
    fleet.terminate("old-0")
    fleet.start()

    await fleet.run(100)

    assert fleet.bought == []


@pytest.mark.exhaustive
async def test_the_successor_of_a_pod_that_is_never_evicted_is_released():
    fleet = full_nodes()
    fleet.terminate("old-0")
    fleet.start()

    await fleet.run(1700)
    assert len(fleet.nodes) == 2
    await fleet.run(1900)

    assert (list(fleet.nodes), len(fleet.bought)) == (["old-0"], 1)
    assert fleet.events("TemplateMismatch") == []
