"""Gangs that must be evicted whole, and the reports of Jobs that Volcano would split."""

import json
from pathlib import Path

import pytest
import yaml

from springtide.apps.doctor import scheduler_checks
from springtide.apps.gang.plan import plan_gangs
from springtide.cli.main import run
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.k8s.controllers.gangs import decode_workload, stored_gangs
from springtide.wire.k8s.controllers.kind import COMPLETION_INDEX
from springtide.wire.k8s.gang_links import VOLCANO_SIZE_ANNOTATION
from springtide.wire.source import InputSource
from tests.support.harness.gang_cluster import GangCluster

EXAMPLE = Path(__file__).parents[4] / "examples/shared-cluster/training.yaml"
GPU = "nvidia.com/gpu"
TWO = {"gang": {"minCount": 2}}


def read(text):
    return decode([InputSource("cluster.json", text.encode())], with_preferences=True)


def plan(text):
    return plan_gangs(read(text), previous=DecodedInput(), policies=PlacementPolicies())


def native_group(version, mode, policy=TWO):
    cluster = GangCluster(*"abc", resource=GPU)
    cluster.groups["train"] = {
        "apiVersion": f"scheduling.k8s.io/{version}",
        "kind": "PodGroup",
        "metadata": {"name": "train"},
        "spec": {"schedulingPolicy": policy, "disruptionMode": mode},
    }
    for node in "abc":
        spec = {"nodeName": node, "schedulingGroup": {"podGroupName": "train"}}
        cluster.add_pod(f"train-{node}", spec=spec)["status"]["phase"] = "Running"
    cluster.add_replica("chat", 0, spec={"priority": 9})
    return cluster.dump()


@pytest.mark.parametrize(
    ("version", "mode", "evicted"),
    [
        ("v1beta1", None, 1),
        ("v1beta1", {"single": {}}, 1),
        ("v1beta1", {"all": {}}, 3),
        ("v1beta1", {"future": {}}, 3),
        ("v1alpha2", "Pod", 1),
        ("v1alpha2", "PodGroup", 3),
        ("v1alpha2", "Future", 3),
    ],
)
def test_the_disruption_mode_decides_on_surplus_pods_also_in_a_snapshot(
    version, mode, evicted, tmp_path
):
    original, saved = tmp_path / "input.json", tmp_path / "saved.json"
    original.write_text(native_group(version, mode))

    assert run(["snapshot", str(original), "--anonymize", "--output-file", str(saved)]) == 0

    assert len(plan(original.read_text()).evictions) == evicted
    assert len(plan(saved.read_text()).evictions) == evicted


@pytest.mark.parametrize("policy", [{"gang": {"minCount": 1}}, {"basic": {}}])
def test_pods_that_start_one_by_one_can_still_be_disrupted_together(policy):
    assert len(plan(native_group("v1beta1", {"all": {}}, policy)).evictions) == 3


def indexed_job(minimum=1, stated=None, *, group="podgroup-train", chips=8, marks=None, **spec):
    """Return a running Job of three pods behind Volcano, and a replica that needs a node."""
    cluster = GangCluster(*"abc", resource=GPU)
    cluster.add_job(group, 0, minMember=minimum)
    owner = {"kind": "Job", "name": "train", "uid": "train", "controller": True}
    for index, node in enumerate("abc"):
        pod = cluster.add_pod(
            f"train-{index}",
            chips,
            spec={"nodeName": node},
            ownerReferences=[owner],
            labels=marks or {},
            annotations={"scheduling.k8s.io/group-name": group, COMPLETION_INDEX: str(index)},
        )
        pod["status"]["phase"] = "Running"
    template = {"spec": {"schedulerName": "volcano", "containers": pod["spec"]["containers"]}}
    annotations = {VOLCANO_SIZE_ANNOTATION: stated} if stated else {}
    size = {"completionMode": "Indexed", "completions": 3, "parallelism": 3}
    cluster.others["train"] = {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": "train", "uid": "train", "annotations": annotations},
        "spec": size | spec | {"template": template},
    }
    cluster.add_replica("chat", 0, spec={"priority": 9})
    return cluster


def reports(cluster):
    """Return the findings and the notes of `doctor`, and the warnings of `gang plan`."""
    notes = []
    findings = list(scheduler_checks.check_split_jobs(read(cluster.dump()), notes))
    problems = plan(cluster.dump()).problems
    return findings, notes, [item for item in problems if VOLCANO_SIZE_ANNOTATION in item.message]


@pytest.mark.parametrize("stated", [None, "3", "three"], ids=["absent", "too late", "invalid"])
def test_a_job_that_volcano_would_split_is_named_with_the_remedy(stated):
    (finding,), notes, (warning,) = reports(indexed_job(1, stated))

    assert finding.object == warning.object == "Job/default/train"
    assert f'{VOLCANO_SIZE_ANNOTATION}: "3"' in finding.remedy
    assert not notes
    assert not warning.is_blocking


def test_a_stated_minimum_below_the_size_is_only_a_note():
    findings, (note,), warnings = reports(indexed_job(2, "2"))

    assert "Job/default/train" in note
    assert (len(findings), len(warnings)) == (0, 1)


def test_the_plan_is_silent_about_a_job_that_it_does_not_split():
    cluster = indexed_job()
    cluster.add_node("d")

    findings, _, warnings = reports(cluster)

    assert (len(findings), len(warnings)) == (1, 0)


@pytest.mark.parametrize(
    "options",
    [
        {"minimum": 3, "stated": "3"},
        {"stated": "1"},
        {"group": "own"},
        {"chips": 0},
        {"completionMode": "NonIndexed"},
        {"completions": 100},
        {"marks": {"volcano.sh/preemptable": "false"}},
    ],
    ids=str,
)
def test_a_job_that_is_whole_or_has_independent_pods_is_not_named(options):
    assert reports(indexed_job(**options)) == ([], [], [])


@pytest.mark.parametrize("kind", ["groups", "others"])
def test_nothing_is_said_without_the_job_or_its_pod_group(kind):
    cluster = indexed_job()
    getattr(cluster, kind).clear()

    assert reports(cluster) == ([], [], [])


def test_the_annotation_of_the_example_does_not_set_the_minimum_of_gang_run():
    job = yaml.safe_load(EXAMPLE.read_text())
    stated = job["metadata"]["annotations"][VOLCANO_SIZE_ANNOTATION]
    assert int(stated) == job["spec"]["parallelism"]
    job["spec"] |= {"completions": 5, "parallelism": 5}

    (group,) = stored_gangs(
        decode_workload(json.dumps(job), "batch", "Job"), "springtide-gang"
    ).groups

    assert group.minimum == 5
