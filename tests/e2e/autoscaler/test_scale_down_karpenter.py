"""How a companion drains and replaces HAMi's nodes beside our extender and the real Karpenter.

Springtide has the chart's permissions. A node has one T4, which registers long after the node.
"""

import math
import time
from collections import Counter
from contextlib import contextmanager

import pytest

from springtide.base.annotations import OWNED_LABEL
from springtide.base.timestamps import format_timestamp
from springtide.edge import cluster as api
from springtide.edge.machine import MachineWallClock
from springtide.engine.scaledown.drainability import HANDOVER_TAINT
from springtide.model.node_protection import DO_NOT_DISRUPT
from springtide.wire.k8s.api_resources import ApiResource
from tests.e2e.support.autoscaler.addons import by_name, merge
from tests.e2e.support.autoscaler.history import recording
from tests.e2e.support.autoscaler.karpenter import CLAIMS, POOLS
from tests.e2e.support.autoscaler.karpenter_cluster import (
    NODE_POOL,
    TYPE_NAME,
    WITHOUT_HAMI,
    add_pool,
    karpenter_cluster,
)
from tests.e2e.support.autoscaler.sandbox import WAIT_S, running_sandbox
from tests.e2e.support.autoscaler.t4_cluster import REPLICA_SETS, SETTLE_S, pod_spec
from tests.e2e.support.objects import PODS, a_pod
from tests.support.harness.polling import consistently, eventually
from tests.support.releases import previous_release

pytestmark = [pytest.mark.timeout(900), pytest.mark.linux]

NODE_CLAIMS = ApiResource(kind="NodeClaim", plural="nodeclaims", group="karpenter.sh")
DRAINS = "--scale-down-in-companion-mode=true"
WITH_AND_WITHOUT_DRAINS = pytest.mark.parametrize(
    "flags", [[DRAINS], []], ids=["drains", "no drains"]
)
CARD_DELAY_S = 15
HOLD_S = 30
"""Karpenter looks for nodes to disrupt every 10 s, and checks a consolidation again after 15 s."""
ZERO_BUDGET = "its NodePool has a disruption budget of 0"


@pytest.fixture(scope="module")
def shared_cluster(tmp_path_factory):
    # Pods of whole GPUs bypass the extender, which would refuse every node without HAMi.
    # As with HAMi's configuration, the scheduler itself counts none of NVIDIA's resources.
    fit = {"name": "NodeResourcesFit", "args": {"ignoredResourceGroups": ["nvidia.com"]}}
    options = {"managed": ("nvidia.com/gpumem",), "profiles": [{"pluginConfig": [fit]}]}
    with (
        running_sandbox(tmp_path_factory.mktemp("eks"), **options) as sandbox,
        karpenter_cluster(sandbox, CARD_DELAY_S) as cluster,
    ):
        yield cluster


@pytest.fixture(scope="module")
def plane(shared_cluster):
    return shared_cluster.plane


@pytest.fixture
def cluster(shared_cluster, plane):
    add_pool(shared_cluster, "t4", TYPE_NAME)
    yield shared_cluster
    shared_cluster.reset()


def set_disruption(cluster, budget, **settings):
    disruption = {"budgets": [{"nodes": budget}], **settings}
    merge(cluster.plane, f"{POOLS}/t4", {"spec": {"disruption": disruption}})


def run_full_nodes(cluster, count):
    """Return the names of the nodes, which then do not count as bought."""
    assert cluster.run_pods(2 * count).bought == count
    cluster.sandbox.created.clear()
    return set(cluster.gpu_nodes())


def drift(cluster, pool="t4"):
    template = {"metadata": {"annotations": {"example.com/image": "2"}}}
    merge(cluster.plane, f"{POOLS}/{pool}", {"spec": {"template": template}})


def is_drifted(claim):
    conditions = claim.item.get("status", {}).get("conditions", ())
    return ("Drifted", "True") in {(item["type"], item["status"]) for item in conditions}


def has_cards(node):
    return "nvidia.com/gpu" in node.item["status"].get("allocatable", ())


def is_disrupted(node):
    return node.is_deleted or bool(node.taints & {HANDOVER_TAINT, "karpenter.sh/disrupted"})


def new_claims(history):
    """Return when each claim was first seen without a node."""
    return history.first_s(
        NODE_CLAIMS, lambda claim: "nodeName" not in claim.item.get("status", ())
    )


def new_cards_s(history, old):
    """Return when each node that is not `old` registered its cards."""
    return [at_s for name, at_s in history.first_s(api.NODES, has_cards).items() if name not in old]


def status(cluster):
    result = cluster.springtide("autoscaler", "status")
    return " ".join((result.stdout + result.stderr).split())


def nodes_of_pods(cluster):
    return sorted(pod["spec"].get("nodeName", "") for pod in by_name(cluster.plane, PODS).values())


@contextmanager
def stopped_scheduler(cluster):
    """After SIGSTOP instead, kube-scheduler could bind a pod before it has seen the drain's taint."""
    cluster.plane.stop("kube-scheduler")
    try:
        yield
    finally:
        cluster.plane.start("kube-scheduler")


def assert_nothing_moves(cluster, history):
    consistently(
        lambda: (
            history.evictions(),
            new_claims(history),
            history.first_s(api.NODES, is_disrupted),
        ),
        lambda found: not any(found),
        for_s=HOLD_S,
    )


def assert_drift_is_reported(cluster, node, cause):
    message = f"Drifted node {node} stays: {cause}"
    eventually(
        lambda: cluster.events("DriftBlocked", "cluster-autoscaler"),
        lambda events: message in events.get(node, ""),
    )
    eventually(lambda: status(cluster), lambda text: message in text)


def assert_karpenter_is_blocked(cluster, node, cause):
    """Karpenter gives a node one such event in two minutes, even if the cause changes."""
    eventually(
        lambda: cluster.events("DisruptionBlocked", "karpenter"),
        lambda events: cause in events.get(node, ""),
        timeout_s=WAIT_S,
    )


def assert_is_replaced(cluster, history, old):
    """Each of the full nodes `old` gets one successor, whose cards come before its evictions."""
    eventually(
        lambda: [claim.get("status", {}).get("nodeName") for claim in claims(cluster).values()],
        old.isdisjoint,
        timeout_s=WAIT_S,
    )
    cluster.sandbox.wait_for_pods(2 * len(old))
    consistently(lambda: cluster.bought, lambda names: len(names) == len(old), for_s=SETTLE_S)

    assert list(claims(cluster)) == sorted(new_claims(history))
    assert len(new_claims(history)) == len(old)
    assert cluster.gpu_nodes().keys() == set(cluster.bought)
    assert nodes_of_pods(cluster) == sorted(2 * cluster.bought)
    evictions = list(history.evictions().values())
    assert sorted(node for _, node in evictions) == sorted(2 * list(old))
    for count, (evicted_s, _) in enumerate(evictions, start=1):
        room = 2 * sum(at_s < evicted_s for at_s in new_cards_s(history, old))
        assert count <= room, describe(history, old)


def claims(cluster):
    return by_name(cluster.plane, CLAIMS)


def most_disrupted_at_once(history):
    disrupted, most = set(), 0
    for node in history.changes(api.NODES):
        if is_disrupted(node) and not node.is_gone:
            disrupted.add(node.name)
        else:
            disrupted.discard(node.name)
        most = max(most, len(disrupted))
    return most


def describe(history, old):
    """Return the times of a replacement's steps."""
    running_s = history.first_s(api.PODS, lambda pod: pod.item["status"]["phase"] == "Running")
    evictions = history.evictions()
    steps = {
        "drifted": history.first_s(NODE_CLAIMS, is_drifted).values(),
        "claims": new_claims(history).values(),
        "cards": new_cards_s(history, old),
        "evictions": [at_s for at_s, _ in evictions.values()],
        "running": [at_s for name, at_s in running_s.items() if name not in evictions],
        "removed": history.first_s(NODE_CLAIMS, lambda claim: claim.is_gone).values(),
    }
    return ", ".join(
        f"{step} at {'/'.join(f'{at_s:.1f}' for at_s in times_s)} s"
        for step, times_s in steps.items()
        if times_s
    )


def test_drifted_nodes_are_replaced_in_turn_with_a_budget_of_one(cluster, report):
    set_disruption(cluster, "1")
    cluster.start_springtide(DRAINS, timers=())
    old = run_full_nodes(cluster, 2)

    with recording(cluster.sandbox, NODE_CLAIMS) as history:
        drift(cluster)

        assert_is_replaced(cluster, history, old)

    report(describe(history, old))
    assert most_disrupted_at_once(history) == 1


@pytest.mark.parametrize(
    "policy",
    [{"consolidateAfter": "Never"}, {"consolidationPolicy": "WhenEmpty"}],
    ids=["Never", "WhenEmpty"],
)
def test_drifted_nodes_are_replaced_in_a_pool_that_does_not_consolidate(cluster, policy, report):
    set_disruption(cluster, "100%", **policy)
    cluster.start_springtide(DRAINS)
    old = run_full_nodes(cluster, 2)

    with recording(cluster.sandbox, NODE_CLAIMS) as history:
        drift(cluster)

        assert_is_replaced(cluster, history, old)

    report(describe(history, old))


def test_a_companion_killed_before_the_successor_has_cards_buys_no_second_one(cluster, report):
    cluster.start_springtide(DRAINS)
    old = run_full_nodes(cluster, 1)

    with recording(cluster.sandbox, NODE_CLAIMS) as history:
        drift(cluster)
        eventually(lambda: new_claims(history), bool)

        cluster.sandbox.kill_autoscaler()
        cluster.start_springtide(DRAINS)

        assert not new_cards_s(history, old)
        assert_is_replaced(cluster, history, old)

    report(describe(history, old))


def test_a_companion_killed_between_two_evictions_buys_no_second_successor(cluster, report):
    cluster.start_springtide(DRAINS)
    old = run_full_nodes(cluster, 1)
    cluster.limit_evictions(1)

    with recording(cluster.sandbox, NODE_CLAIMS) as history:
        # The second eviction has to wait until the first pod's replacement has been scheduled.
        with stopped_scheduler(cluster):
            drift(cluster)
            eventually(history.evictions, bool)

            cluster.sandbox.kill_autoscaler()
            assert len(history.evictions()) == 1
        cluster.start_springtide(DRAINS)

        assert_is_replaced(cluster, history, old)

    report(describe(history, old))


@pytest.mark.soak
def test_a_drain_of_the_previous_release_is_finished_after_an_upgrade(cluster, tmp_path):
    previous = previous_release(tmp_path).executable
    cluster.start_springtide(executable=previous)
    # A card holds only one of these pods, and two of the others beside it.
    cluster.sandbox.wait_for_pods(cluster.add_replica_set("large", 2, pod_spec(mib=8000)))
    cluster.fill_nodes(4, mib=3000)
    cluster.limit_evictions(0)
    cluster.plane.request("DELETE", f"{REPLICA_SETS}/large")
    cluster.sandbox.wait_for_pods(4)
    assert sorted(Counter(nodes_of_pods(cluster)).values()) == [2, 2]
    cluster.plane.stop("autoscaler")
    cluster.allow_evictions()
    cluster.limit_evictions(1)

    with recording(cluster.sandbox, NODE_CLAIMS) as history:
        # The second eviction has to wait until the first pod's replacement has been scheduled.
        with stopped_scheduler(cluster):
            cluster.start_springtide(DRAINS, executable=previous)
            eventually(history.evictions, bool)

            cluster.plane.stop("autoscaler")
            assert len(history.evictions()) == 1
        cluster.start_springtide(DRAINS)

        eventually(cluster.requests, lambda names: len(names) == 1, timeout_s=WAIT_S)
        cluster.sandbox.wait_for_pods(4)

    assert nodes_of_pods(cluster) == 4 * list(cluster.gpu_nodes())
    assert (len(history.evictions()), new_claims(history)) == (2, {})


def run_half_empty_nodes(cluster):
    # A card holds only one of these pods, and one of the others beside it.
    cluster.sandbox.wait_for_pods(cluster.add_replica_set("large", 2, pod_spec(mib=8000)))
    cluster.fill_nodes(2)
    cluster.plane.request("DELETE", f"{REPLICA_SETS}/large")
    cluster.sandbox.wait_for_pods(2)
    assert len(set(nodes_of_pods(cluster))) == 2


def test_half_empty_nodes_are_drained_only_after_a_budget_of_zero_is_raised(cluster):
    set_disruption(cluster, "0")
    cluster.start_springtide(DRAINS)
    run_half_empty_nodes(cluster)

    with recording(cluster.sandbox, NODE_CLAIMS) as history:
        assert_nothing_moves(cluster, history)
        assert f"stays: {ZERO_BUDGET}" in status(cluster)

        set_disruption(cluster, "1")

        eventually(cluster.requests, lambda names: len(names) == 1, timeout_s=WAIT_S)
        cluster.sandbox.wait_for_pods(2)

    assert nodes_of_pods(cluster) == 2 * list(cluster.gpu_nodes())
    assert (len(history.evictions()), new_claims(history)) == (1, {})


def test_a_drifted_node_is_replaced_only_after_a_budget_of_zero_is_raised(cluster):
    set_disruption(cluster, "0")
    cluster.start_springtide(DRAINS)
    (node,) = run_full_nodes(cluster, 1)

    with recording(cluster.sandbox, NODE_CLAIMS) as history:
        drift(cluster)

        assert_drift_is_reported(cluster, node, ZERO_BUDGET)
        assert_nothing_moves(cluster, history)

        set_disruption(cluster, "1")

        assert_is_replaced(cluster, history, {node})
    assert "Drifted node" not in status(cluster)


def block_for(cluster, seconds):
    """Schedule a daily budget of 0 that began an hour ago, and return the minute at which it ends."""
    end_s = math.ceil((MachineWallClock().unix_s() + seconds) / 60) * 60
    start = time.gmtime(end_s - 3600)
    hours = {"nodes": "0", "schedule": f"{start.tm_min} {start.tm_hour} * * *", "duration": "1h"}
    disruption = {"budgets": [{"nodes": "100%"}, hours]}
    merge(cluster.plane, f"{POOLS}/t4", {"spec": {"disruption": disruption}})
    return end_s


def assert_nothing_moves_until(history, end_s):
    consistently(
        lambda: (
            history.evictions(),
            new_claims(history),
            history.first_s(api.NODES, is_disrupted),
        ),
        lambda found: not any(found),
        for_s=end_s - MachineWallClock().unix_s() - 2,
    )


def test_a_half_empty_node_stays_within_a_budgets_hours_and_goes_after_them(cluster):
    block_for(cluster, 1800)
    cluster.start_springtide(DRAINS)
    run_half_empty_nodes(cluster)

    with recording(cluster.sandbox, NODE_CLAIMS) as history:
        end_s = block_for(cluster, HOLD_S)
        message = f"stays: {ZERO_BUDGET} (t4, until {format_timestamp(end_s)})"
        eventually(lambda: status(cluster), lambda text: message in text)
        assert_nothing_moves_until(history, end_s)

        eventually(cluster.requests, lambda names: len(names) == 1, timeout_s=WAIT_S)
        cluster.sandbox.wait_for_pods(2)

    assert (len(history.evictions()), new_claims(history)) == (1, {})


def test_a_drifted_node_stays_within_a_budgets_hours_and_goes_after_them(cluster):
    cluster.start_springtide(DRAINS)
    (node,) = run_full_nodes(cluster, 1)

    with recording(cluster.sandbox, NODE_CLAIMS) as history:
        end_s = block_for(cluster, HOLD_S)
        drift(cluster)

        cause = f"{ZERO_BUDGET} (t4, until {format_timestamp(end_s)})"
        assert_drift_is_reported(cluster, node, cause)
        assert_nothing_moves_until(history, end_s)

        assert_is_replaced(cluster, history, {node})


@contextmanager
def without_stock(cluster, pool):
    """Keep the pool's new machines from joining, so that its NodeClaims wait."""
    path, name = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolic", "sold-out"
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["nodes"]}  # fmt: skip
    check = f"object.metadata.?labels[?'{NODE_POOL}'].orValue('') != '{pool}'"
    policy = {"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": check}]}
    binding = {"policyName": name, "validationActions": ["Deny"]}
    cluster.plane.create(f"{path}ies", {"metadata": {"name": name}, "spec": policy})
    cluster.plane.create(f"{path}ybindings", {"metadata": {"name": name}, "spec": binding})
    try:
        consistently(cluster.gpu_nodes, bool, for_s=SETTLE_S)  # The API server loads it.
        yield
    finally:
        cluster.plane.request("DELETE", f"{path}ybindings/{name}")
        cluster.plane.request("DELETE", f"{path}ies/{name}")


def test_a_pool_without_stock_delays_no_drain_of_another_pool(cluster, report):
    set_disruption(cluster, "0")
    cluster.start_springtide(DRAINS)
    run_half_empty_nodes(cluster)
    add_pool(cluster, "scarce", "g4dn.2xlarge")
    pod = pod_spec(mib=15000) | {"nodeSelector": {NODE_POOL: "scarce"}}
    cluster.sandbox.wait_for_pods(cluster.add_replica_set("scarce", 1, pod))
    before = set(cluster.gpu_nodes())

    with without_stock(cluster, "scarce"), recording(cluster.sandbox, NODE_CLAIMS) as history:
        drift(cluster, "scarce")
        eventually(lambda: new_claims(history), bool)
        start_s = time.monotonic()
        set_disruption(cluster, "1")

        eventually(history.evictions, bool)
        report(f"first eviction after {time.monotonic() - start_s:.0f} s")
        eventually(cluster.gpu_nodes, lambda nodes: len(nodes) == 2, timeout_s=WAIT_S)

        assert set(cluster.gpu_nodes()) < before
        assert cluster.node_labels(NODE_POOL) == ["scarce", "t4"]
        assert len(history.evictions()) == 1


@WITH_AND_WITHOUT_DRAINS
def test_a_pool_without_hami_gets_no_mark_and_karpenter_replaces_its_drifted_node(cluster, flags):
    add_pool(cluster, "plain", "g5.xlarge", WITHOUT_HAMI)
    cluster.start_springtide(*flags)
    hami_nodes = run_full_nodes(cluster, 1)
    whole = a_pod("", limits=({"nvidia.com/gpu": "1"},), nodeSelector=WITHOUT_HAMI)["spec"]

    with recording(cluster.sandbox, NODE_CLAIMS) as history:
        cluster.sandbox.wait_for_pods(cluster.add_replica_set("whole", 1, whole))
        consistently(cluster.protected_nodes, lambda names: names == hami_nodes, for_s=SETTLE_S)
        (old,), (old_claim,) = cluster.bought, new_claims(history)

        drift(cluster, "plain")

        eventually(cluster.requests, lambda names: old_claim not in names, timeout_s=WAIT_S)
        cluster.sandbox.wait_for_pods(3)
        consistently(cluster.protected_nodes, lambda names: names == hami_nodes, for_s=SETTLE_S)

    assert [node for _, node in history.evictions().values()] == [old]
    assert len(new_claims(history)) == 2
    for change in (*history.changes(api.NODES), *history.changes(NODE_CLAIMS)):
        if change.labels.get(NODE_POOL) == "plain":
            keys = [*change.labels, *change.annotations, *change.taints]
            assert [key for key in keys if "springtide" in key or key == DO_NOT_DISRUPT] == []


@WITH_AND_WITHOUT_DRAINS
def test_a_terminating_node_gets_one_successor_before_its_pods_are_evicted(cluster, flags, report):
    cluster.start_springtide(*flags)
    old = run_full_nodes(cluster, 1)
    cluster.limit_evictions(0)

    with recording(cluster.sandbox, NODE_CLAIMS) as history:
        cluster.plane.request("DELETE", CLAIMS)

        eventually(lambda: new_cards_s(history, old), bool)
        # The successor is empty, and its NodePool removes empty nodes at once.
        consistently(
            lambda: (history.evictions(), set(history.first_s(api.NODES, is_disrupted))),
            lambda found: found == ({}, old),
            for_s=HOLD_S,
        )
        cluster.allow_evictions()

        assert_is_replaced(cluster, history, old)

    report(describe(history, old))
    assert [OWNED_LABEL in item["metadata"]["labels"] for item in claims(cluster).values()] == [
        True
    ]


def test_a_drifted_node_stays_and_is_reported_without_drains(cluster):
    cluster.start_springtide()
    (node,) = run_full_nodes(cluster, 1)

    with recording(cluster.sandbox, NODE_CLAIMS) as history:
        drift(cluster)

        cause = "Springtide protects it, and replaces it only with --scale-down-in-companion-mode"
        assert_drift_is_reported(cluster, node, cause)
        assert_nothing_moves(cluster, history)

    assert_karpenter_is_blocked(cluster, node, DO_NOT_DISRUPT)


def test_karpenter_alone_replaces_neither_a_drifted_nor_a_terminating_node(cluster):
    cluster.start_springtide()
    (node,) = run_full_nodes(cluster, 1)
    cluster.remove_springtide()

    with recording(cluster.sandbox, NODE_CLAIMS) as history:
        drift(cluster)

        eventually(lambda: history.first_s(NODE_CLAIMS, is_drifted), bool)
        assert_nothing_moves(cluster, history)
        assert_karpenter_is_blocked(cluster, node, "nvidia.com/gpumem")

        cluster.limit_evictions(0)
        cluster.plane.request("DELETE", CLAIMS)

        eventually(lambda: history.first_s(api.NODES, is_disrupted), lambda names: node in names)
        consistently(lambda: new_claims(history), lambda names: not names, for_s=HOLD_S)
