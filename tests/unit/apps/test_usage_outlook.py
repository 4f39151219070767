"""The outlook of a pool says what `consolidate` finds for it."""

import json

import pytest

from bench import realistic_cluster
from springtide.apps.consolidate.removals import evaluate_for_removals
from springtide.apps.consolidate.run import run
from springtide.apps.groups import resolve_groups
from springtide.apps.usage.outlook import compute_outlooks, outlooks_of
from springtide.cli.output.progress import Stopwatch
from springtide.state.registry import PlacementPolicies
from springtide.state.reporting.prices import PriceList
from tests.support.builders.gpu_clusters import GPU, dra_node, node_groups, plain_node, stored
from tests.support.builders.manifests import api_object
from tests.support.builders.scale_down import decoded, running_pod

POLICIES = PlacementPolicies()
RESERVED = {"karpenter.sh/capacity-type": "reserved"}


def outlooks(objects):
    """Return the report and the outlooks, which both entry points must agree on."""
    cluster, clock = resolve_groups(decoded(objects)), Stopwatch().clock
    report = run(cluster, {}, POLICIES, now_s=0, clock=clock)
    pools = [pool.name for pool in report.pools]
    evaluation = evaluate_for_removals(cluster, POLICIES)
    before = dict(evaluation.state.snapshot.ledger.holdings)

    computed = compute_outlooks(evaluation, pools, now_s=0, clock=clock)

    assert computed == outlooks_of(report, pools)
    assert evaluation.state.snapshot.ledger.holdings == before
    assert PriceList.of(evaluation.decoded).currency == PriceList.of(cluster).currency
    return report, {outlook.pool: outlook for outlook in computed}


def pool(*used, labels=None, **group):
    """Return the pool a, with a node of 8 GPUs for each number of GPUs in use."""
    objects = [node_groups(a={"price": 10, **group})]
    for number, gpus in enumerate(used, 1):
        objects.append(plain_node(f"a-{number}", {GPU: 8}, labels))
        if gpus:
            objects.append(running_pod(f"web-{number}", f"a-{number}", {GPU: gpus}))
    return objects


def advice(objects):
    return outlooks(objects)[1]["a"].advice


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        (pool(0, 0, 5), "2 nodes can go, saving 14,600 per month; `springtide consolidate` lists them."),
        (pool(5, 5, 8), "No node can go; one stays because its utilization is above the threshold."),
        (pool(4, 8, 8), "No node can go; one stays because a pod fits on no other node."),
        ([*pool(5, 5), stored("next", {GPU: 4})], "No node can go. Pod default/next waits for 4 GPUs on one node."),
        (pool(0, 5, labels=RESERVED), "It is reserved in the cloud, and paid for anyway: give it more work."),
        ([*pool(5, labels=RESERVED), stored("next", {GPU: 4})], "It is reserved in the cloud, and paid for anyway. Pod default/next waits for 4 GPUs on one node."),
        (pool(0, 8, minSize=2), "It is paid for anyway, because the group is at its minimum size. Lower that."),
        (pool(0), "The input is too incomplete to say whether nodes can go; `springtide consolidate` says why."),
    ],
)  # fmt: skip
def test_advice_says_what_can_be_done_with_the_idle_devices(objects, expected):
    assert advice(objects) == expected


def test_advice_says_that_moves_make_room():
    assert advice([*pool(1, 1), stored("next", {GPU: 8})]) == (
        "No node can go. Pod default/next waits for 8 GPUs on one node; "
        "`springtide plan` lists moves that make room."
    )


def test_advice_names_what_holds_the_autoscaler():
    objects = pool(0, 0, 5, labels={"karpenter.sh/nodepool": "gpu"})
    objects[1]["status"]["conditions"] = [{"type": "Ready", "status": "Unknown"}]
    objects.append(api_object("NodePool", "gpu", version="karpenter.sh/v1"))

    assert "per month, but Karpenter removes no node of gpu: a-1 is not ready" in advice(objects)


@pytest.mark.parametrize(
    "pod",
    [
        stored("fits-now", {GPU: 2}),
        stored("too-large", {GPU: 16}),
        stored("elsewhere", {GPU: 4}, nodeSelector={"pool": "b"}),
        stored("no-devices", {"cpu": 10_000}),
    ],
)
def test_pod_that_more_room_in_the_pool_would_not_start_does_not_wait_for_it(pod):
    assert outlooks([*pool(5, 5), pod])[1]["a"].waiting == ()


def test_pod_waits_for_a_pool_of_dra_devices():
    pods = stored("first", {GPU: 2}), stored("second", {GPU: 2})
    spare = dra_node("a-2", 3)[:2]

    _, by_pool = outlooks(
        [node_groups(a={}), *dra_node("a-1", 3), *spare, *pods, stored("third", {GPU: 2})]
    )

    assert [job.job for job in by_pool["a"].waiting] == ["Pod/default/third"]


@pytest.mark.parametrize("is_night", [False, True])
def test_outlooks_have_the_figures_of_the_removable_nodes(is_night):
    report, by_pool = outlooks(json.loads(realistic_cluster.dump(30, is_night=is_night))["items"])

    for name, outlook in by_pool.items():
        prices = [node.price for node in report.removable if node.pool == name]
        assert outlook.removable_nodes == len(prices)
        assert outlook.monthly_saving == pytest.approx(sum(prices) * 730, abs=0.01)
        assert len(outlook.advice) <= 160
    assert sum(pool.removable for pool in report.pools) == len(report.removable)
    total = sum(pool.monthly_saving for pool in report.pools)
    assert total == pytest.approx(report.monthly_saving, abs=0.05)
