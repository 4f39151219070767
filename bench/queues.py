"""What Kueue's queues add to `springtide plan` on 5,000 nodes, and what topology gangs cost there.

200 ClusterQueues in 20 cohorts have two flavors each, and preempt. 2,000 admitted Workloads hold most of their
quota. 10,000 are pending, with 1 to 8 pods each and a command line of their own; their jobs are not
in the input, so their pods are extra work too. Kueue has not looked at one in twenty yet.

The second cluster has 500 racks of 10 nodes. Each of its 200 gangs needs 4 to 11 whole nodes in one
rack, so one in eight fits nowhere.
"""

import random
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import msgspec

from bench import clusters
from bench.baseline import executables
from bench.figure import Figure
from bench.kubectl_dump import Json, api_object, with_server_metadata
from bench.subprocesses import best_runs

NODES, PODS, QUEUES, COHORTS, ADMITTED, PENDING = 5_000, 15_000, 200, 20, 2_000, 10_000
VERSION = "kueue.x-k8s.io/v1beta2"
GPU = "nvidia.com/gpu"
GROUPS = 20
RACK, RACK_NODES, GANGS = "example.com/rack", 10, 200
FLAVORS = {"first": "group-0", "second": "group-1"}


def measure() -> Iterator[Figure]:
    with tempfile.TemporaryDirectory() as folder:
        # Another process writes the files: a child's peak memory includes that of its parent.
        subprocess.run([sys.executable, "-m", "bench.queues", folder], check=True)
        executable, racks = executables()["current"], f"{folder}/racks.json"
        plan = [executable, "plan", f"{folder}/cluster.json", f"{folder}/groups.json"]
        runs = best_runs({"without": plan, "with": [*plan, f"{folder}/queues.json"]}, repeat=3)
        gangs = {
            "plan": [executable, "plan", racks],
            "gang plan": [executable, "gang", "plan", racks],
        }
        gang_runs = best_runs(gangs, repeat=2)
    without, with_queues = runs["without"], runs["with"]
    note = f"CPU; {without.cpu_s:.2f} s without queues"
    yield Figure("added time", with_queues.cpu_s - without.cpu_s, "s", note)
    note = f"{without.peak_mib:.0f} MiB without queues"
    yield Figure("added memory", with_queues.peak_mib - without.peak_mib, "MiB", note)
    for command, cost in gang_runs.items():
        yield Figure(f"{GANGS} topology gangs in {command}", cost.cpu_s, "s", "CPU, whole command")


def write_input(folder: Path) -> None:
    items = [with_server_metadata(item) for item in kueue_objects(random.Random(1))]
    queues = {"apiVersion": "v1", "items": items, "kind": "List"}
    (folder / "queues.json").write_bytes(msgspec.json.encode(queues))
    dump = clusters.dump(
        nodes=NODES, placed=PODS, pending=0, shape_count=40, groups=GROUPS, placed_share=0.1
    )
    (folder / "cluster.json").write_bytes(dump)
    (folder / "groups.json").write_bytes(clusters.node_groups(GROUPS))
    racks = {"apiVersion": "v1", "items": [*rack_nodes(), *topology_gangs()], "kind": "List"}
    (folder / "racks.json").write_bytes(msgspec.json.encode(racks))


def rack_nodes() -> Iterator[Json]:
    amounts = {"cpu": "128", "memory": "1Ti", "pods": "110", GPU: "8"}
    ready = [{"type": "Ready", "status": "True"}]
    status = {"capacity": amounts, "allocatable": amounts, "conditions": ready}
    for number in range(NODES):
        name = f"node-{number}"
        node = api_object("v1", "Node", name, status=status)
        node["metadata"]["labels"] = {
            "kubernetes.io/hostname": name,
            RACK: f"rack-{number // RACK_NODES}",
        }
        yield with_server_metadata(node)


def topology_gangs() -> Iterator[Json]:
    resources = {"requests": {"cpu": "64", GPU: "8"}, "limits": {GPU: "8"}}
    containers = [{"name": "main", "image": "registry.example.com/train:1", "resources": resources}]
    for number in range(GANGS):
        name, size = f"gang-{number}", 4 + number % 8
        group = {
            "schedulingPolicy": {"gang": {"minCount": size}},
            "schedulingConstraints": {"topology": [{"key": RACK}]},
        }
        version = "scheduling.k8s.io/v1beta1"
        yield with_server_metadata(api_object(version, "PodGroup", name, "ml", spec=group))
        spec = {"containers": containers, "schedulingGroup": {"podGroupName": name}}
        for rank in range(size):
            pod = api_object(
                "v1", "Pod", f"{name}-{rank}", "ml", spec=spec, status={"phase": "Pending"}
            )
            yield with_server_metadata(pod)


def kueue_objects(rng: random.Random) -> Iterator[Json]:
    for name, group in FLAVORS.items():
        spec = {"nodeLabels": {"example.com/node-group": group}}
        yield api_object(VERSION, "ResourceFlavor", name, spec=spec)
    quotas = [
        {"name": "cpu", "nominalQuota": "400"},
        {"name": "memory", "nominalQuota": "4Ti"},
        {"name": GPU, "nominalQuota": "21", "borrowingLimit": "16"},
    ]
    resource_group = {
        "coveredResources": [quota["name"] for quota in quotas],
        "flavors": [{"name": name, "resources": quotas} for name in FLAVORS],
    }
    for number in range(QUEUES):
        spec = {
            "cohortName": f"cohort-{number % COHORTS}",
            "namespaceSelector": {},
            "queueingStrategy": "BestEffortFIFO" if number % 7 else "StrictFIFO",
            "preemption": {"withinClusterQueue": "LowerPriority", "reclaimWithinCohort": "Any"},
            "resourceGroups": [resource_group],
        }
        name = f"queue-{number}"
        yield api_object(VERSION, "ClusterQueue", name, spec=spec)
        yield api_object(
            VERSION, "LocalQueue", name, f"team-{number % 7}", spec={"clusterQueue": name}
        )
    for number in range(ADMITTED + PENDING):
        yield workload(number, rng)


def workload(number: int, rng: random.Random) -> Json:
    queue, is_admitted = number % QUEUES, number < ADMITTED
    count, gpus = (2, 2) if is_admitted else (rng.choice((1, 1, 2, 4, 8)), rng.choice((1, 2, 4, 8)))
    cpus, memory_gib = rng.choice((1, 2, 4)), rng.choice((4, 8, 16))
    requests = {"cpu": str(cpus), "memory": f"{memory_gib}Gi", GPU: str(gpus)}
    total = {"cpu": str(cpus * count), "memory": f"{memory_gib * count}Gi", GPU: str(gpus * count)}
    container = {
        "name": "main",
        "image": "registry.example.com/train:1",
        "args": ["python", "train.py", f"--run={number}"],
        "resources": {"requests": requests, "limits": {GPU: str(gpus)}},
    }
    template = {"spec": {"containers": [container], "restartPolicy": "Never"}}
    spec = {
        "queueName": f"queue-{queue}",
        "priority": rng.randrange(3),
        "podSets": [{"name": "main", "count": count, "template": template}],
    }
    if is_admitted:
        flavors = dict.fromkeys(total, list(FLAVORS)[number // QUEUES % len(FLAVORS)])
        assignment = {"name": "main", "count": count, "flavors": flavors, "resourceUsage": total}
        status = {
            "admission": {"clusterQueue": f"queue-{queue}", "podSetAssignments": [assignment]},
            "conditions": [
                {"type": name, "status": "True"} for name in ("QuotaReserved", "Admitted")
            ],
        }
    elif rng.randrange(20):
        message = f"couldn't assign flavors to pod set main: insufficient unused quota for {GPU}"
        condition = {
            "type": "QuotaReserved",
            "status": "False",
            "reason": "Pending",
            "message": message,
        }
        status = {
            "conditions": [condition],
            "resourceRequests": [{"name": "main", "resources": total}],
        }
    else:
        status = {}
    item = api_object(
        VERSION, "Workload", f"job-run-{number}", f"team-{queue % 7}", spec=spec, status=status
    )
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": f"run-{number}", "controller": True}
    item["metadata"]["ownerReferences"] = [owner | {"uid": f"job-{number}"}]
    return item


if __name__ == "__main__":
    write_input(Path(sys.argv[1]))
