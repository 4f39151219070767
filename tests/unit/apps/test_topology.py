"""`plan`, `why`, the autoscaler and `gang plan` keep a gang in one domain, whichever API asks for it."""

import json
import re

import pytest

from springtide.apps.groups import resolve_groups
from springtide.apps.plan.run import PlanRequest
from springtide.apps.plan.run import run as run_plan
from springtide.cli.main import run
from springtide.engine.scaledown.drainability import check_drain
from springtide.engine.scaledown.inputs import ScaleDownOptions
from springtide.engine.scaledown.results import BlockingReason
from tests.support.fakes.clock import FirstRng, FixedClock
from tests.support.harness.gang_commands import autoscaler_loop, read, reports
from tests.support.harness.racks import GPU, KUEUE, RACK, Racks, child, group, member

HOST, ZONE = "kubernetes.io/hostname", "topology.kubernetes.io/zone"
each_api = pytest.mark.parametrize(
    "add_job", [Racks.add_kubernetes_job, Racks.add_volcano_job, Racks.add_annotated_job]
)


def added(plan):
    return {
        g.name: g.size_after - g.size_before for g in plan.groups if g.size_after > g.size_before
    }


def bought(simulation):
    return {increase.group: increase.count for increase in simulation.increases}


def racks_of(plan):
    return "".join(item.node[0] for item in sorted(plan.fitting, key=lambda item: item.pod))


def gang_racks(report):
    return "".join(rank.node[0] for job in report.jobs for rank in job.ranks)


def blocking(report):
    return " ".join(problem.message for problem in report.problems if problem.is_blocking)


@pytest.mark.exhaustive
@each_api
def test_a_gang_takes_the_smallest_rack_that_holds_it(add_job):
    cluster = Racks(a=2, b=4, c=3)
    add_job(cluster, "j", 3)

    plan, gang, why = reports(cluster)

    assert (plan.is_satisfied, gang.fits, why.fits) == (True, True, True)
    assert racks_of(plan) == gang_racks(gang) == "ccc"
    assert [(d.name, d.pods, d.node_labels) for d in plan.gangs[0].domains] == [
        ("c", 3, {RACK: "c"})
    ]
    assert why.pods[0].gang.domains == plan.gangs[0].domains


@each_api
def test_a_gang_that_fits_no_rack_is_told_the_best_one(add_job):
    cluster = Racks(a=1, b=2, c=1)
    add_job(cluster, "j", 3)

    plan, gang, why = reports(cluster)

    assert (plan.is_satisfied, gang.fits, why.fits) == (False, False, False)
    assert (plan.fitting, plan.gangs[0].short_by, blocking(plan)) == ((), 1, "")
    for text in (plan.gangs[0].why, why.pods[0].answer):
        assert "the best, b, has room for 2, which is 1 short" in text
    assert gang.jobs[0].message.endswith(" b)")


@pytest.mark.exhaustive
@each_api
def test_new_nodes_complete_the_rack_that_lacks_the_fewest(add_job):
    cluster = Racks(a=1, b=3, c=2)
    cluster.add_groups(group("a"), group("b", max_size=3), group("c"))
    add_job(cluster, "j", 4)

    plan, _, _ = reports(cluster)

    assert (plan.is_satisfied, added(plan), racks_of(plan)) == (True, {"c": 2}, "cc")
    assert plan.gangs[0].domains[0].name == "c"
    assert bought(autoscaler_loop(cluster)) == {"c": 2}
    assert bought(autoscaler_loop(cluster, upcoming={"c": 2})) == {}


@pytest.mark.exhaustive
@each_api
def test_a_rack_copied_from_a_sample_node_buys_nothing(add_job):
    cluster = Racks(a=2)
    cluster.add_groups(group("a", is_fixed=False))
    add_job(cluster, "j", 3)

    plan, _, _ = reports(cluster)
    simulation = autoscaler_loop(cluster)

    assert (plan.is_satisfied, added(plan), bought(simulation)) == (False, {}, {})
    for text in (plan.gangs[0].why, simulation.unhelped[0][1]):
        assert "of a new node of a is unknown" in text


def test_nodes_that_other_pods_get_are_in_no_known_rack():
    cluster = Racks(a=2)
    cluster.add_groups(group("a", is_fixed=False))
    for name in cluster.nodes:
        cluster.add_pod(f"busy-{name}", 4, spec={"nodeName": name})
    cluster.add_pod("urgent", 5, spec={"priority": 9})
    cluster.add_kubernetes_job("j", 3, chips=3)

    plan, _, _ = reports(cluster)

    assert (added(plan), plan.gangs[0].is_met) == ({"a": 1}, False)


def test_a_defined_rack_that_the_groups_nodes_contradict_is_unknown():
    cluster = Racks(a=3)
    cluster.nodes["a2"]["metadata"]["labels"][RACK] = "elsewhere"
    cluster.add_groups(group("a"))
    cluster.add_kubernetes_job("j", 3)

    assert bought(autoscaler_loop(cluster)) == {}


@pytest.mark.exhaustive
@pytest.mark.parametrize(("zones", "expected"), [("xx", {"a": 1}), ("xy", {})])
def test_the_zone_of_a_new_node_is_known_unless_its_group_spans_zones(zones, expected):
    cluster = Racks(a=2)
    for node, zone in zip(cluster.nodes.values(), zones, strict=True):
        node["metadata"]["labels"][ZONE] = zone
    cluster.add_groups(group("a", is_fixed=False))
    cluster.add_kubernetes_job("j", 3, key=ZONE)

    assert added(reports(cluster)[0]) == expected


def test_a_label_of_a_discovered_pools_definition_is_known():
    cluster = Racks(a=2)
    for node in cluster.nodes.values():
        node["metadata"]["labels"]["karpenter.sh/nodepool"] = "gpu"
    cluster.others["pool"] = {
        "apiVersion": "karpenter.sh/v1",
        "kind": "NodePool",
        "metadata": {"name": "gpu"},
        "spec": {"template": {"metadata": {"labels": {RACK: "a"}}, "spec": {}}},
    }
    cluster.add_kubernetes_job("j", 3)

    decoded = resolve_groups(read(cluster))
    plan = run_plan(decoded, PlanRequest(), clock=FixedClock(), rng=FirstRng())

    assert sum(added(plan).values()) == 1


def test_a_gang_that_fits_one_new_node_needs_no_known_rack():
    cluster = Racks(a=1)
    cluster.add_groups(group("a", is_fixed=False))
    cluster.add_pod("busy", 6, spec={"nodeName": "a0"})
    cluster.add_kubernetes_job("j", 2, chips=4)

    plan, _, _ = reports(cluster)

    assert (added(plan), plan.gangs[0].domains[0].node_labels) == ({"a": 1}, {})


def test_the_autoscaler_stays_with_the_rack_whose_nodes_are_on_their_way():
    cluster = Racks(a=2, b=1)
    cluster.add_groups(group("a"), group("b"))
    cluster.add_kubernetes_job("j", 3)

    assert bought(autoscaler_loop(cluster, upcoming={"b": 2})) == {}


@pytest.mark.exhaustive
def test_cost_optimization_keeps_a_gang_in_its_rack():
    cluster = Racks(a=2, b=1)
    cluster.add_groups(group("a", price=9), group("b", is_fixed=False, price=1))
    cluster.add_kubernetes_job("j", 3)

    plan = run_plan(read(cluster), PlanRequest(optimize_s=5), clock=FixedClock(), rng=FirstRng())

    assert (plan.is_satisfied, added(plan)) == (True, {"a": 1})


@each_api
def test_running_pods_fix_the_rack(add_job):
    cluster = Racks(a=2, b=4)
    add_job(cluster, "j", 3)
    cluster.bind("j-0", "a0")

    plan, gang, why = reports(cluster)

    assert (plan.is_satisfied, gang.fits, why.fits) == (False, False, False)
    assert "its own, a, has room for 2" in plan.gangs[0].why


@each_api
def test_running_pods_in_two_racks_are_an_obstacle(add_job):
    cluster = Racks(a=3, b=3)
    cluster.add_groups(group("a"), group("b"))
    add_job(cluster, "j", 3)
    cluster.bind("j-0", "a0")
    cluster.bind("j-1", "b0")

    plan, gang, _ = reports(cluster)

    assert (plan.is_satisfied, gang.fits, added(plan)) == (False, False, {})
    assert "running pods are not in one" in plan.gangs[0].why


@pytest.mark.exhaustive
@each_api
def test_surplus_pods_do_not_leave_the_rack(add_job):
    cluster = Racks(a=2, b=3)
    cluster.add_groups(group("a"))
    add_job(cluster, "j", 5, minimum=2)

    plan, gang, why = reports(cluster)

    assert (racks_of(plan), gang_racks(gang), added(plan)) == ("bbb", "bbb", {})
    assert (plan.gangs[0].running, len(plan.stuck[0].pods)) == (3, 2)
    assert sum(len(entry.pods) for entry in why.pods if entry.fits) == 3


def test_surplus_pods_get_new_nodes_in_the_rack_of_the_running_ones():
    cluster = Racks(a=1, b=3)
    cluster.add_groups(group("a"), group("b"))
    cluster.add_kubernetes_job("j", 3, minimum=0)
    cluster.bind("j-0", "a0")

    plan, _, _ = reports(cluster)

    assert (plan.is_satisfied, added(plan), plan.fitting) == (True, {"a": 2}, ())


def test_gangs_that_compete_get_different_racks_or_none():
    cluster = Racks(a=3, b=3)
    for name in "pqr":
        cluster.add_kubernetes_job(name, 2)

    plan, gang, _ = reports(cluster)

    assert racks_of(plan) == gang_racks(gang) == "aabb"


@pytest.mark.exhaustive
def test_a_launcher_without_gpus_shares_the_rack():
    cluster = Racks(a=1, b=2)
    cluster.add_kubernetes_job("j", 3, chips=[0, 8, 8])

    plan, gang, _ = reports(cluster)

    assert (plan.is_satisfied, racks_of(plan), gang_racks(gang)) == (True, "bbb", "bbb")


def test_unequal_pods_that_may_start_in_a_smaller_rack_are_incomplete():
    cluster = Racks(a=1, b=2)
    cluster.add_kubernetes_job("j", 3, chips=[0, 8, 8], minimum=1)

    plan, _, _ = reports(cluster)

    assert "has room for only 2 of its unequal pods" in blocking(plan)


def test_a_packing_that_kube_scheduler_may_miss_is_incomplete():
    cluster = Racks(a=2)
    cluster.add_kubernetes_job("j", 3, chips=[4, 4, 8])

    plan, _, why = reports(cluster)

    assert "depends on their order" in blocking(plan)
    assert "depends on their order" in blocking(why)


@pytest.mark.parametrize(
    ("sizes", "expected"), [({"a": 3, "b": 1, "c": 2}, "ccaa"), ({"a": 3, "b": 1, "c": 1}, "")]
)
def test_each_slice_lies_in_one_rack(sizes, expected):
    cluster = Racks(**sizes)
    cluster.add_annotated_job("j", 4, slice_required_topology=RACK, slice_size=2)

    plan, gang, _ = reports(cluster)

    assert racks_of(plan) == gang_racks(gang) == expected
    assert expected or "needs 2 pods in one example.com/rack domain" in plan.gangs[0].why


@pytest.mark.exhaustive
def test_slices_of_one_node_each_get_new_nodes_in_a_defined_rack():
    cluster = Racks(a=1)
    cluster.add_groups(group("a"))
    layers = json.dumps([{"topology": RACK, "size": 6}, {"topology": HOST, "size": 2}])
    cluster.add_annotated_job("j", 6, chips=3, slice_required_topology_constraints=layers)

    plan, _, _ = reports(cluster)

    assert (plan.is_satisfied, added(plan)) == (True, {"a": 2})


@pytest.mark.sampled
@pytest.mark.parametrize(
    "annotations",
    [
        {"slice_required_topology": RACK},
        {"slice_required_topology": RACK, "slice_size": "two"},
        {"slice_required_topology_constraints": "[{"},
        {"required_topology": ""},
    ],
)
def test_a_malformed_request_is_reported_and_buys_nothing(annotations):
    cluster = Racks(a=1)
    cluster.add_groups(group("a"))
    cluster.add_annotated_job("j", 2, **annotations)

    plan, gang, _ = reports(cluster)

    assert (added(plan), gang.fits) == ({}, False)
    assert f"{KUEUE}/podset-" in blocking(plan)


def volcano_job(replicas, *, partition=None, **spec):
    container = {"name": "main", "resources": {"limits": {GPU: 8}}}
    task = {"name": "w", "replicas": replicas, "template": {"spec": {"containers": [container]}}}
    return {
        "apiVersion": "batch.volcano.sh/v1alpha1",
        "kind": "Job",
        "metadata": {"name": "j"},
        "spec": {"tasks": [task | ({"partitionPolicy": partition} if partition else {})], **spec},
    }


def two_tiers(**sizes):
    cluster = Racks(**sizes)
    cluster.add_rack_hyper_nodes()
    cluster.add_hyper_node("ab", child("a"), child("b"), tier=2, tierName="spine")
    cluster.add_hyper_node("cd", child("c"), child("d"), tier=2, tierName="spine")
    cluster.add_queue("default")
    return cluster


@pytest.mark.parametrize(
    ("network", "fits"),
    [
        ({"highestTierAllowed": 1}, False),
        ({"highestTierAllowed": 2}, False),
        ({"highestTierName": "spine"}, False),
        ({"highestTierAllowed": 3}, True),
        ({"mode": "hard"}, True),
        ({"mode": "soft", "highestTierAllowed": 1}, True),
    ],
)
def test_only_a_hard_tier_up_to_the_highest_one_confines_a_job(network, fits):
    plan, _, _ = reports(two_tiers(a=1, b=1, c=1, d=1), volcano_job(3, networkTopology=network))

    assert (plan.gangs[0].is_met, blocking(plan)) == (fits, "")


def test_partitions_lie_in_racks_under_one_spine():
    partition = {"partitionSize": 2, "networkTopology": {"highestTierAllowed": 1}}
    job = volcano_job(4, partition=partition, networkTopology={"highestTierName": "spine"})

    plan, gang, _ = reports(two_tiers(a=3, b=1, c=2, d=2), job)

    assert racks_of(plan) == gang_racks(gang) == "ccdd"


@pytest.mark.exhaustive
@pytest.mark.parametrize(("required", "expected"), [(1, "aa"), (2, "")])
def test_a_sub_group_starts_whole_and_min_sub_groups_holds(required, expected):
    cluster = Racks(a=3, b=1)
    cluster.add_rack_hyper_nodes()
    policy = {
        "name": "w",
        "subGroupSize": 2,
        "minSubGroups": required,
        "matchLabelKeys": ["part"],
        "networkTopology": {"highestTierAllowed": 1},
    }
    cluster.add_job("j", 4, minMember=2, subGroupPolicy=[policy])
    for rank in range(4):
        cluster.pods[f"j-{rank}"]["metadata"]["labels"] = {"part": str(rank % 2)}

    plan, gang, _ = reports(cluster)

    assert racks_of(plan) == gang_racks(gang) == expected


def test_hyper_nodes_select_nodes_by_name_and_pattern():
    cluster = Racks(a=2, b=3)
    cluster.add_job("j", 3, networkTopology={"highestTierAllowed": 1})
    by_pattern = member(regexMatch={"pattern": "^b[01]$"})
    cluster.add_hyper_node("mixed", member(exactMatch={"name": "a0"}), by_pattern)

    plan, _, _ = reports(cluster)

    assert {item.node for item in plan.fitting} == {"a0", "b0", "b1"}


def test_patterns_that_are_too_large_together_are_reported_and_select_nothing(monkeypatch):
    monkeypatch.setattr("springtide.wire.go_regexp.MEMORY_BYTES_MAX", 100_000)
    cluster = Racks(a=2, b=2)
    cluster.add_volcano_job("j", 2)
    patterns = [f"^b[01]$|^{index}x{{1000}}$" for index in range(20)]
    cluster.add_hyper_node("large", *(member(regexMatch={"pattern": text}) for text in patterns))

    plan, _, _ = reports(cluster)

    (warning,) = (problem for problem in plan.problems if problem.object == "HyperNode/large")
    assert "20 patterns are too large; select nodes by labels" in warning.message


BROKEN = {
    "pattern": ([member(regexMatch={"pattern": "(?=a)"})], {}, "regexMatch.pattern"),
    "selector": ([member()], {}, "exactly one of"),
    "type": ([member("Rack", exactMatch={"name": "a"})], {}, "use Node or HyperNode"),
    "tier": ([], {"tier": "one"}, "spec.tier"),
    "members": ([], {"members": "all"}, "spec.members"),
}


@pytest.mark.exhaustive
@pytest.mark.parametrize(("members", "spec", "text"), BROKEN.values(), ids=BROKEN)
@pytest.mark.parametrize("size", [2, 3])
def test_a_malformed_hyper_node_matters_only_to_a_job_that_fits_no_other(members, spec, text, size):
    cluster = Racks(a=2, b=2)
    cluster.add_volcano_job("j", size)
    cluster.add_hyper_node("broken", *members, **spec)

    plan, _, _ = reports(cluster)

    (warning,) = (problem for problem in plan.problems if problem.object == "HyperNode/broken")
    assert text in warning.message
    assert plan.is_satisfied == (size == 2)
    assert ("the HyperNode broken is ignored" in blocking(plan)) == (size == 3)


@pytest.mark.parametrize("children", [("y", "x"), ("a", "a")], ids=["cycle", "two parents"])
def test_a_conflict_between_hyper_nodes_stops_only_volcanos_topology_jobs(children):
    cluster = Racks(a=2, b=2)
    cluster.add_rack_hyper_nodes()
    for name, other in zip("xy", children, strict=True):
        cluster.add_hyper_node(name, child(other), tier=2)
    cluster.add_job("free", 2)

    assert reports(cluster)[0].is_satisfied

    cluster.add_volcano_job("j", 2)
    plan, _, _ = reports(cluster)

    assert "Volcano places no job by topology while the HyperNode" in blocking(plan)
    assert [item.pod for item in plan.fitting] == ["default/free-0", "default/free-1"]


@pytest.mark.exhaustive
def test_a_batch_job_states_its_constraint():
    container = {"name": "main", "resources": {"limits": {GPU: 8}}}
    scheduling = {
        "schedulingPolicy": {"gang": {}},
        "schedulingConstraints": {"topology": [{"key": RACK}]},
    }
    spec = {
        "parallelism": 2,
        "scheduling": scheduling,
        "template": {"spec": {"containers": [container]}},
    }
    job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "j"}, "spec": spec}

    plan, _, _ = reports(Racks(a=1, b=2), job)

    assert (plan.is_satisfied, racks_of(plan)) == (True, "bb")


@pytest.mark.exhaustive
@pytest.mark.parametrize("has_launcher", [False, True])
def test_ranks_return_to_their_nodes_although_another_rack_is_tighter(has_launcher):
    cluster = Racks(b=4)

    def submit():
        cluster.add_volcano_job("j", 3)
        if has_launcher:
            cluster.add_pod("j-9", 0, annotations={"scheduling.k8s.io/group-name": "j"})

    submit()
    cluster.add_pod("other", spec={"nodeName": "b0"})
    cluster.cycle()
    cluster.cycle()
    before = cluster.nodes_of("j")[:3]
    del cluster.pods["other"]
    cluster.delete_pods("j")
    for index in range(3):
        cluster.add_node(f"a{index}", labels={RACK: "a"})
    submit()
    cluster.cycle()

    assert cluster.nodes_of("j")[:3] == before == ["b1", "b2", "b3"]


def test_preemption_evicts_only_in_the_rack_that_the_gang_takes():
    cluster = Racks(a=2, b=2, c=1)
    for node in ("a0", "b0", "b1"):
        cluster.add_pod(f"low{node}", spec={"nodeName": node})
    cluster.add_rack_hyper_nodes()
    cluster.add_job("j", 2, spec={"priority": 9}, networkTopology={"highestTierAllowed": 1})

    _, gang, _ = reports(cluster)

    (rack,) = {eviction.node[0] for eviction in gang.evictions}
    assert gang_racks(gang) == 2 * rack


@pytest.mark.exhaustive
@pytest.mark.parametrize("size", [2, 4])
@pytest.mark.parametrize("api", ["kubernetes", "pattern", "slices", "partitions"])
def test_an_anonymous_snapshot_keeps_the_constraint(api, size, tmp_path):
    cluster = Racks(acme=3, other=1)
    if api == "kubernetes":
        cluster.add_kubernetes_job("j", size)
    elif api == "slices":
        layers = json.dumps([{"topology": RACK, "size": 2}])
        cluster.add_annotated_job("j", size, slice_required_topology_constraints=layers)
    elif api == "pattern":
        cluster.add_job("j", size, networkTopology={"highestTierName": "acme"})
        cluster.add_hyper_node("all", member(regexMatch={"pattern": "^acme"}), tierName="acme")
    else:
        cluster.add_rack_hyper_nodes()
        cluster.add_queue("default")
        partition = {"partitionSize": 2, "networkTopology": {"highestTierAllowed": 1}}
        cluster.others["job"] = volcano_job(size, partition=partition)
    original, saved = tmp_path / "input.json", tmp_path / "saved.json"
    original.write_text(cluster.dump())

    assert run(["snapshot", str(original), "--anonymize", "--output-file", str(saved)]) == 0

    # A pseudonym is ten random letters and digits, which may spell the name.
    assert "acme" not in re.sub(r"-[a-z2-7]{10}\b", "", saved.read_text())
    assert run(["gang", "plan", str(saved)]) == (0 if size == 2 else 1)


@pytest.mark.parametrize("api", ["kubernetes", "kueue"])
def test_scale_down_moves_no_pod_that_is_tied_to_a_domain(api):
    cluster = Racks(a=1)
    cluster.add_kubernetes_job("j", 1, minimum=0)
    if api == "kueue":
        del cluster.pods["j-0"]["spec"]["schedulingGroup"]
        cluster.pods["j-0"]["metadata"]["annotations"][f"{KUEUE}/podset-preferred-topology"] = RACK
    cluster.bind("j-0", "a0")
    decoded = read(cluster)

    check = check_drain(decoded.pods, (), decoded.pod_groups, ScaleDownOptions(), 0)

    assert check.blocked.pod_reason is BlockingReason.GANG
