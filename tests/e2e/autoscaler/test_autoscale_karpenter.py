"""Companion mode beside our extender and the real Karpenter, whose NodePools have one type each.

Springtide has the chart's permissions, no DeviceProfile and no hand-written group.
"""

import os
import signal

import pytest

from springtide.base.annotations import OWNED_LABEL
from tests.e2e.support.autoscaler.addons import by_name
from tests.e2e.support.autoscaler.karpenter import CLAIMS
from tests.e2e.support.autoscaler.karpenter_cluster import (
    NODE_POOL,
    TYPE_NAME,
    WITHOUT_HAMI,
    add_pool,
    karpenter_cluster,
)
from tests.e2e.support.autoscaler.t4_cluster import (
    FOUR_CARDS,
    GPU_ON,
    OVER_HALF_A_CARD_MIB,
    SETTLE_S,
    WARM,
    ZERO,
)
from tests.e2e.support.objects import PODS, a_pod
from tests.support.harness.polling import consistently, eventually

pytestmark = [pytest.mark.timeout(900), pytest.mark.linux]

HOLD_S = 45
"""Long enough for Karpenter to add a node, or to consolidate one."""


@pytest.fixture(scope="module")
def plane(shared_sandbox):
    return shared_sandbox.plane


@pytest.fixture(scope="module")
def shared_cluster(shared_sandbox, plane):
    with karpenter_cluster(shared_sandbox) as cluster:
        yield cluster


@pytest.fixture
def cluster(shared_cluster):
    yield shared_cluster
    shared_cluster.reset()


@pytest.fixture(params=[*WARM, *ZERO], ids=str)
def one_card(request, cluster):
    """Return a case, whose NodePool has one T4 in a node."""
    add_pool(cluster, "t4", TYPE_NAME)
    if request.param.full_nodes:
        add_full_node(cluster, 2)
    return request.param


def add_full_node(cluster, pods, **pod):
    """Have Karpenter buy a node for a pod that needs no GPU, and fill its cards."""
    cluster.plane.create(PODS, a_pod("first", nodeSelector=GPU_ON))
    eventually(
        lambda: [node["status"]["allocatable"] for node in cluster.gpu_nodes().values()],
        lambda nodes: any("nvidia.com/gpu" in amounts for amounts in nodes),
    )
    cluster.fill_nodes(pods, **pod)
    cluster.plane.request("DELETE", f"{PODS}/first", {"gracePeriodSeconds": 0})


def test_karpenter_alone_buys_no_node(cluster, one_card, report):
    outcome = cluster.add_refused_pods(one_card.pods, "FailedScheduling", "karpenter")

    report(outcome)
    assert (outcome.bought, outcome.pending) == (0, one_card.pods)


def test_a_node_pool_gets_the_needed_nodes_without_a_file_and_empties(cluster, one_card, report):
    cluster.start_springtide()

    outcome = cluster.run_pods(one_card.pods)

    report(outcome)
    assert (outcome.bought, outcome.pending) == (one_card.new_nodes, 0)
    cluster.scale_to_zero()
    assert len(cluster.bought) == one_card.new_nodes


def test_a_node_pool_gets_the_needed_nodes_with_the_output_of_groups(cluster, one_card, report):
    cluster.start_springtide(f"--filename={cluster.write_groups()}")

    outcome = cluster.run_pods(one_card.pods)

    report(outcome)
    assert (outcome.bought, outcome.pending) == (one_card.new_nodes, 0)
    assert len(cluster.requests()) == one_card.full_nodes + one_card.new_nodes


@pytest.mark.parametrize("case", FOUR_CARDS, ids=str)
def test_karpenter_alone_buys_a_node_too_few_by_the_totals_of_four_cards(cluster, case, report):
    add_pool(cluster, "t4", "g4dn.12xlarge")
    add_full_node(cluster, 4, mib=OVER_HALF_A_CARD_MIB)

    cluster.add_pods(case.pods, mib=OVER_HALF_A_CARD_MIB)

    outcome = cluster.hold_pending(2, cluster.retry_pending_pods, for_s=HOLD_S)
    report(outcome)
    assert outcome.bought == case.new_nodes - 1


@pytest.mark.parametrize("case", FOUR_CARDS, ids=str)
def test_a_pool_that_advertises_the_totals_of_four_cards_gets_the_needed_nodes(
    cluster, case, report
):
    add_pool(cluster, "t4", "g4dn.12xlarge")
    add_full_node(cluster, 4, mib=OVER_HALF_A_CARD_MIB)
    cluster.start_springtide()

    cluster.add_pods(case.pods, mib=OVER_HALF_A_CARD_MIB)

    outcome = cluster.hold_pending(0, cluster.pending_pods, for_s=HOLD_S)
    report(outcome)
    assert outcome.bought == case.new_nodes


@pytest.mark.parametrize(
    ("type_name", "cpu_limit", "pools"),
    [
        pytest.param(TYPE_NAME, "100", ["reserved"] * 3, id="same price"),
        pytest.param("g4dn.2xlarge", "100", ["reserved"] * 3, id="dearer"),
        pytest.param("g4dn.2xlarge", "16", ["fallback", "reserved", "reserved"], id="limited"),
    ],
)
def test_the_node_pool_with_more_weight_is_used_up_to_its_limit(
    cluster, type_name, cpu_limit, pools
):
    add_pool(cluster, "fallback", TYPE_NAME, weight=1)
    add_pool(cluster, "reserved", type_name, weight=100, limits={"cpu": cpu_limit})
    cluster.start_springtide()

    outcome = cluster.run_pods(6)

    assert (cluster.node_labels(NODE_POOL), outcome.bought) == (pools, len(pools))


def test_a_whole_gpu_pod_on_a_pool_without_hami_gets_only_karpenters_claim(cluster):
    add_pool(cluster, "t4", TYPE_NAME)
    add_pool(cluster, "plain", "g5.xlarge", WITHOUT_HAMI)
    cluster.start_springtide()
    cluster.run_pods(1)

    def claims():
        """Return each claim's pool, and whether it is ours."""
        labels = [item["metadata"]["labels"] for item in by_name(cluster.plane, CLAIMS).values()]
        return sorted((item[NODE_POOL], OWNED_LABEL in item) for item in labels)

    # Karpenter is paused, as its claim could otherwise come first and hide ours.
    karpenter = cluster.plane.processes.process_id("karpenter")
    os.kill(karpenter, signal.SIGSTOP)
    try:
        pod = a_pod("whole", limits=({"nvidia.com/gpu": "1"},), nodeSelector=WITHOUT_HAMI)
        cluster.plane.create(PODS, pod)
        consistently(claims, lambda found: found == [("t4", True)], for_s=2 * SETTLE_S)
    finally:
        os.kill(karpenter, signal.SIGCONT)

    eventually(claims, lambda found: len(found) > 1)
    consistently(claims, lambda found: found == [("plain", False), ("t4", True)], for_s=SETTLE_S)


def test_karpenter_removes_the_nodes_of_a_killed_companion_after_the_cleanup(cluster):
    add_pool(cluster, "t4", TYPE_NAME)
    cluster.start_springtide("--leader-elect=true")
    cluster.run_pods(4)
    eventually(lambda: str(cluster.gpu_nodes()), lambda text: "protected-with" in text)
    cluster.sandbox.kill_autoscaler()

    cluster.springtide("cleanup")

    for path in (CLAIMS, "/api/v1/nodes"):
        for item in by_name(cluster.plane, path).values():
            assert "springtide" not in str(
                [*item["metadata"]["labels"], *item["metadata"].get("annotations", ())]
            )
    cluster.scale_to_zero()
