"""Which nodes a companion protects and drains, beside a stand-in for Karpenter."""

import pytest
from msgspec.structs import replace

from springtide.apps.autoscaler.settings import DrainOptions
from tests.support.harness.autoscaler import NODE_KIND, POD_KIND
from tests.support.harness.companion import DRAINS, NODE_POOLS
from tests.support.harness.companion_purchases import STOCK_PLUGIN, pool
from tests.support.harness.karpenter_fleet import CHEAP, DEAR, MIDDLE, KarpenterFleet, hami_pool

pytestmark = pytest.mark.virtual_time

SMALL, LARGE = 6000, 20000
SAFE_TO_EVICT = "cluster-autoscaler.kubernetes.io/safe-to-evict"


def half_empty(count=2, **disruption):
    fleet = KarpenterFleet(hami_pool(**disruption))
    for index in range(count):
        fleet.launch(f"n{index}", SMALL)
    return fleet


async def run(fleet, seconds=200, **settings):
    fleet.start(**settings)
    await fleet.run(seconds)
    return fleet


@pytest.mark.parametrize(
    ("cheap", "dear"),
    [([SMALL], [SMALL, SMALL]), ([], [SMALL]), ([SMALL, 1000], [1000])],
    ids=["more pods", "the cheap node is empty", "fewer pods"],
)
async def test_the_dearer_node_is_drained(cheap, dear):
    fleet = KarpenterFleet(hami_pool())
    fleet.launch("cheap", *cheap, size=CHEAP)
    fleet.launch("dear", *dear, size=DEAR)

    await run(fleet, **DRAINS)

    assert (fleet.removed, fleet.bought, fleet.pending) == (["dear"], [], [])
    assert len(fleet.cluster.evicted) == len(dear)


async def test_of_two_equal_nodes_the_one_on_demand_is_drained():
    fleet = half_empty()
    for name, capacity in (("n0", "spot"), ("n1", "on-demand")):
        labels = {"karpenter.sh/capacity-type": capacity}
        fleet.store.merge(NODE_KIND, "", name, {"metadata": {"labels": labels}})

    await run(fleet, **DRAINS)

    assert fleet.removed == ["n1"]


async def test_no_pod_is_moved_to_a_dearer_node_that_is_empty():
    fleet = KarpenterFleet(hami_pool())
    fleet.removes_empty_nodes = False
    fleet.launch("cheap", SMALL, size=CHEAP)
    fleet.launch("dear", size=DEAR)

    await run(fleet, **DRAINS)

    assert (fleet.cluster.evicted, fleet.protected, fleet.tainted) == ([], {"cheap"}, set())


@pytest.mark.parametrize(("threshold", "removed"), [(None, ["one"]), (0.5, [])])
async def test_a_node_that_is_over_half_full_is_drained_unless_a_flag_forbids_it(
    threshold, removed
):
    fleet = KarpenterFleet(hami_pool())
    fleet.launch("one", LARGE)
    fleet.launch("four", *((LARGE, card) for card in range(3)), size=DEAR, cards=4)
    options = DRAINS["scale_down"]
    if threshold:
        options = replace(options, gpu_utilization_threshold=threshold)

    await run(fleet, **DRAINS | {"scale_down": options})

    assert fleet.removed == removed


@pytest.mark.parametrize(
    ("disruption", "reason"),
    [
        ({"budgets": [{"nodes": "0"}]}, "NodePoolBudget"),
        ({"budgets": [{"nodes": "0", "reasons": ["Underutilized"]}]}, "NodePoolBudget"),
        ({"budgets": [{"nodes": "0", "schedule": "@daily", "duration": "9h"}]}, "NodePoolBudget"),
        ({"budgets": [{"nodes": "0", "schedule": "@daily", "duration": "1h"}]}, None),
        ({"consolidateAfter": "Never"}, "NodePoolPolicy"),
        ({"consolidationPolicy": "WhenEmpty"}, "NodePoolPolicy"),
        ({"budgets": [{"nodes": "0", "reasons": ["Drifted"]}]}, None),
    ],
)
async def test_a_node_pool_can_forbid_drains(disruption, reason):
    fleet = await run(half_empty(**disruption), **DRAINS)

    assert len(fleet.cluster.evicted) == (0 if reason else 1)
    if reason:
        assert {node.reason for node in fleet.status.idle_nodes} == {reason}


async def test_a_budget_that_drops_to_zero_ends_a_running_drain():
    fleet = half_empty()
    fleet.start(**DRAINS, drain=DrainOptions(after_taint_s=60))
    while not fleet.tainted:
        await fleet.run(5)

    fleet.set_budget("0")
    await fleet.run(200)

    assert (fleet.cluster.evicted, fleet.tainted) == ([], set())
    assert "budget of 0" in fleet.events("ScaleDownFailed")[0]


@pytest.mark.parametrize(("budget", "drained"), [("1", 1), ("50%", 2), ("9", 3)])
async def test_nodes_that_wait_for_their_removal_use_the_budget(budget, drained):
    fleet = half_empty(4, budgets=[{"nodes": budget}])
    fleet.removes_empty_nodes = False

    await run(fleet, 600, **DRAINS)

    assert len(fleet.tainted) == drained


async def test_a_node_that_is_not_ready_uses_the_budget():
    fleet = half_empty()
    fleet.launch("down", LARGE)
    unknown = {"conditions": [{"type": "Ready", "status": "Unknown"}]}
    fleet.store.merge(NODE_KIND, "", "down", {"status": unknown})

    await run(fleet, **DRAINS)

    assert fleet.cluster.evicted == []
    assert "NodePoolBudgetUsedUp" in {node.reason for node in fleet.status.idle_nodes}


async def test_a_drain_waits_for_the_pools_consolidate_after():
    fleet = await run(half_empty(consolidateAfter="5m"), 280, **DRAINS)
    assert fleet.cluster.evicted == []

    await fleet.run(120)

    assert len(fleet.cluster.evicted) == 1


async def test_a_node_of_an_unknown_node_pool_is_not_drained():
    fleet = await run(half_empty(), 30, **DRAINS)

    fleet.store.delete(NODE_POOLS, "", "gpu", {})
    await fleet.run(300)

    assert fleet.cluster.evicted == []


@pytest.mark.parametrize(
    "annotation", [{SAFE_TO_EVICT: "false"}, {"karpenter.sh/do-not-disrupt": "true"}]
)
async def test_a_pod_opts_out_of_drains(annotation):
    fleet = KarpenterFleet(hami_pool())
    fleet.launch("cheap", SMALL)
    fleet.launch("dear", size=DEAR)
    fleet.run_pod("careful", "dear", SMALL, annotations=annotation)

    await run(fleet, **DRAINS)

    assert fleet.cluster.evicted == ["cheap-0"]


@pytest.mark.parametrize("settings", [{}, DRAINS], ids=["protects", "drains"])
async def test_a_pool_of_whole_gpus_is_left_to_karpenter(settings):
    fleet = KarpenterFleet(hami_pool(), pool(MIDDLE, name="plain"))
    fleet.store.create(("apps", "daemonsets"), "kube-system", STOCK_PLUGIN)
    fleet.launch("shared", LARGE)
    for name in ("plain-0", "plain-1"):
        fleet.launch(name, 0, size=MIDDLE, pool_name="plain", cards=4, card_mib=0)
    fleet.drift("plain-0")
    fleet.terminate("plain-1")
    fleet.launch("plain-new", size=MIDDLE, pool_name="plain", card_mib=0)
    young = {"creationTimestamp": "2027-01-15T08:00:00Z"}
    not_ready = {"conditions": [{"type": "Ready", "status": "False"}]}
    fleet.store.merge(NODE_KIND, "", "plain-new", {"metadata": young, "status": not_ready})

    await run(fleet, **settings)

    assert (fleet.marked, fleet.cluster.evicted, fleet.bought) == ({"shared"}, [], [])
    assert fleet.status.drifted_nodes == ()


@pytest.mark.parametrize(("large", "protected"), [(23000, {"n0", "n1"}), (3000, {"n1"})])
async def test_without_drains_a_node_is_released_only_if_its_pods_fit_in_any_order(
    large, protected
):
    fleet = KarpenterFleet(hami_pool())
    fleet.launch("n0", (large, 0), (3000, 1), (3000, 2), cards=4)
    fleet.launch("n1", (24000, 0), (24000, 1), (15000, 2), cards=4)

    await run(fleet, 60)

    assert (fleet.protected, fleet.cluster.evicted) == (protected, [])


async def test_without_drains_no_pod_relies_on_a_node_that_the_other_autoscaler_may_remove():
    fleet = KarpenterFleet(hami_pool())
    fleet.removes_empty_nodes = False
    fleet.launch("empty")
    fleet.launch("dear", SMALL, size=DEAR)

    await run(fleet, 60)

    assert fleet.protected == {"dear"}


async def test_two_nodes_never_count_on_the_same_free_card():
    fleet = KarpenterFleet(hami_pool())
    for name in ("n0", "n1", "n2"):
        fleet.launch(name, 12000)

    await run(fleet, 60)

    assert len(fleet.protected) == 2


@pytest.mark.parametrize(
    ("annotations", "protected"),
    [
        ({}, {"other"}),
        ({"scheduling.k8s.io/group-name": "job"}, {"own"}),
        ({"springtide.io/replica": ""}, {"own"}),
    ],
)
async def test_gang_members_and_replicas_keep_their_node_although_they_fit_elsewhere(
    annotations, protected
):
    fleet = KarpenterFleet(hami_pool())
    fleet.launch("other", SMALL)
    fleet.launch("own", size=DEAR)
    fleet.run_pod("web", "own", 1000, annotations=annotations)

    await run(fleet, 60)

    assert fleet.protected == protected


async def test_a_pod_of_a_whole_card_is_not_drained_while_a_smaller_card_is_free():
    fleet = KarpenterFleet(hami_pool())
    fleet.removes_empty_nodes = False
    fleet.launch("whole", size=MIDDLE)
    fleet.launch("equal", LARGE, cards=2)
    fleet.launch("smaller", size=DEAR, card_mib=15360)
    fleet.run_pod("train", "whole", 0)

    await run(fleet, **DRAINS)
    assert fleet.cluster.evicted == []

    fleet.store.delete(NODE_KIND, "", "smaller", {})
    await fleet.run(200)
    assert fleet.cluster.evicted == ["train"]


async def swing(fleet, high_s, low_s):
    """A service grows from two pods to four, and back. Each node holds two, and loses one."""
    fleet.deploy("web", 4, 10000)
    await fleet.run(high_s)
    pods = fleet.workload
    for name in {pod["spec"]["nodeName"]: pod["metadata"]["name"] for pod in pods}.values():
        fleet.store.delete(POD_KIND, "default", name, {})
    fleet.deploy("web", 2, 10000)
    await fleet.run(low_s)


async def swinging(high_s, low_s, *, rounds, **settings):
    fleet = KarpenterFleet(hami_pool())
    fleet.launch("n0")
    fleet.launch("n1")
    fleet.start(**DRAINS | settings)
    for _ in range(rounds):
        await swing(fleet, high_s, low_s)
    return fleet


@pytest.mark.parametrize(
    ("high_s", "low_s", "rounds"),
    [(180, 180, 8), pytest.param(600, 540, 6, marks=pytest.mark.exhaustive)],
)
async def test_a_swinging_load_costs_one_drain_until_it_has_calmed_down(high_s, low_s, rounds):
    fleet = await swinging(high_s, low_s, rounds=rounds)
    assert (len(fleet.cluster.evicted), len(fleet.bought)) == (1, 1)

    await fleet.run(600)

    assert len(fleet.nodes) == 1


async def test_an_explicit_timer_holds_also_while_the_load_swings():
    fleet = await swinging(180, 180, rounds=3, swing_s=0)

    assert (len(fleet.cluster.evicted), len(fleet.bought)) == (3, 2)


@pytest.mark.exhaustive
async def test_a_load_that_returns_late_does_not_slow_down_the_drains():
    fleet = await swinging(180, 900, rounds=2)
    assert (len(fleet.cluster.evicted), len(fleet.bought)) == (2, 1)

    await swing(fleet, 180, 180)

    assert len(fleet.cluster.evicted) == 3
