"""Workloads, quota admission and API discovery on a real kube-apiserver."""

import json
from urllib.error import HTTPError

import pytest

from springtide.cli.main import run
from tests.e2e.cli.permissions import grant_minimal_access
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.npu_cluster import install_crd
from tests.support.builders.workloads import (
    EXPECTED,
    MANIFESTS,
    REPLICATED,
    RUNTIMES,
    as_list,
    manifest,
    template,
)

pytestmark = pytest.mark.timeout(180)
FLAGS = ("--feature-gates=GenericWorkload=true", "--runtime-config=scheduling.k8s.io/v1beta1=true")


@pytest.fixture(scope="module")
def cluster(planes):
    plane = planes(PlaneOptions(api_flags=FLAGS))
    amounts = {"cpu": "64", "memory": "64Gi", "pods": "110", "nvidia.com/gpu": "200"}
    plane.create("/api/v1/nodes", {"metadata": {"name": "n"}, "status": {"capacity": amounts}})
    for name in ("ml", "gang", "quota"):
        plane.create("/api/v1/namespaces", {"metadata": {"name": name}})
    grant_minimal_access(plane)
    return plane


@pytest.fixture
def plan(capsys):
    def call(*arguments):
        capsys.readouterr()
        run(["plan", *arguments, "-o", "json"])
        return json.loads(capsys.readouterr().out)

    return call


def create(plane, value, namespace="ml"):
    root = "/api/v1" if value["apiVersion"] == "v1" else f"/apis/{value['apiVersion']}"
    value = value | {"metadata": value["metadata"] | {"namespace": namespace}}
    return plane.create(f"{root}/namespaces/{namespace}/{value['kind'].lower()}s", value)


def test_every_kind_is_planned_live_and_from_a_snapshot(cluster, plan, tmp_path, capsys):
    restricted = plan("-A", "--kubeconfig", cluster.kubeconfig("reader"))
    assert "jobs.batch" in [problem["object"] for problem in restricted["problems"]]
    assert "ray.io" not in str(restricted)
    assert not [note for note in restricted["input"]["notes"] if "spark" in note]
    listed = [kind for kind in MANIFESTS if kind not in REPLICATED]
    objects = (*(MANIFESTS[kind] for kind in listed), *RUNTIMES)
    runtime_class = {"metadata": {"name": "nvidia"}, "handler": "nvidia"}
    cluster.create("/apis/node.k8s.io/v1/runtimeclasses", runtime_class)
    for document in objects:
        install_crd(cluster, document["apiVersion"], document["kind"], has_status=False)
    job = {"suspend": True, "parallelism": 2, "template": template(restartPolicy="Never")}
    for document in (*objects, manifest("batch/v1", "Job", job, "", generateName="queued-")):
        create(cluster, document)
    access = ("--kubeconfig", cluster.kubeconfig("admin"))

    live = plan("-n", "ml", *access)
    assert run(["snapshot", *access]) == 0
    (tmp_path / "saved.json").write_text(capsys.readouterr().out)

    # No queue resumes the suspended Job, so it is no demand.
    assert len(live["fitting"]) == live["pending"] == sum(len(EXPECTED[kind]) for kind in listed)
    assert live["problems"] == []
    assert plan("-n", "ml", str(tmp_path / "saved.json"))["fitting"] == live["fitting"]


def test_half_of_a_native_pod_group_is_not_placed(cluster, plan):
    policy = {"schedulingPolicy": {"gang": {"minCount": 2}}}
    create(cluster, manifest("scheduling.k8s.io/v1beta1", "PodGroup", policy), "gang")
    spec = template(120, schedulingGroup={"podGroupName": "w"})["spec"]
    for name in "ab":
        create(cluster, manifest("v1", "Pod", spec, name), "gang")

    report = plan("-n", "gang", "--kubeconfig", cluster.kubeconfig("admin"))

    assert [gang["minimum"] for gang in report["gangs"]] == [2]
    assert (report["fitting"], report["problems"]) == ([], [])


def test_the_plan_denies_the_pods_that_the_api_server_denies(cluster, plan, tmp_path):
    hard = {"requests.nvidia.com/gpu": "6", "limits.nvidia.com/gpu": "1", "pods": "3"}
    quota = create(cluster, manifest("v1", "ResourceQuota", {"hard": hard}), "quota")
    quota["status"] = {"hard": hard, "used": dict.fromkeys(hard, "0")}
    cluster.request("PUT", "/api/v1/namespaces/quota/resourcequotas/w/status", quota)
    pods = [
        manifest("v1", "Pod", template(gpus)["spec"], f"p{number}", namespace="quota")
        for number, gpus in enumerate((3, 4, 2, 2, 0, 1))
    ]
    (tmp_path / "pods.json").write_text(as_list(pods))

    report = plan(str(tmp_path), "-n", "quota", "--kubeconfig", cluster.kubeconfig("admin"))

    denied = []
    for pod in pods:
        try:
            create(cluster, pod, "quota")
        except HTTPError as error:
            error.close()
            denied.append(f"quota/{pod['metadata']['name']}")
    assert (
        [entry["pod"] for entry in report["apart"]]
        == denied
        == ["quota/p1", "quota/p3", "quota/p5"]
    )
