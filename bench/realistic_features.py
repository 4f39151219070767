"""Ordinary features of the production-like cluster. Each changes a list of its objects in place."""

import random

from bench.realistic_cluster import GPU, ZONES, Json, Work, item, work_items

SWEEP_JOBS_PER_NODE = 1.2
SWEEP_GPUS = (1, 1, 1, 2, 4)
_CATEGORIES = {"web": ["c", "m", "r"], "data": ["r"], "serve": ["g"], "share": ["g"]}
"""The instance categories that the NodePool of a role allows. The training pools allow `p`."""
_KARPENTER, _AWS = "karpenter.sh", "karpenter.k8s.aws"


def node_pools(objects: list[Json]) -> None:
    """Karpenter replaces Cluster Autoscaler. Each role has a NodePool of whole instance categories."""
    objects[:] = [obj for obj in objects if obj["kind"] != "ConfigMap"]
    samples = {}
    for node in _of_kind(objects, "Node"):
        labels = {k: v for k, v in node["metadata"]["labels"].items() if not k.startswith("eks.")}
        category, generation = labels["node.kubernetes.io/instance-type"][:2]
        node["metadata"]["labels"] = labels | {
            f"{_KARPENTER}/nodepool": labels["role"],
            f"{_KARPENTER}/capacity-type": "on-demand",
            f"{_KARPENTER}/initialized": "true",
            f"{_KARPENTER}/registered": "true",
            f"{_AWS}/instance-category": category,
            f"{_AWS}/instance-generation": generation,
        }
        samples[labels["role"]] = node
    objects += [_node_pool(role, node) for role, node in samples.items()]
    images = {"amiSelectorTerms": [{"alias": "bottlerocket@latest"}]}
    subnets = {"subnets": [{"id": f"subnet-{zone}", "zone": zone} for zone in ZONES]}
    objects.append(item(f"{_AWS}/v1", "EC2NodeClass", "default", spec=images, status=subnets))


def node_claims(objects: list[Json]) -> list[Json]:
    """Return the NodeClaims of a cluster that has `node_pools`."""
    claims = []
    for node in _of_kind(objects, "Node"):
        name, labels = node["metadata"]["name"], node["metadata"]["labels"]
        status = {"nodeName": name, "providerID": node["spec"]["providerID"]}
        claims.append(
            item(f"{_KARPENTER}/v1", "NodeClaim", name, "", {"labels": labels}, status=status)
        )
    return claims


def sweep(objects: list[Json]) -> None:
    """Many Jobs of one pod each wait for whole GPUs, in three shapes and outside any queue."""
    rng = random.Random(1)
    for number in range(int(SWEEP_JOBS_PER_NODE * len(_of_kind(objects, "Node")))):
        gpus, team = rng.choice(SWEEP_GPUS), f"team-{number % 12}"
        work = Work("Job", f"sweep-{number}", team, "serve", 1, 4000 * gpus, 16384 * gpus, gpus)
        for obj in work_items(work, rng):
            if obj["kind"] == "Job":
                del obj["metadata"]["labels"]
            if obj["kind"] != "Workload":
                objects.append(obj)


def second_profile(objects: list[Json]) -> None:
    """The pending pods of one web service use a second profile of kube-scheduler, which packs."""
    pending = [pod for pod in _of_kind(objects, "Pod") if "nodeName" not in pod["spec"]]
    web = [pod for pod in pending if pod["metadata"]["name"].startswith("web-")]
    for pod in web:
        if pod["metadata"]["labels"] == web[0]["metadata"]["labels"]:
            pod["spec"]["schedulerName"] = "packing"
    packing = {"name": "NodeResourcesFit", "args": {"scoringStrategy": {"type": "MostAllocated"}}}
    profiles = [
        {"schedulerName": "default-scheduler"},
        {"schedulerName": "packing", "pluginConfig": [packing]},
    ]
    version, kind = "kubescheduler.config.k8s.io/v1", "KubeSchedulerConfiguration"
    objects.append({"apiVersion": version, "kind": kind, "profiles": profiles})


def _node_pool(role: str, node: Json) -> Json:
    allowed = {
        f"{_AWS}/instance-category": _CATEGORIES.get(role, ["p"]),
        f"{_KARPENTER}/capacity-type": ["on-demand"],
        "kubernetes.io/arch": ["amd64"],
        "kubernetes.io/os": ["linux"],
    }
    requirements = [{"key": key, "operator": "In", "values": allowed[key]} for key in allowed]
    requirements.append({"key": f"{_AWS}/instance-generation", "operator": "Gt", "values": ["2"]})
    labels = node["metadata"]["labels"]
    template = {
        "metadata": {
            "labels": {k: labels[k] for k in ("role", "gpu", f"{GPU}.present") if k in labels}
        },
        "spec": {
            "nodeClassRef": {"group": _AWS, "kind": "EC2NodeClass", "name": "default"},
            "requirements": requirements,
            "taints": node["spec"]["taints"],
        },
    }
    return item(f"{_KARPENTER}/v1", "NodePool", role, spec={"template": template})


def _of_kind(objects: list[Json], kind: str) -> list[Json]:
    return [obj for obj in objects if obj["kind"] == kind]
