"""Print a seeded synthetic cluster in the format of `kubectl get -A -o json`.

    python bench/kubectl_dump.py NODES PODS > cluster.json

The List includes server-populated fields and kinds that schedulers ignore. Nodes belong to three
pools. Pods use cards, spread, affinity and volume claims; one in twenty is pending.
"""

import json
import random
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent
sys.path.insert(0, str(ROOT))

from bench import clusters  # noqa: E402

Json = dict[str, Any]

ZONES = ("zone-0", "zone-1", "zone-2")
WORKLOADS = 60
SYSTEM = "kube-system"
HARD = "requiredDuringSchedulingIgnoredDuringExecution"
CREATED = "2026-11-01T06:55:24Z"


def main(arguments: list[str]) -> int:
    if len(arguments) != 2 or not all(arg.isdigit() for arg in arguments):
        print("usage: bench/kubectl_dump.py NODES PODS")
        return 2
    nodes, pods = map(int, arguments)
    json.dump(dump(nodes=nodes, pods=pods), sys.stdout, indent=4)
    return 0


def dump(*, nodes: int, pods: int, seed: int = 7) -> Json:
    """Return the whole cluster as one List."""
    rng = random.Random(seed)
    names = [f"pool-{index % 3}-{index:05d}" for index in range(nodes)]
    items = [
        *(namespace(name) for name in (SYSTEM, "default", *(f"team-{n}" for n in range(7)))),
        *(node(index, name) for index, name in enumerate(names)),
        *(csi_node(name) for name in names),
        *storage(),
        *workloads(),
        *system_pods(names),
        *team_pods(pods - nodes, names, rng),
        *unrelated_objects(names),
    ]
    return {
        "apiVersion": "v1",
        "items": [with_server_metadata(item) for item in items],
        "kind": "List",
        "metadata": {"resourceVersion": ""},
    }


def with_server_metadata(item: Json) -> Json:
    metadata = item["metadata"]
    paths: Json = {f"f:{key}": {} for key in item if key not in {"apiVersion", "kind"}}
    entry = {
        "apiVersion": item["apiVersion"],
        "fieldsType": "FieldsV1",
        "fieldsV1": paths | {"f:metadata": {"f:labels": {".": {}, "f:app": {}}}},
        "manager": "kube-controller-manager",
        "operation": "Update",
        "time": CREATED,
    }
    kind, name = item["kind"].lower(), metadata["name"]
    metadata |= {
        "creationTimestamp": CREATED,
        "managedFields": [entry, {**entry, "manager": "kubectl", "operation": "Apply"}],
        "resourceVersion": "12345",
        "uid": metadata.get("uid", f"{kind}-{metadata.get('namespace', '')}-{name}"),
    }
    return item


def api_object(version: str, kind: str, name: str, namespace: str = "", **fields: object) -> Json:
    metadata = {"name": name} | ({"namespace": namespace} if namespace else {})
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}


def namespace(name: str) -> Json:
    item = api_object("v1", "Namespace", name, spec={"finalizers": ["kubernetes"]})
    item["metadata"]["labels"] = {"kubernetes.io/metadata.name": name}
    return item | {"status": {"phase": "Active"}}


def node(index: int, name: str) -> Json:
    """Return a node of the GPU pool, the system pool or the general pool."""
    pool = index % 3
    item = clusters.node(index, 20, cards=8, images=20)
    item["metadata"]["name"] = name
    item["metadata"]["labels"] |= {
        "example.com/node-group": f"pool-{pool}",
        "kubernetes.io/hostname": name,
        "topology.kubernetes.io/zone": ZONES[index // 3 % 3],
    }
    if pool:
        del item["metadata"]["labels"]["gpu"]
        del item["metadata"]["annotations"]["hami.io/node-nvidia-register"]
        for resources in (item["status"]["allocatable"], item["status"]["capacity"]):
            resources |= {"cpu": "12", "memory": "48Gi"}
            del resources["nvidia.com/gpu"]
    if pool == 1:
        item["spec"]["taints"] = [{"effect": "NoSchedule", "key": "dedicated", "value": "system"}]
    item["spec"]["providerID"] = f"cloud:///pool-{pool}/i-{index:08d}"
    return item


def csi_node(name: str) -> Json:
    driver = {
        "allocatable": {"count": 25},
        "name": "csi.example.com",
        "nodeID": name,
        "topologyKeys": ["topology.kubernetes.io/zone"],
    }
    return api_object("storage.k8s.io/v1", "CSINode", name, spec={"drivers": [driver]})


def storage() -> Iterator[Json]:
    """Yield a class, and a claim with its volume for every tenth workload."""
    yield api_object(
        "storage.k8s.io/v1",
        "StorageClass",
        "fast",
        provisioner="csi.example.com",
        reclaimPolicy="Delete",
        volumeBindingMode="WaitForFirstConsumer",
    )
    for index in range(0, WORKLOADS, 10):
        spec = {"accessModes": ["ReadWriteMany"], "storageClassName": "fast"}
        request = {"resources": {"requests": {"storage": "10Gi"}}, "volumeName": f"pv-{index}"}
        team = f"team-{index % 7}"
        claim = api_object(
            "v1", "PersistentVolumeClaim", f"data-{index}", team, spec=spec | request
        )
        claim["metadata"]["annotations"] = {"pv.kubernetes.io/bind-completed": "yes"}
        yield claim | {"status": {"phase": "Bound"}}
        volume = spec | {
            "capacity": {"storage": "10Gi"},
            "claimRef": {
                "kind": "PersistentVolumeClaim",
                "name": f"data-{index}",
                "namespace": team,
            },
            "csi": {"driver": "csi.example.com", "volumeHandle": f"pv-{index}"},
        }
        yield api_object(
            "v1", "PersistentVolume", f"pv-{index}", spec=volume, status={"phase": "Bound"}
        )


def workloads() -> Iterator[Json]:
    """Yield what owns the pods: a DaemonSet, and a Deployment with its ReplicaSet for each workload."""
    template = {"metadata": {"labels": {"app": "agent"}}, "spec": agent_spec()}
    selector = {"matchLabels": {"app": "agent"}}
    spec: Json = {"selector": selector, "template": template}
    yield api_object("apps/v1", "DaemonSet", "agent", SYSTEM, spec=spec)
    for index in range(WORKLOADS):
        labels = {"app": f"work-{index}"}
        spec = {
            "replicas": 0,
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": spec_of(index)},
        }
        team = f"team-{index % 7}"
        yield api_object("apps/v1", "Deployment", f"work-{index}", team, spec=spec)
        owned = api_object("apps/v1", "ReplicaSet", f"work-{index}-5d4f8c9b7", team, spec=spec)
        yield owned | {"status": {"replicas": 0}}


def agent_spec() -> Json:
    """Return the DaemonSet's pod spec."""
    requests = {"cpu": "100m", "memory": "128Mi"}
    return {
        "containers": [{"name": "agent", "image": "agent:1", "resources": {"requests": requests}}],
        "tolerations": [{"operator": "Exists"}],
        "priority": 2000001000,
        "priorityClassName": "system-node-critical",
        "schedulerName": "default-scheduler",
    }


def spec_of(index: int) -> Json:
    """Return a pod spec; `index` selects cards, spread, anti-affinity and volumes."""
    selector = {"matchLabels": {"app": f"work-{index}"}}
    shape = clusters.shapes(WORKLOADS)[index] | ({"gpumem": 0} if index % 3 else {})
    spec: Json = clusters.pod(index, shape, placed=None)["spec"]
    spec["nodeSelector"] = {"example.com/node-group": "pool-2"} if index % 3 else {"gpu": "on"}
    spec["schedulerName"] = "default-scheduler" if index % 3 else "hami-scheduler"
    if index % 4 == 1:
        constraint = {"maxSkew": 2, "topologyKey": "topology.kubernetes.io/zone"}
        rest = {"labelSelector": selector, "whenUnsatisfiable": "DoNotSchedule"}
        spec["topologySpreadConstraints"] = [constraint | rest]
    if index % 6 == 2:
        term = {"labelSelector": selector, "topologyKey": "kubernetes.io/hostname"}
        spec["affinity"] = {"podAntiAffinity": {HARD: [term]}}
    if index % 10 == 0:
        claim = {"name": "data", "persistentVolumeClaim": {"claimName": f"data-{index}"}}
        spec["volumes"].append(claim)
    return spec


def system_pods(names: list[str]) -> Iterator[Json]:
    """Yield the DaemonSet's pod of every node."""
    owner = {"apiVersion": "apps/v1", "controller": True, "kind": "DaemonSet"}
    for name in names:
        pod = api_object(
            "v1", "Pod", f"agent-{name}", SYSTEM, spec=agent_spec() | {"nodeName": name}
        )
        pod["metadata"] |= {
            "labels": {"app": "agent"},
            "ownerReferences": [{**owner, "name": "agent", "uid": f"daemonset-{SYSTEM}-agent"}],
        }
        yield pod | {"status": {"phase": "Running", "qosClass": "Burstable"}}


def team_pods(count: int, names: list[str], rng: random.Random) -> Iterator[Json]:
    """Yield the pods of the workloads, a few of them pending and a few finished."""
    with_cards = [index for index, name in enumerate(names) if name.startswith("pool-0")]
    others = [name for name in names if name.startswith("pool-2")]
    for number in range(count):
        index = rng.randrange(WORKLOADS)
        shape = clusters.shapes(WORKLOADS)[index] | ({"gpumem": 0} if index % 3 else {})
        row = rng.choice(with_cards)
        place = (
            (rng.choice(others), "") if index % 3 else (names[row], f"GPU-{row:05d}-{number % 8}")
        )
        is_pending = rng.random() < 0.05
        pod = clusters.pod(
            number, shape, placed=None if is_pending else place, memory_mib=shape["gpumem"]
        )
        pod["metadata"]["namespace"] = f"team-{index % 7}"
        pod["spec"] = spec_of(index) | ({} if is_pending else {"nodeName": place[0]})
        if not is_pending and rng.random() < 0.02:
            pod["status"] = {"phase": "Succeeded"}
        yield pod


def unrelated_objects(names: list[str]) -> Iterator[Json]:
    """Yield objects that the planner ignores."""
    for index in range(WORKLOADS):
        team = f"team-{index % 7}"
        spec = {"selector": {"app": f"work-{index}"}, "ports": [{"port": 80}]}
        yield api_object("v1", "Service", f"work-{index}", team, spec=spec)
        yield api_object("v1", "ConfigMap", f"work-{index}", team, data={"a.properties": "x=1\n"})
        yield api_object("v1", "Event", f"work-{index}.1", team, reason="Scheduled", type="Normal")
    for name in names:
        yield api_object("coordination.k8s.io/v1", "Lease", name, "kube-node-lease", spec={})


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
