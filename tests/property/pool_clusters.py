"""Seeded manifests of small clusters with several pools, and pending pods with random rules."""

import random
from collections.abc import Iterator
from typing import Final

from tests.support.builders.manifests import SCHEDULER_HEADER
from tests.support.builders.plain_pods import GPU, HOSTNAME, Json, node_groups

ZONE: Final = "topology.kubernetes.io/zone"
HARD, SOFT = (f"{word}DuringSchedulingIgnoredDuringExecution" for word in ("required", "preferred"))
DRIVER: Final = "csi.example.com"
STRATEGIES: Final = (
    {
        "type": "MostAllocated",
        "resources": [{"name": GPU, "weight": 3}, {"name": "cpu", "weight": 1}],
    },
    {
        "type": "RequestedToCapacityRatio",
        "requestedToCapacityRatio": {
            "shape": [{"utilization": 0, "score": 0}, {"utilization": 100, "score": 10}]
        },
    },
)


def pool_cluster(seed: int, *, pools: int, apps: int, nodes: int = 5) -> list[Json]:
    """Return `nodes` nodes and three groups per pool. Most apps keep to one pool and to themselves."""
    rng = random.Random(seed)
    names = [f"pool-{number}" for number in range(pools)]
    machines = [_node(rng, f"{pool}-{n}", pool) for pool in names for n in range(nodes)]
    groups = [_group(rng, pool, zone) for pool in names for zone in "abc"]
    documents = [*machines, node_groups(*groups), *_storage(rng, machines)]
    for number in range(apps):
        pool = rng.choice(names)
        own = [node["metadata"]["name"] for node in machines if _pool(node) == pool]
        documents += _app(rng, f"app-{number}", pool, own, apps)
    return [*documents, _scheduler(rng)]


def _scheduler(rng: random.Random) -> Json:
    defaults = [
        {"maxSkew": 2, "topologyKey": ZONE, "whenUnsatisfiable": "DoNotSchedule"},
        {"maxSkew": 1, "topologyKey": "disk", "whenUnsatisfiable": "ScheduleAnyway"},
    ]
    choices = {
        "NodeResourcesFit": {"scoringStrategy": rng.choice(STRATEGIES)},
        "NodeResourcesBalancedAllocation": {
            "resources": [{"name": name, "weight": 1} for name in ("cpu", "memory", GPU)]
        },
        "PodTopologySpread": {"defaultingType": "List", "defaultConstraints": defaults},
        "InterPodAffinity": {
            "hardPodAffinityWeight": 50,
            "ignorePreferredTermsOfExistingPods": rng.random() < 0.5,
        },
    }
    plugins = [
        {"name": name, "args": args} for name, args in choices.items() if rng.random() < 0.25
    ]
    profile = {"schedulerName": "default-scheduler", "pluginConfig": plugins}
    return SCHEDULER_HEADER | {"profiles": [profile]}


def _pool(node: Json) -> str:
    return node["metadata"]["labels"]["pool"]


def _object(kind: str, name: str, version: str = "v1", **fields: object) -> Json:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}


def _machine(rng: random.Random, pool: str, zone: str) -> tuple[Json, list[Json], Json]:
    labels = {"pool": pool, "disk": rng.choice(("ssd", "hdd"))} | ({ZONE: zone} if zone else {})
    taints = [{"key": "pool", "value": pool, "effect": "NoSchedule"}]
    taints += [{"key": "spot", "effect": "PreferNoSchedule"}] if rng.random() < 0.2 else []
    size = rng.choice((4, 8, 16))
    amounts = {"cpu": str(size), "memory": f"{size * rng.choice((2, 4))}Gi", GPU: str(size // 4)}
    return labels, taints, amounts | {"pods": rng.choice(("4", "110", "110"))}


def _node(rng: random.Random, name: str, pool: str) -> Json:
    labels, taints, amounts = _machine(rng, pool, rng.choice((*"aaabbb", "")))
    images = [{"names": ["app:1"], "sizeBytes": 900 * 2**20}] if rng.random() < 0.4 else []
    ready = [{"type": "Ready", "status": "True"}]
    status = {"allocatable": amounts, "capacity": amounts, "conditions": ready, "images": images}
    metadata = {"name": name, "labels": labels | {HOSTNAME: name}}
    return _object("Node", name, metadata=metadata, spec={"taints": taints}, status=status)


def _group(rng: random.Random, pool: str, zone: str) -> Json:
    labels, taints, amounts = _machine(rng, pool, zone)
    template = {"labels": labels, "taints": taints, "capacity": amounts, "allocatable": amounts}
    return {"name": f"{pool}-{zone}", "maxSize": 20, "template": template}


def _storage(rng: random.Random, nodes: list[Json]) -> Iterator[Json]:
    version, mode = "storage.k8s.io/v1", "WaitForFirstConsumer"
    yield _object("StorageClass", "disk", version, provisioner=DRIVER, volumeBindingMode=mode)
    for name in (node["metadata"]["name"] for node in nodes):
        driver = {"name": DRIVER, "nodeID": name, "allocatable": {"count": rng.choice((1, 2, 25))}}
        yield _object("CSINode", name, version, spec={"drivers": [driver]})


def _app(rng: random.Random, app: str, pool: str, nodes: list[str], apps: int) -> Iterator[Json]:
    spec, has_claims = _spec(rng, app, pool, apps), rng.random() < 0.15
    owner = {"kind": "ReplicaSet", "name": app, "uid": app, "controller": True}
    if rng.random() < 0.5:
        yield _object("Service", app, spec={"selector": {"app": app}})
    for index, node in enumerate([*rng.sample(nodes, rng.randrange(3)), *[""] * rng.randint(1, 6)]):
        name = f"{app}-{index}"
        metadata = {"name": name, "uid": name, "labels": {"app": app}, "ownerReferences": [owner]}
        status: Json = {"phase": "Running" if node else "Pending"}
        if not node and spec["priority"]:
            metadata["creationTimestamp"] = "2026-01-01T00:00:00Z"
            refused = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
            status["conditions"] = [refused]
        volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": name}}] * has_claims
        own = spec | {"nodeName": node, "volumes": volumes}
        yield _object("Pod", name, metadata=metadata, spec=own, status=status)
        if has_claims:
            claim = {"storageClassName": "disk", "accessModes": ["ReadWriteOnce"]}
            claim["resources"] = {"requests": {"storage": "1Gi"}}
            yield _object("PersistentVolumeClaim", name, spec=claim)


def _spec(rng: random.Random, app: str, pool: str, apps: int) -> Json:
    def term() -> Json:
        selected = app if rng.random() < 0.8 else f"app-{rng.randrange(apps)}"
        key = rng.choice((HOSTNAME, ZONE))
        return {"labelSelector": {"matchLabels": {"app": selected}}, "topologyKey": key}

    def sometimes(*items: Json, share: float = 0.2) -> list[Json]:
        return list(items) if rng.random() < share else []

    requests = {"cpu": rng.choice(("250m", "1", "3")), "memory": rng.choice(("1Gi", "5Gi"))}
    requests = rng.choice((requests, requests, requests | {GPU: "1"}, {"cpu": "2"}))
    resources = {"requests": requests, "limits": {GPU: "1"} if GPU in requests else {}}
    ports = sometimes({"containerPort": 80, "hostPort": 80}, share=0.1)
    spread = {
        "maxSkew": rng.choice((1, 1, 2)),
        "whenUnsatisfiable": (when := rng.choice(("DoNotSchedule", "ScheduleAnyway"))),
        "nodeTaintsPolicy": rng.choice(("Honor", "Ignore")),
    } | ({"minDomains": 3} if when == "DoNotSchedule" and rng.random() < 0.2 else {})
    ssd = {"matchExpressions": [{"key": "disk", "operator": "In", "values": ["ssd"]}]}
    affinity = {
        "nodeAffinity": {SOFT: sometimes({"weight": 10, "preference": ssd})},
        "podAffinity": {
            HARD: sometimes(term(), share=0.1),
            SOFT: sometimes({"weight": 30, "podAffinityTerm": term()}),
        },
        "podAntiAffinity": {
            HARD: sometimes(term()),
            SOFT: sometimes({"weight": 100, "podAffinityTerm": term()}),
        },
    }
    return {
        "containers": [{"name": "main", "image": "app:1", "resources": resources, "ports": ports}],
        "priority": rng.choice((0, 0, 1, 2)),
        "nodeSelector": {"pool": pool} if rng.random() < 0.7 else {},
        "tolerations": [{"key": "pool", "value": pool}],
        "topologySpreadConstraints": sometimes(term() | spread, share=0.5),
        "affinity": affinity,
    }
