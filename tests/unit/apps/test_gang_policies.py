"""`plan`, `why`, `headroom` and the autoscaler apply gang policies."""

import json

import pytest

from springtide.apps.headroom.query_selection import HeadroomRequest
from springtide.apps.headroom.run import run as run_headroom
from springtide.apps.plan.run import PlanRequest
from springtide.apps.plan.run import run as run_plan
from springtide.apps.why.request import WhyRequest
from springtide.apps.why.run import run as run_why
from springtide.state.informers import watched_resources
from springtide.wire.documents import decode
from springtide.wire.k8s.api_resources import MINDCLUSTER_SELECTORS
from springtide.wire.source import InputSource
from tests.support.fakes.clock import FirstRng, FixedClock
from tests.support.harness.gang_cluster import GangCluster, config_map
from tests.support.harness.gang_commands import autoscaler_loop

CONSTRAINT = "needs 8 nodes in one super pod; the best has 6 (super pod 0)"


def reports(cluster, *, max_size=20, labels=None):
    group = {"name": "npu", "nodeSelector": {"matchLabels": {"pool": "npu"}}, "maxSize": max_size}
    if labels:
        group["template"] = {"labels": labels}
    cluster.others["groups"] = {
        "apiVersion": "springtide.io/v1alpha1",
        "kind": "NodeGroups",
        "groups": [group],
    }
    for node in cluster.nodes.values():
        node["metadata"]["labels"]["pool"] = "npu"
    decoded, clock = decode([InputSource("dump", cluster.dump().encode())]), FixedClock()
    return (
        run_plan(decoded, PlanRequest(), clock=clock, rng=FirstRng()),
        run_why(decoded, WhyRequest(), clock=clock),
        run_headroom(decoded, HeadroomRequest(), clock=clock),
    )


def super_pod_job(size, block, **group):
    """Return a job on super pods of 6 and 4 nodes."""
    cluster = GangCluster()
    for index in range(10):
        cluster.add_node(f"n{index}", super_pod=index // 6)
    annotations = {"huawei.com/schedule_policy": "chip2-node8-sp", "sp-block": str(8 * block)}
    cluster.add_job("j", size, annotations=annotations, **group)
    return cluster


def broken_rings():
    """Return an intact node and one with three healthy chips in each ring."""
    cluster = GangCluster("a", "b")
    cluster.set_health("b", unhealthy=[0, 4])
    return cluster


def test_all_commands_name_the_unmet_constraint():
    plan, why, headroom = reports(super_pod_job(8, 8))

    assert (plan.is_satisfied, plan.fitting, plan.groups[0].size_after) == (False, (), 10)
    assert CONSTRAINT in plan.gangs[0].why
    assert "The super pod of a new node of npu is unknown" in plan.gangs[0].why
    assert not why.fits
    assert CONSTRAINT in why.pods[0].answer
    assert headroom.gangs[0].constraint == CONSTRAINT


def test_blocks_that_fit_stay_within_super_pods():
    plan, why, headroom = reports(super_pod_job(8, 4))

    in_first = [placement.node < "n6" for placement in plan.fitting]
    assert {tuple(in_first[:4]), tuple(in_first[4:])} == {(True,) * 4, (False,) * 4}
    assert (plan.is_satisfied, why.fits, headroom.gangs[0].short_by) == (True, True, 0)


def test_the_surplus_blocks_of_an_elastic_job_are_reported():
    plan, _, _ = reports(super_pod_job(10, 5, minMember=5))

    assert plan.gangs[0].is_met
    assert (len(plan.fitting), len(plan.stuck[0].pods)) == (5, 5)


@pytest.mark.exhaustive
@pytest.mark.parametrize(("max_size", "nodes"), [(9, ["a", "a"]), (2, [])])
def test_a_gang_gets_a_new_node_instead_of_broken_rings(max_size, nodes):
    cluster = broken_rings()
    cluster.add_job("j", 3, chips=4)

    plan, why, headroom = reports(cluster, max_size=max_size)

    assert [placement.node for placement in plan.fitting] == nodes
    assert (plan.is_satisfied, plan.groups[0].size_after) == (bool(nodes), 2 + bool(nodes))
    assert len(plan.gangs[0].pods) == 3
    assert (why.pods[0].gang.running, why.pods[0].gang.short_by) == (2, 1)
    assert headroom.asks[0].more == 2


@pytest.mark.parametrize(
    ("chips", "text"), [(4, "no ring or card has 4"), (3, "allows 1, 2, 4, 8")]
)
def test_a_pod_without_a_gang_is_checked_too(chips, text):
    cluster = broken_rings()
    del cluster.nodes["a"]
    cluster.add_pod("p", chips)

    plan, why, _ = reports(cluster, max_size=1)

    assert text in plan.stuck[0].message
    assert text in why.pods[0].answer


def test_without_mindcluster_npus_are_only_counted():
    cluster = GangCluster("a")
    cluster.others.clear()
    cluster.add_pod("p", 3)

    assert reports(cluster)[0].is_satisfied


def test_a_policy_that_cannot_be_applied_is_reported():
    cluster = super_pod_job(8, 8)
    cluster.groups.clear()

    for report in reports(cluster):
        assert any(
            "topology of default/j is not evaluated" in problem.message
            for problem in report.problems
        )


@pytest.mark.parametrize("has_reports", [True, False])
def test_unreadable_mindcluster_minimum_places_nothing(has_reports):
    cluster = GangCluster("a")
    if not has_reports:
        cluster.others.clear()
    cluster.add_job("j", annotations={"huawei.com/schedule_minAvailable": "two"})

    plan, why, _ = reports(cluster)

    assert (plan.is_satisfied, plan.fitting, plan.groups[0].size_after) == (False, (), 1)
    assert not why.fits
    assert "schedule_minAvailable" in why.pods[0].answer


def autoscaler_increases(cluster, *, starting=()):
    """Return the nodes that one loop requests, and its events. `reports` has added the group."""
    result = autoscaler_loop(cluster, starting=starting)
    return sum(item.count for item in result.increases), [text for _, text in result.unhelped]


def test_autoscaler_buys_the_node_that_plan_predicts_for_broken_rings():
    cluster = broken_rings()
    cluster.add_job("j", 3, chips=4)

    plan, _, _ = reports(cluster)

    assert plan.groups[0].size_after == 3
    assert autoscaler_increases(cluster) == (1, [])


@pytest.mark.exhaustive
@pytest.mark.parametrize("starting", [(), ("c",)])
def test_autoscaler_buys_no_second_node_for_a_policy_gang(starting):
    cluster = broken_rings()
    cluster.add_node("c")
    cluster.add_job("j", 3, chips=4)
    reports(cluster)

    assert autoscaler_increases(cluster, starting=starting) == (0, [])


@pytest.mark.exhaustive
def test_autoscaler_buys_nothing_for_a_super_pod_job_as_plan_predicts():
    cluster = super_pod_job(12, 12)

    plan, _, _ = reports(cluster)
    count, (event,) = autoscaler_increases(cluster)

    assert (plan.groups[0].size_after, count) == (10, 0)
    assert "needs 12 nodes in one super pod" in event


def test_autoscaler_waits_for_the_report_of_a_new_node():
    cluster = GangCluster("a", "b")
    del cluster.others["mindx-dl-deviceinfo-b"]
    cluster.add_job("j", 2)
    reports(cluster)

    assert autoscaler_increases(cluster)[0] == 0


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("annotations", "count"),
    [
        ({"springtide.io/gang": "g", "springtide.io/gang-min-size": "2"}, 1),
        ({"springtide.io/gang": "g", "springtide.io/gang-min-size": "two"}, 0),
        ({"scheduling.k8s.io/group-name": "missing"}, 0),
    ],
)
def test_autoscaler_buys_nodes_only_for_a_known_minimum(annotations, count):
    cluster = GangCluster("a")
    for name in "pq":
        cluster.add_pod(name, annotations=annotations)
    reports(cluster)

    assert autoscaler_increases(cluster)[0] == count


def test_autoscaler_watches_the_objects_that_policies_read():
    resources = watched_resources()

    assert {"PodGroup", "Queue", "PriorityClass"} <= {resource.kind for resource in resources}
    assert set(MINDCLUSTER_SELECTORS) <= {resource.selector for resource in resources}


SUPER_POD = "huawei.com/topotree.superpodid"


def one_super_pod(size, block):
    """Return a job on four nodes that are labelled with their super pod."""
    cluster = GangCluster()
    for index in range(4):
        cluster.add_node(f"n{index}", super_pod=7, labels={SUPER_POD: "7"})
    annotations = {"huawei.com/schedule_policy": "chip2-node8-sp", "sp-block": str(8 * block)}
    cluster.add_job("j", size, annotations=annotations)
    return cluster


@pytest.mark.exhaustive
@pytest.mark.parametrize(("labels", "added"), [({SUPER_POD: "7"}, 2), (None, 0)])
def test_new_nodes_complete_a_super_pod_only_if_the_group_defines_it(labels, added):
    cluster = one_super_pod(6, 6)

    plan, _, _ = reports(cluster, labels=labels)

    assert (plan.is_satisfied, plan.groups[0].size_after) == (bool(added), 4 + added)
    assert autoscaler_increases(cluster)[0] == added
    if added:
        assert [(d.level, d.name) for d in plan.gangs[0].domains] == [("super pod", "7")]


def test_a_node_with_a_broken_chip_is_replaced_in_its_super_pod():
    cluster = one_super_pod(4, 4)
    cluster.set_health("n3", unhealthy=[0])

    plan, _, _ = reports(cluster, labels={SUPER_POD: "7"})

    assert plan.groups[0].size_after == 5
    assert {placement.node for placement in plan.fitting} == {"n0", "n1", "n2"}


def test_a_super_pod_label_that_reports_contradict_buys_nothing():
    cluster = one_super_pod(6, 6)
    cluster.add_node("n4", super_pod=8, labels={SUPER_POD: "7"})

    assert reports(cluster, labels={SUPER_POD: "7"})[0].groups[0].size_after == 5


def test_autoscaler_waits_for_the_report_of_a_new_super_pod_node():
    cluster = one_super_pod(5, 5)
    cluster.add_node("n4", labels={SUPER_POD: "7"})
    del cluster.others["mindx-dl-deviceinfo-n4"]

    plan, _, _ = reports(cluster, labels={SUPER_POD: "7"})

    assert "n4" not in {placement.node for placement in plan.fitting}
    assert autoscaler_increases(cluster)[0] == 0


@pytest.mark.exhaustive
@pytest.mark.parametrize(("labels", "added"), [({"rack": "a"}, 1), (None, 0)])
def test_new_nodes_complete_a_multilevel_block_only_if_the_group_defines_it(labels, added):
    cluster = GangCluster()
    for index in range(3):
        cluster.add_node(f"n{index}", labels={"rack": "a"})
    levels = json.dumps({"default": {"level1": {"label": "rack"}}})
    arguments = {"name": "init-params", "arguments": {"resource-level-config": levels}}
    data = {"volcano-scheduler.conf": json.dumps({"configurations": [arguments]})}
    cluster.others["conf"] = config_map("volcano-system", "volcano-scheduler-configmap", data)
    policy = {"huawei.com/schedule_policy": "multilevel", "huawei.com/affinity-config": "level1=2"}
    cluster.add_job("j", 4, annotations=policy)

    plan, _, _ = reports(cluster, labels=labels)

    assert (plan.is_satisfied, plan.groups[0].size_after) == (bool(added), 3 + added)
    assert added or "of a new node of npu is unknown" in plan.gangs[0].why
