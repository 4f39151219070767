"""A plan that succeeds leaves no pod pending when a real kube-scheduler places plain GPU pods.

The pods come in workloads of mixed sizes. The planned nodes join before them, or one at a time after.
"""

import json
import os
import random

import pytest

from springtide.cli.main import run
from tests.e2e.support import commands
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.gpu_cluster import delete_all_pods
from tests.e2e.support.objects import NODES, PODS
from tests.support.builders.plain_pods import (
    BIN_PACKING,
    HOSTNAME,
    deployment,
    gpu_group,
    gpu_node,
    gpu_pod,
    node_groups,
)
from tests.support.harness.polling import eventually

REPLICA_SETS = "/apis/apps/v1/namespaces/default/replicasets"
PACKER = "packer"
ZONE = "topology.kubernetes.io/zone"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PROFILES = [
    {"schedulerName": "default-scheduler"},
    BIN_PACKING["profiles"][0] | {"schedulerName": PACKER},
]
GPUS = {"one": 1, "four": 4, "eight": 8}
SEEDS = range(int(os.environ.get("SOAK_SEEDS", "4")))

pytestmark = pytest.mark.timeout(180)


@pytest.fixture(scope="module")
def scheduler_plane(planes):
    # Without kubelets and controllers, nothing would remove the not-ready taint of a new node.
    flags = ("--disable-admission-plugins=TaintNodesByCondition,ServiceAccount",)
    plane = planes(PlaneOptions(api_flags=flags))
    plane.kubeconfig("scheduler")
    commands.write_scheduler_configuration(plane.layout, PlaneOptions(profiles=PROFILES))
    plane.run("kube-scheduler", commands.scheduler(plane.layout))
    return plane


@pytest.fixture
def plane(scheduler_plane):
    delete_all_pods(scheduler_plane)
    scheduler_plane.request("DELETE", NODES)
    scheduler_plane.request("DELETE", REPLICA_SETS)
    return scheduler_plane


@pytest.fixture
def plan(tmp_path, capsys):
    def plan(documents, *options):
        path = tmp_path / "input.yaml"
        documents = [*documents, BIN_PACKING | {"profiles": PROFILES}]
        path.write_text("\n---\n".join(map(json.dumps, documents)))
        run(["plan", str(path), "-o", "json", *options])
        return json.loads(capsys.readouterr().out)

    return plan


def pod_nodes(plane):
    """Return the node of each pod, once the scheduler has tried them all."""
    pods = eventually(
        lambda: plane.request("GET", PODS)["items"],
        lambda pods: all(pod["status"].get("conditions") for pod in pods),
    )
    return {pod["metadata"]["name"]: pod["spec"].get("nodeName") for pod in pods}


def create_pods(plane, workload):
    """Do what the controllers would do for a Deployment."""
    name, spec = workload["metadata"]["name"], workload["spec"]
    replica_set = plane.create(REPLICA_SETS, workload | {"kind": "ReplicaSet"})
    uid = replica_set["metadata"]["uid"]
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name, "uid": uid}
    for number in range(spec["replicas"]):
        metadata = spec["template"]["metadata"] | {
            "name": f"{name}-{number}",
            "ownerReferences": [owner | {"controller": True}],
        }
        plane.create(PODS, spec["template"] | {"metadata": metadata})


def create_nodes(plane, nodes):
    """Create the nodes, and wait until the scheduler knows the last one."""
    for node in nodes:
        plane.create(NODES, node)
    probe = {"containers": [{"name": "main", "image": "app:1"}]}
    selector = {"nodeSelector": {HOSTNAME: nodes[-1]["metadata"]["name"]}}
    plane.create(PODS, {"metadata": {"name": "probe"}, "spec": probe | selector})
    eventually(lambda: pod_nodes(plane), lambda nodes: nodes["probe"])
    plane.request("DELETE", f"{PODS}/probe?gracePeriodSeconds=0")


def planned_nodes(report):
    return [
        gpu_node(f"{group['name']}-{number}", GPUS[group["name"]])
        for group in report["groups"]
        for number in range(group["sizeAfter"])
    ]


@pytest.mark.parametrize("seed", SEEDS)
def test_the_cheapest_plan_leaves_no_pod_pending(plane, plan, seed):
    rng = random.Random(seed)
    scheduler = rng.choice(["default-scheduler", "default-scheduler", PACKER])
    groups = [gpu_group(name, gpus, price=gpus * rng.uniform(1, 2)) for name, gpus in GPUS.items()]
    workloads = [
        deployment(f"gpus-{gpus}", rng.randint(1, 5), gpus, schedulerName=scheduler)
        for gpus in sorted(rng.sample([1, 2, 3, 4, 8], 3))
    ]
    report = plan([node_groups(*groups), *workloads], "--optimize", "cost")
    assert report["isSatisfied"]

    nodes = planned_nodes(report)
    rng.shuffle(nodes)
    if seed % 2 == 0:
        create_nodes(plane, nodes)
    for workload in workloads if seed % 4 < 2 else rng.sample(workloads, len(workloads)):
        create_pods(plane, workload)
    for node in nodes if seed % 2 else ():
        pod_nodes(plane)
        plane.create(NODES, node)

    placed = eventually(lambda: pod_nodes(plane), lambda nodes: all(nodes.values()))
    assert len(placed) == report["pending"]


@pytest.mark.parametrize("scheduler", ["default-scheduler", PACKER])
def test_the_pods_at_risk_stay_pending_on_the_packed_nodes(plane, plan, scheduler):
    workloads = [
        deployment("embed", 4, 1, schedulerName=scheduler),
        deployment("serve", 2, 4, schedulerName=scheduler),
    ]
    report = plan([node_groups(gpu_group("four", 4, max_size=3)), *workloads])

    create_nodes(plane, planned_nodes(report))
    for workload in workloads:
        create_pods(plane, workload)

    pending = [f"default/{name}" for name, node in pod_nodes(plane).items() if not node]
    assert pending == report["scheduling"]["atRisk"]
    assert report["isSatisfied"] == (not pending) == (scheduler == PACKER)


@pytest.mark.parametrize("scheduler", ["default-scheduler", PACKER])
def test_pods_that_fit_go_to_the_reported_nodes(plane, plan, scheduler):
    nodes = [gpu_node(f"node-{gpus}", gpus) for gpus in (3, 5, 8)]
    running = gpu_pod("running", 1, nodeName="node-5")
    workload = deployment("web", 4, 1, schedulerName=scheduler)
    report = plan([*nodes, running, workload])

    plane.create(PODS, {"metadata": {"name": "running"}, "spec": running["spec"]})
    status = {"status": {"conditions": [{"type": "PodScheduled", "status": "True"}]}}
    plane.request(
        "PATCH", f"{PODS}/running/status", status, content_type="application/merge-patch+json"
    )
    create_nodes(plane, nodes)
    create_pods(plane, workload)

    placed = {f"default/{name}": node for name, node in pod_nodes(plane).items()}
    del placed["default/running"]
    assert placed == {entry["pod"]: entry["node"] for entry in report["fitting"]}


def mixed_workloads(rng):
    """Return about 150 pods. Some spread over zones, and some avoid their replicas."""
    for number in range(12):
        name, fields = f"app-{number}", {}
        mine = {"labelSelector": {"matchLabels": {"app": name}}}
        if number % 3 == 0:
            spread = {"maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": "DoNotSchedule"}
            fields["topologySpreadConstraints"] = [mine | spread]
        if number % 4 == 0:
            terms = {REQUIRED: [mine | {"topologyKey": HOSTNAME}]}
            fields["affinity"] = {"podAntiAffinity": terms}
        yield deployment(name, rng.randint(5, 20), rng.choice([1, 1, 1, 2]), **fields)


@pytest.mark.soak
@pytest.mark.parametrize("seed", SEEDS[::2])
def test_a_large_plan_with_zonal_spread_leaves_no_pod_pending(plane, plan, seed):
    rng, groups = random.Random(seed), [gpu_group(zone, 8) for zone in "abc"]
    for group in groups:
        group["template"]["labels"] = {ZONE: group["name"]}
    existing = [gpu_node(zone, 1, **{ZONE: zone}) for zone in "abc"]
    workloads = list(mixed_workloads(rng))
    report = plan([node_groups(*groups), *existing, *workloads])
    assert report["isSatisfied"]

    nodes = [
        gpu_node(f"{group['name']}-{number}", 8, **{ZONE: group["name"]})
        for group in report["groups"]
        for number in range(group["sizeAfter"] - group["sizeBefore"])
    ]
    rng.shuffle(nodes)
    create_nodes(plane, existing if seed % 2 else [*existing, *nodes])
    for workload in rng.sample(workloads, len(workloads)):
        create_pods(plane, workload)
    for node in nodes if seed % 2 else ():
        plane.create(NODES, node)

    placed = eventually(lambda: pod_nodes(plane), lambda nodes: all(nodes.values()))
    assert len(placed) == report["pending"]
