"""A companion's protection, its drains and `consolidate` agree on which nodes can go."""

import json
import random

import pytest

from springtide.apps.autoscaler.companion.removals import CompanionRemovals
from springtide.cli.main import run
from springtide.edge.machine import MachineWallClock
from springtide.runtime import virtual_time
from tests.support.harness.autoscaler import CARD_MIB, EPOCH_S
from tests.support.harness.companion import DRAINS, HAMI_PLUGIN
from tests.support.harness.karpenter_fleet import CHEAP, DEAR, MIDDLE, KarpenterFleet, hami_pool

QUICK_SEEDS, ALL_SEEDS = 15, 150
POD_MIBS = (2000, 3000, 6000, 9000, 12000, 20000, 23000)
DISRUPTIONS = (
    {},
    {},
    {},
    {"consolidationPolicy": "WhenEmpty"},
    {"consolidateAfter": "Never"},
    {"budgets": [{"nodes": "0"}]},
    {"budgets": [{"nodes": "0", "reasons": ["Empty"]}]},
)
OPT_OUT = {"karpenter.sh/do-not-disrupt": "true"}


def random_fleet(seed, *, has_empty_nodes):
    rng = random.Random(seed)
    fleet = KarpenterFleet(hami_pool(), hami_pool("other", **rng.choice(DISRUPTIONS)))
    fleet.removes_empty_nodes = False
    for name in (f"n{index}" for index in range(rng.randint(2, 7))):
        size = rng.choice((CHEAP, MIDDLE, DEAR))
        free = [CARD_MIB] * (2 if size == DEAR else 1)
        fleet.launch(name, size=size, pool_name=rng.choice(("gpu", "other")), cards=len(free))
        for index in range(rng.randint(0 if has_empty_nodes else 1, 3)):
            mib, card = rng.choice(POD_MIBS), rng.randrange(len(free))
            if mib <= free[card]:
                free[card] -= mib
                app = f"{name}-{index}"
                fleet.run_pod(app, name, mib, card, OPT_OUT if rng.random() < 0.05 else {})
                if rng.random() < 0.05:
                    fleet.forbid_disruption(app)
    return fleet


@pytest.fixture
def first_loop(monkeypatch, tmp_path, capsys):
    """Return the companion's fleet, its drains, and the nodes that `consolidate` then removes."""
    planners = []
    monkeypatch.setattr(MachineWallClock, "unix_s", lambda _: EPOCH_S + 10)
    reset = CompanionRemovals.reset
    monkeypatch.setattr(CompanionRemovals, "reset", lambda s: (planners.append(s), reset(s)))

    async def scenario(seed, settings, has_empty_nodes):
        fleet = random_fleet(seed, has_empty_nodes=has_empty_nodes)
        fleet.start(**settings)
        await fleet.run(10)
        return fleet

    def judge(seed, settings, *, has_empty_nodes):
        fleet = virtual_time.run(scenario(seed, settings, has_empty_nodes))
        items = [HAMI_PLUGIN, *fleet.dump()]
        path = tmp_path / "cluster.json"
        path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
        run(["consolidate", "-f", str(path), "-o", "json"])
        removable = json.loads(capsys.readouterr().out)["removable"]
        return fleet, list(planners[-1].unneeded), [node for node in removable if node.get("moves")]

    return judge


@pytest.mark.parametrize(
    "seeds",
    [range(QUICK_SEEDS), pytest.param(range(QUICK_SEEDS, ALL_SEEDS), marks=pytest.mark.exhaustive)],
    ids=["quick", "more"],
)
def test_all_three_find_the_same_nodes(first_loop, seeds):
    removals = 0
    for seed in seeds:
        # Without drains, an empty node is no destination: the other autoscaler may remove it first.
        has_empty_nodes = seed % 3 == 0
        _, drained, removable = first_loop(seed, DRAINS, has_empty_nodes=has_empty_nodes)
        assert drained == [node["name"] for node in removable], seed
        removals += len(drained)
        if not has_empty_nodes:
            fleet, _, undrained = first_loop(seed, {}, has_empty_nodes=False)
            in_any_order = {node["name"] for node in removable if not node.get("needsOrder")}
            assert (fleet.nodes.keys() - fleet.protected, undrained) == (
                in_any_order,
                [node | {"rules": "Karpenter"} for node in removable],
            ), seed

    assert removals > len(seeds) / 2
