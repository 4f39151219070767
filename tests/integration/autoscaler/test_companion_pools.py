"""A companion follows each NodePool's hours, and no pool waits for another."""

import json

import pytest

from springtide.apps.autoscaler.settings import DrainOptions
from springtide.model.node_labels import KARPENTER_POOL
from tests.support.harness.autoscaler import EPOCH_S, POD_KIND
from tests.support.harness.companion import CLAIMS, CONFIG_MAPS, DRAINS
from tests.support.harness.karpenter_fleet import KarpenterFleet, hami_pool

pytestmark = pytest.mark.virtual_time

SMALL, LARGE = 6000, 20000


def hours(schedule, nodes="0", **more):
    """The clock starts on a Friday at 08:00."""
    return [{"nodes": "100%"}, {"nodes": nodes, "schedule": schedule, "duration": "10m", **more}]


def half_empty(count, **disruption):
    fleet = KarpenterFleet(hami_pool(**disruption))
    for index in range(count):
        fleet.launch(f"n{index}", SMALL)
    return fleet


async def test_nodes_are_protected_only_within_the_hours():
    fleet = half_empty(4, budgets=hours("5 8 * * fri"))
    fleet.start()

    counts = []
    for seconds in (290, 50, 550, 50):
        await fleet.run(seconds)
        counts.append(len(fleet.protected))

    assert counts == [1, 4, 4, 1]


async def test_a_drain_waits_for_the_end_of_the_hours():
    fleet = half_empty(2, budgets=hours("0 8 * * *"))
    fleet.start(**DRAINS)

    await fleet.run(595)
    assert fleet.cluster.evicted == []
    assert "(gpu, until 2027-01-15T08:10:00Z)" in fleet.status.idle_nodes[0].message
    await fleet.run(200)

    assert len(fleet.removed) == 1


async def test_a_drain_that_has_evicted_nothing_ends_when_the_hours_begin():
    fleet = half_empty(2, budgets=hours("2 8 * * *"))
    fleet.start(**DRAINS, drain=DrainOptions(after_taint_s=90))
    await fleet.run(115)
    assert fleet.tainted

    await fleet.run(200)

    assert (fleet.cluster.evicted, fleet.tainted) == ([], set())


@pytest.mark.parametrize(("nodes", "at_once"), [("0", 0), ("1", 1)])
async def test_replacements_keep_to_the_budget_of_the_hour(nodes, at_once):
    fleet = KarpenterFleet(hami_pool(budgets=hours("0 8 * * *", nodes, reasons=["Drifted"])))
    for name in "abc":
        fleet.launch(name, LARGE)
    fleet.drift(*"abc")
    fleet.start(**DRAINS)

    await fleet.run(60)
    assert len(fleet.bought) == at_once
    blocked = [node.message for node in fleet.status.drifted_nodes]
    assert ["until 2027-01-15T08:10:00Z" in text for text in blocked] == [True] * 3 * (not at_once)
    await fleet.run(900)

    assert (sorted(fleet.removed), len(fleet.bought)) == (["a", "b", "c"], 3)


async def test_a_drained_node_waits_for_a_long_consolidate_after():
    fleet = half_empty(2, consolidateAfter="5m")
    fleet.removes_empty_nodes = False
    fleet.start(**DRAINS, drain=DrainOptions(handover_s=100))

    await fleet.run(650)
    assert len(fleet.tainted) == 1
    await fleet.run(200)

    assert not fleet.tainted


def beside_a_pool_without_stock():
    """Return a fleet whose pool `scarce` has a drifted node, for which no successor arrives."""
    fleet = KarpenterFleet(hami_pool(), hami_pool("scarce"))
    fleet.is_sold_out = lambda labels: labels[KARPENTER_POOL] == "scarce"
    fleet.launch("stuck", 24000, pool_name="scarce")
    selector = {"spec": {"nodeSelector": {KARPENTER_POOL: "scarce"}}}
    fleet.store.merge(POD_KIND, "default", "stuck-0", selector)
    fleet.drift("stuck")
    return fleet


def requested_pools(fleet):
    claims = fleet.store.list_objects(CLAIMS)
    return [
        claim["metadata"]["labels"][KARPENTER_POOL] for claim in claims if "status" not in claim
    ]


async def test_a_pool_without_stock_delays_no_drain_of_another():
    fleet = beside_a_pool_without_stock()
    fleet.launch("n0", SMALL)
    fleet.launch("n1", SMALL)
    fleet.start(**DRAINS)

    await fleet.run(200)

    assert (len(fleet.removed), requested_pools(fleet)) == (1, ["scarce"])
    assert "stuck" in fleet.protected


async def test_a_pool_without_stock_delays_no_replacement_of_another():
    fleet = beside_a_pool_without_stock()
    fleet.launch("n0", LARGE)
    fleet.launch("n1", LARGE)
    for name in ("n0-0", "n1-0"):
        fleet.store.merge(
            POD_KIND, "default", name, {"spec": {"nodeSelector": {KARPENTER_POOL: "gpu"}}}
        )
    fleet.start(**DRAINS)
    await fleet.run(30)

    fleet.drift("n0", "n1")
    await fleet.run(600)

    assert (fleet.removed, len(fleet.bought), requested_pools(fleet)) == (
        ["n0", "n1"],
        2,
        ["scarce"],
    )


async def test_a_drain_leaves_the_room_that_another_pools_batch_counts_on():
    fleet = KarpenterFleet(hami_pool(), hami_pool("scarce", budgets=[{"nodes": "2"}]))
    fleet.is_sold_out = lambda _: True
    fleet.launch("stuck", 24000, pool_name="scarce")
    fleet.launch("next", 12000, pool_name="scarce")
    fleet.launch("n0", 10000)
    fleet.launch("n1", 10000)
    fleet.drift("stuck", "next")
    fleet.start(**DRAINS)

    await fleet.run(300)

    assert (fleet.cluster.evicted, len(requested_pools(fleet))) == ([], 1)


@pytest.mark.parametrize(("pool", "removed"), [("gpu", 1), ("other", 2)])
async def test_only_a_purchase_in_the_drained_pool_is_a_swing(pool, removed):
    fleet = KarpenterFleet(hami_pool(), hami_pool("other"))
    fleet.launch("n0", SMALL)
    fleet.launch("n1", SMALL)
    fleet.start(**DRAINS)
    await fleet.run(200)

    fleet.deploy("peak", 1, 24000, nodeSelector={KARPENTER_POOL: pool})
    fleet.launch("n2", SMALL)
    await fleet.run(300)

    assert (len(fleet.bought), len(fleet.removed)) == (1, removed)


async def test_restarts_do_not_prolong_an_attempt():
    fleet = beside_a_pool_without_stock()
    fleet.start(**DRAINS)
    await fleet.run(60)
    (status,) = (obj["data"] for obj in fleet.store.list_objects(CONFIG_MAPS))
    timers = status["driftTimers"]
    started = pytest.approx({"since": EPOCH_S, "attempt": EPOCH_S}, abs=1)
    assert json.loads(timers) == {"version": 1, "nodes": {"stuck": started}}

    fleet.restart(**DRAINS)
    await fleet.run(120)

    assert [obj["data"]["driftTimers"] for obj in fleet.store.list_objects(CONFIG_MAPS)] == [timers]
