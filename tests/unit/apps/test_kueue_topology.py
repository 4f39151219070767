"""Kueue's topology-aware scheduling: what must fit before admission, and what admission holds."""

import json

import pytest

from springtide.cli.main import run
from tests.support.builders import kueue
from tests.support.harness.gang_commands import autoscaler_loop, reports
from tests.support.harness.racks import KUEUE, RACK, Racks, group

BLOCK, HOST = "example.com/block", "kubernetes.io/hostname"


def with_kueue(*objects, flavors=("gpu",), **sizes):
    cluster = Racks(**sizes)
    for node in cluster.nodes.values():
        node["metadata"]["labels"] |= {BLOCK: "x", "kind": "gpu"}
    levels = [{"nodeLabel": label} for label in (BLOCK, RACK, HOST)]
    cluster.others |= enumerate(
        [
            kueue.kueue_object("Topology", "t", {"levels": levels}),
            *(kueue.flavor(name, nodeLabels={"kind": name}, topologyName="t") for name in flavors),
            *kueue.queue("q", dict.fromkeys(flavors, 800)),
            *objects,
        ]
    )
    return cluster


def job(pods, **annotations):
    annotations = {f"{KUEUE}/podset-{k.replace('_', '-')}": v for k, v in annotations.items()}
    return kueue.job("j", "q", pods, 8, pod={"metadata": {"annotations": annotations}})


def assigned(assignment, pods=2):
    workload = kueue.running("old", "q", "gpu", pods, 8)
    workload["status"]["admission"]["podSetAssignments"][0]["topologyAssignment"] = assignment
    return workload


ROOTS = {"individual": {"prefix": "a", "roots": ["0", "1"]}}
SLICE = {"domainCount": 2, "valuesPerLevel": [ROOTS], "podCounts": {"universal": 1}}
ASSIGNMENTS = {
    "v1beta2": {"levels": [HOST], "slices": [SLICE]},
    "v1beta1": {"levels": [HOST], "domains": [{"values": [f"a{n}"], "count": 1} for n in "01"]},
    "rack": {"levels": [BLOCK, RACK], "domains": [{"values": ["x", "a"], "count": 2}]},
}
each_assignment = pytest.mark.parametrize("assignment", ASSIGNMENTS.values(), ids=ASSIGNMENTS)


def blocking(report):
    return " ".join(problem.message for problem in report.problems if problem.is_blocking)


@pytest.mark.parametrize(
    ("annotations", "fits"),
    [
        ({"required_topology": RACK}, False),
        ({"required_topology": BLOCK}, True),
        ({"preferred_topology": RACK}, True),
        ({}, True),
        ({"slice_required_topology": RACK, "slice_size": "2"}, False),
    ],
)
def test_a_job_fits_only_as_its_request_allows(annotations, fits):
    plan, _, why = reports(with_kueue(job(4, **annotations), a=3, b=1))

    assert (plan.is_satisfied, why.fits, blocking(plan), blocking(why)) == (fits, fits, "", "")
    assert len(plan.fitting) == 4 * fits


def test_racks_of_one_name_in_different_blocks_are_different():
    cluster = with_kueue(job(2, required_topology=RACK), a=2)
    cluster.nodes["a1"]["metadata"]["labels"][BLOCK] = "y"

    assert "has room for 1" in reports(cluster)[0].gangs[0].why


def test_a_node_without_every_level_takes_no_pod():
    cluster = with_kueue(job(2), a=2)
    del cluster.nodes["a1"]["metadata"]["labels"][RACK]

    assert reports(cluster)[0].gangs[0].short_by == 1


@pytest.mark.exhaustive
@pytest.mark.parametrize(("labels", "size"), [({BLOCK: "x", RACK: "a"}, 3), ({RACK: "a"}, 2)])
def test_a_new_node_needs_every_label_down_to_the_level(labels, size):
    cluster = with_kueue(job(3, required_topology=RACK), a=2)
    cluster.add_groups(group("a", template={"labels": labels}))

    plan, _, _ = reports(cluster)

    assert plan.groups[0].size_after == size
    assert size == 2 or plan.gangs[0].domains[0].node_labels == labels


def test_the_request_of_a_workload_without_its_job_applies():
    workload = kueue.workload("j", "q", 3, 8)
    workload["spec"]["podSets"][0]["topologyRequest"] = {"required": RACK}

    plan, _, _ = reports(with_kueue(workload, a=2, b=2))

    assert "the best, x/a, has room for 2" in plan.gangs[0].why


def test_a_group_of_gated_pods_is_planned_as_one_gang():
    cluster = with_kueue(a=1, b=2)
    gates = [{"name": kueue.GATE}, {"name": f"{KUEUE}/topology"}]
    for name in "pq":
        cluster.add_pod(
            name,
            spec={"schedulingGates": gates, "schedulerName": "default-scheduler"},
            namespace="ml",
            labels={f"{KUEUE}/queue-name": "q", f"{KUEUE}/pod-group-name": "g"},
            annotations={f"{KUEUE}/podset-required-topology": RACK, f"{KUEUE}/role-hash": "main"},
        )
    cluster.others["workload"] = kueue.workload("g", "q", 2, 8, kind="Pod")
    cluster.others["workload"]["metadata"]["name"] = "g"
    cluster.others["workload"]["spec"]["podSets"][0]["topologyRequest"] = {"required": RACK}

    plan, _, _ = reports(cluster)

    assert {item.node for item in plan.fitting} == {"b0", "b1"}


def test_a_malformed_request_is_incomplete():
    plan, _, _ = reports(with_kueue(job(2, slice_required_topology=RACK), a=2))

    assert (plan.fitting, "podset-slice-size" in blocking(plan)) == ((), True)


def test_a_job_without_room_in_its_first_flavor_gets_the_next():
    cluster = with_kueue(job(3, required_topology=RACK), flavors=("other", "gpu"), a=3)

    (verdict,) = reports(cluster)[2].jobs

    assert (verdict.verdict, verdict.flavors) == ("StartsNow", ("gpu",))


def test_a_job_for_which_any_of_several_flavors_might_grow_is_incomplete():
    cluster = with_kueue(job(3, required_topology=RACK), flavors=("gpu", "other"), a=2)
    cluster.add_groups(group("a"))

    assert "Kueue may try another flavor" in blocking(reports(cluster)[0])


@each_assignment
def test_an_assignment_holds_its_nodes_before_its_pods_exist(assignment):
    cluster = with_kueue(assigned(assignment), job(2, required_topology=RACK), a=2, b=1)

    plan, _, why = reports(cluster)

    assert (plan.fitting, why.jobs[0].verdict) == ((), "WaitsForNodes")
    assert f"{RACK} domain" in why.jobs[0].answer


@pytest.mark.parametrize("state", ["bound", "gated", "released"])
def test_a_pod_and_its_place_count_once(state):
    cluster = with_kueue(assigned(ASSIGNMENTS["v1beta2"]), job(1), a=2, b=1)
    spec = {
        "bound": {"nodeName": "a0"},
        "gated": {"schedulingGates": [{"name": f"{KUEUE}/topology"}]},
        "released": {"nodeSelector": {HOST: "a0"}},
    }[state]
    annotations = {f"{KUEUE}/workload": "job-old", f"{KUEUE}/podset-required-topology": RACK}
    cluster.add_pod("old-0", spec=spec, namespace="ml", annotations=annotations)

    plan, _, _ = reports(cluster)

    assert (plan.stuck, blocking(plan)) == ((), "")
    assert {item.pod: item.node for item in plan.fitting}["ml/j-0"] == "b0"


@pytest.mark.exhaustive
@each_assignment
def test_scale_down_keeps_assigned_nodes(assignment, tmp_path, capsys):
    cluster = with_kueue(assigned(assignment), a=2, b=1)
    cluster.add_groups(group("a"), group("b"))
    cluster.add_pod("other", 0, spec={"nodeName": "gone"})
    original, saved = tmp_path / "input.json", tmp_path / "saved.json"
    original.write_text(cluster.dump())
    run(["snapshot", str(original), "--anonymize", "--output-file", str(saved)])

    assert set(autoscaler_loop(cluster).unneeded) == {"b0"}
    for path in (original, saved):
        capsys.readouterr()
        run(["consolidate", str(path), "-o", "json"])
        assert len(json.loads(capsys.readouterr().out)["removable"]) == 1


def test_a_malformed_assignment_is_named():
    broken = {"levels": [HOST], "slices": [SLICE | {"domainCount": 10**9}]}

    plan, _, _ = reports(with_kueue(assigned(broken), job(1), a=2))

    assert any(p.is_blocking and p.object == "Workload/ml/job-old" for p in plan.problems)
