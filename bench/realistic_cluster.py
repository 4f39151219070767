"""Print a seeded, production-like GPU cluster on EKS, as `kubectl get -A -o json` would.

    python bench/realistic_cluster.py NODES [--seed N] [--night] > cluster.json

By default it is the daily peak: services have scaled out, jobs have arrived, and the pods that fit no node
are pending. With --night, about 45% of the work has ended and nothing is pending, which suits `consolidate`.

From public sources:
- Deployments: half of the pods are in groups of about 5, a quarter of 30 and a quarter of 250, and half
  have a Service (ClusterLoader2's load test in kubernetes/perf-tests).
- The fractions of shared cards, and the CPU and memory per GPU: the most common in Alibaba's openb trace.
- Jobs with 1, 2, 4 and 8 GPUs are 70, 10, 15 and 5% (Microsoft's Philly trace, as Gavel samples it).
Guesses: everything else. That is the pools, DaemonSets, requests of services, the shares of rules, PDBs
and gangs, the queues, and a demand of 105% of the capacity (openb ends with 11% of its pods pending).
"""

import argparse
import json
import random
import sys
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

Json = dict[str, Any]
ZONES = ("us-east-1a", "us-east-1b", "us-east-1c")
ZONE, HOST, GPU = "topology.kubernetes.io/zone", "kubernetes.io/hostname", "nvidia.com/gpu"
HARD, SOFT = (f"{word}DuringSchedulingIgnoredDuringExecution" for word in ("required", "preferred"))
KUEUE, CSI, TIME = "kueue.x-k8s.io/v1beta2", "ebs.csi.aws.com", "2026-11-30T06:00:00Z"
TEAMS, DEMAND = 12, 1.05
POOLS = {  # Percent of the nodes, role, instance type, CPUs, GiB, cards, model and MiB of a card.
    "general": (20, "web", "m6i.4xlarge", 16, 64, 0, "", 0),
    "compute": (9, "web", "c6i.8xlarge", 32, 64, 0, "", 0),
    "memory": (6, "data", "r6i.4xlarge", 16, 128, 0, "", 0),
    "a10g-1": (9, "serve", "g5.4xlarge", 16, 64, 1, "NVIDIA-A10G", 23028),
    "a10g-4": (15, "serve", "g5.12xlarge", 48, 192, 4, "NVIDIA-A10G", 23028),
    "l4": (11, "share", "g6.12xlarge", 48, 192, 4, "NVIDIA-L4", 23034),
    "t4": (9, "share", "g4dn.12xlarge", 48, 192, 4, "Tesla-T4", 15360),
    "a100": (12, "a100", "p4d.24xlarge", 96, 1152, 8, "NVIDIA-A100-SXM4-40GB", 40960),
    "h100": (9, "h100", "p5.48xlarge", 192, 2048, 8, "NVIDIA-H100-80GB-HBM3", 81559),
}
DAEMONS = ("kube-proxy", "cni", "csi-node", "logs", "exporter", "gpu-plugin", "gpu-exporter")
FRACTIONS = {81: 1078, 47: 750, 32: 328, 65: 253, 23: 140, 46: 128, 59: 75, 16: 74, 55: 72, 22: 62}
PER_GPU = {(3152, 5600): 470, (11300, 40960): 857, (11400, 43008): 534, (9810, 41560): 195}
RULES = {"": 45, "soft spread": 15, "soft anti": 15, "spread": 10, "anti": 10, "spread anti": 5}


@dataclass(eq=False)
class Node:
    name: str
    pool: str
    role: str
    zone: str
    cpu: int  # What is free, in millicores, MiB, whole cards, and percent of each shared card.
    mib: int
    gpus: int
    cards: list[int]


@dataclass
class Work:
    kind: str
    name: str
    team: str
    role: str
    size: int
    cpu: int
    mib: int
    gpus: int = 0
    percent: int = 0
    rule: str = ""
    is_queued: bool = False
    places: list[tuple[Node, int]] = field(default_factory=list)


def pick(rng: random.Random, weights: dict[Any, int]) -> Any:
    return rng.choices(list(weights), list(weights.values()))[0]


def new_work(rng: random.Random, role: str, number: int, nodes: int) -> Work:
    name, team, rule = f"{role}-{number}", f"team-{rng.randrange(TEAMS)}", pick(rng, RULES)
    if role == "web":
        size = round(pick(rng, {5: 1000, 30: 83, 250: 10}) * rng.uniform(0.5, 1.5))
        cpu = pick(rng, {100: 20, 250: 25, 500: 25, 1000: 15, 2000: 10, 4000: 5})
        size = min(size, nodes // 2 if "anti" in rule else nodes * 2)
        return Work(
            "Deployment", name, team, role, size, cpu, cpu * rng.choice((1, 2, 4)), rule=rule
        )
    if role == "data":
        cpu, size = rng.choice((1000, 2000, 4000)), rng.choice((1, 3, 3, 5))
        return Work("StatefulSet", name, team, role, size, cpu, cpu * 7, rule="spread anti")
    cpu, mib = pick(rng, PER_GPU)
    size = min(int(rng.paretovariate(1.3) * 2), 40, nodes // 2)
    if role == "share":
        return Work(
            "Deployment", name, team, role, size, cpu // 2, mib // 2, 1, pick(rng, FRACTIONS), rule
        )
    if role == "serve":
        gpus = pick(rng, {1: 85, 2: 10, 4: 5})
        return Work("Deployment", name, team, role, size, cpu * gpus, mib * gpus, gpus, rule=rule)
    gpus, size, rule = pick(rng, {1: 70, 2: 10, 4: 15, 8: 5}), 1, ""
    if rng.random() < 0.04:
        gpus, size, rule = 8, min(rng.choice((2, 2, 4, 4, 8, 16)), max(2, nodes // 6)), "gang"
        rule += rng.choice(("", " in one zone"))
    return Work("Job", name, team, role, size, cpu * gpus, mib * gpus, gpus, rule=rule)


def schedule(rng: random.Random, work: Work, nodes: list[Node], size: int) -> None:
    """Place pods up to `size`, each on the emptiest of a few feasible nodes. A gang gets all or none."""
    rule = "" if "soft" in work.rule else work.rule
    taken, zones = {node for node, _ in work.places}, Counter(node.zone for node, _ in work.places)

    def fits(node: Node) -> bool:
        has_card = max(node.cards) >= work.percent if work.percent else node.gpus >= work.gpus
        if (
            not has_card
            or node.cpu < work.cpu
            or node.mib < work.mib
            or ("anti" in rule and node in taken)
        ):
            return False
        return "spread" not in rule or zones[node.zone] == min(zones[zone] for zone in ZONES)

    if "gang" in rule:
        domains = [(zone,) for zone in ZONES] if "zone" in rule else [ZONES]
        nodes = max(
            ([n for n in nodes if n.zone in domain and fits(n)] for domain in domains), key=len
        )
        if len(nodes) < size:
            return
    while len(work.places) < size:
        if not (
            feasible := list(filter(fits, rng.choices(nodes, k=4))) or list(filter(fits, nodes))
        ):
            return
        node = (min if work.kind == "Job" or work.percent else max)(
            feasible, key=lambda n: (n.gpus, n.cpu)
        )
        card = min((free, at) for at, free in enumerate(node.cards) if free >= work.percent)[1]
        node.cards[card] -= work.percent
        node.cpu, node.mib = node.cpu - work.cpu, node.mib - work.mib
        node.gpus -= 0 if work.percent else work.gpus
        work.places.append((node, card))
        taken.add(node)
        zones[node.zone] += 1


def fill(rng: random.Random, role: str, nodes: list[Node]) -> list[Work]:
    """Offer the pools of one role more work than they hold. A fifth of the services scale out last."""
    capacity, offered, works = sum(node.gpus or node.cpu for node in nodes), 0.0, list[Work]()
    is_batch, quota = role in POOLS, int(capacity * 1.1)
    # A shared card is full at about 80%. Kueue holds back the jobs beyond its quota.
    while offered < capacity * DEMAND * (1.3 if is_batch else 0.8 if role == "share" else 1):
        works.append(work := new_work(rng, role, len(works), len(nodes)))
        offered += work.size * (work.percent / 100 or work.gpus or work.cpu)
        work.is_queued = is_batch and work.size * work.gpus > quota
        if not work.is_queued:
            quota -= work.size * work.gpus
            schedule(
                rng, work, nodes, work.size if is_batch or rng.random() > 0.2 else work.size // 2
            )
    for work in works:
        if not work.is_queued:
            schedule(rng, work, nodes, work.size)
    return works


def item(
    version: str, kind: str, name: str, namespace: str = "", meta: Json | None = None, **rest: Any
) -> Json:
    metadata = {
        "creationTimestamp": TIME,
        "name": name,
        "resourceVersion": "1",
        "uid": f"{kind}-{name}",
    }
    metadata |= {"namespace": namespace} if namespace else {}
    return {"apiVersion": version, "kind": kind, "metadata": metadata | (meta or {}), **rest}


def owned(version: str, kind: str, name: str) -> Json:
    owner = {
        "apiVersion": version,
        "controller": True,
        "kind": kind,
        "name": name,
        "uid": f"{kind}-{name}",
    }
    return {"ownerReferences": [owner]}


def true(*kinds: str) -> list[Json]:
    return [{"lastTransitionTime": TIME, "status": "True", "type": kind} for kind in kinds]


def node_items(node: Node) -> Iterator[Json]:
    _, _, instance, cpus, gib, cards, model, card_mib = POOLS[node.pool]
    role = node.role
    labels = {
        "eks.amazonaws.com/nodegroup": node.pool,
        "eks.amazonaws.com/capacityType": "ON_DEMAND",
    }
    labels |= {
        HOST: node.name,
        ZONE: node.zone,
        "topology.kubernetes.io/region": "us-east-1",
        "role": role,
    }
    labels |= {
        "kubernetes.io/os": "linux",
        "kubernetes.io/arch": "amd64",
        "node.kubernetes.io/instance-type": instance,
    }
    has, notes = {"cpu": f"{cpus * 1000 - 200}m", "memory": f"{gib * 960}Mi", "pods": "110"}, {}
    if cards:
        labels |= {
            f"{GPU}.present": "true",
            f"{GPU}.product": model,
            f"{GPU}.memory": str(card_mib),
        }
        has[GPU] = str(cards * (10 if role == "share" else 1))
    if role == "share":
        card = {
            "count": 10,
            "devmem": card_mib,
            "devcore": 100,
            "type": f"NVIDIA-{model}",
            "health": True,
        }
        found = [
            {"id": f"GPU-{node.name}-{at}", "index": at, "mode": "hami-core", **card}
            for at in range(cards)
        ]
        labels["gpu"], notes["hami.io/node-nvidia-register"] = "on", json.dumps(found)
    taints = [] if role == "web" else [{"effect": "NoSchedule", "key": GPU if cards else "data"}]
    images = [
        {"names": [f"registry.example/i{n}@sha256:{n:064x}"], "sizeBytes": 10**8} for n in range(25)
    ]
    status = {"allocatable": has, "capacity": has, "conditions": true("Ready"), "images": images}
    spec = {"providerID": f"aws:///{node.zone}/i-{node.name}", "taints": taints}
    yield item(
        "v1",
        "Node",
        node.name,
        "",
        {"annotations": notes, "labels": labels},
        spec=spec,
        status=status,
    )
    driver = {
        "allocatable": {"count": 25},
        "name": CSI,
        "nodeID": node.name,
        "topologyKeys": [ZONE],
    }
    yield item("storage.k8s.io/v1", "CSINode", node.name, spec={"drivers": [driver]})


def template(work: Work) -> Json:
    labels, mine = (
        {"app": work.name, "team": work.team},
        {"labelSelector": {"matchLabels": {"app": work.name}}},
    )
    limits = {GPU: str(work.gpus)} if work.gpus else {}
    if work.percent:
        limits |= {f"{GPU}mem-percentage": str(work.percent), f"{GPU}cores": str(work.percent)}
    resources = {
        "limits": limits,
        "requests": {"cpu": f"{work.cpu}m", "memory": f"{work.mib}Mi", **limits},
    }
    env = [{"name": f"SETTING_{n}", "value": f"{work.name}-{n}"} for n in range(10)]
    main = {
        "env": env,
        "image": f"registry.example/{work.name}:1",
        "name": "main",
        "resources": resources,
    }
    spec: Json = {
        "containers": [main],
        "priority": 0,
        "restartPolicy": "Never" if work.kind == "Job" else "Always",
    }
    spec["schedulerName"] = "hami-scheduler" if work.percent else "default-scheduler"
    lost = {"effect": "NoExecute", "operator": "Exists", "tolerationSeconds": 300}
    spec["tolerations"] = [
        lost | {"key": f"node.kubernetes.io/{key}"} for key in ("not-ready", "unreachable")
    ]
    if work.kind == "DaemonSet":
        spec |= {"priority": 2000001000, "tolerations": [{"operator": "Exists"}]}
        spec["nodeSelector"] = {f"{GPU}.present": "true"} if "gpu" in work.name else {}
    elif work.role != "web":
        spec["nodeSelector"] = {"role": work.role}
        spec["tolerations"].append({"key": GPU if work.gpus else "data", "operator": "Exists"})
    if "spread" in work.rule:
        when = "ScheduleAnyway" if "soft" in work.rule else "DoNotSchedule"
        spec["topologySpreadConstraints"] = [
            {**mine, "maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": when}
        ]
    if "anti" in work.rule:
        term = {**mine, "topologyKey": HOST}
        terms = (
            {SOFT: [{"podAffinityTerm": term, "weight": 100}]}
            if "soft" in work.rule
            else {HARD: [term]}
        )
        spec["affinity"] = {"podAntiAffinity": terms}
    if "gang" in work.rule:
        labels["scheduling.x-k8s.io/pod-group"] = work.name
    if "one zone" in work.rule:
        spec["affinity"] = {"podAffinity": {HARD: [{**mine, "topologyKey": ZONE}]}}
    return {"metadata": {"labels": labels}, "spec": spec}


def pod_items(work: Work, shape: Json, index: int) -> Iterator[Json]:
    name, spec = f"{work.name}-{index}", dict(shape["spec"])
    kind = "ReplicaSet" if work.kind == "Deployment" else work.kind
    meta = shape["metadata"] | owned("batch/v1" if kind == "Job" else "apps/v1", kind, work.name)
    refused = true("PodScheduled")[0] | {"reason": "Unschedulable", "status": "False"}
    status: Json = {"conditions": [refused], "phase": "Pending"}
    node, card = work.places[index] if index < len(work.places) else (None, 0)
    if node:
        spec["nodeName"], state = node.name, {"running": {"startedAt": TIME}}
        status = {
            "conditions": true("Initialized", "Ready", "ContainersReady", "PodScheduled"),
            "phase": "Running",
        }
        status["containerStatuses"] = [
            {"name": "main", "ready": True, "restartCount": 0, "state": state}
        ]
    if node and work.percent:
        held = f"GPU-{node.name}-{card},NVIDIA,{POOLS[node.pool][7] * work.percent // 100},{work.percent}:;"
        meta["annotations"] = {"hami.io/bind-phase": "success", "hami.io/vgpu-node": node.name}
        meta["annotations"]["hami.io/vgpu-devices-allocated"] = held
    if kind == "StatefulSet":
        spec["volumes"] = [{"name": "data", "persistentVolumeClaim": {"claimName": f"data-{name}"}}]
        disk, size = (
            {"accessModes": ["ReadWriteOnce"], "storageClassName": "gp3"},
            {"storage": "100Gi"},
        )
        claim = disk | {"resources": {"requests": size}} | ({"volumeName": name} if node else {})
        notes = {"annotations": {"pv.kubernetes.io/bind-completed": "yes"} if node else {}}
        phase = {"phase": "Bound" if node else "Pending"}
        yield item(
            "v1",
            "PersistentVolumeClaim",
            f"data-{name}",
            work.team,
            notes,
            spec=claim,
            status=phase,
        )
        if node:
            term = {"matchExpressions": [{"key": ZONE, "operator": "In", "values": [node.zone]}]}
            volume = disk | {
                "capacity": size,
                "claimRef": {"name": f"data-{name}", "namespace": work.team},
            }
            volume |= {
                "csi": {"driver": CSI, "volumeHandle": name},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}},
            }
            yield item("v1", "PersistentVolume", name, spec=volume, status=phase)
    yield item("v1", "Pod", name, work.team, meta, spec=spec, status=status)


def work_items(work: Work, rng: random.Random) -> Iterator[Json]:
    shape, name, team, running = template(work), work.name, work.team, len(work.places)
    selector = {"matchLabels": {"app": name}}
    for index in range(0 if work.is_queued else work.size):
        yield from pod_items(work, shape, index)
    if work.kind == "Job":
        spec = {
            "completions": work.size,
            "parallelism": work.size,
            "suspend": work.is_queued,
            "template": shape,
        }
        status: Json = {} if work.is_queued else {"active": work.size, "ready": running}
        meta = {"labels": {"kueue.x-k8s.io/queue-name": "main"}}
        yield item(
            "batch/v1", "Job", name, team, meta, spec=spec | {"backoffLimit": 6}, status=status
        )
        used = {
            GPU: str(work.size * work.gpus),
            "cpu": f"{work.size * work.cpu}m",
            "memory": f"{work.size * work.mib}Mi",
        }
        use = {"count": work.size, "flavors": dict.fromkeys(used, work.role), "resourceUsage": used}
        admission = {"clusterQueue": team, "podSetAssignments": [{"name": "main", **use}]}
        status = (
            {}
            if work.is_queued
            else {"admission": admission, "conditions": true("QuotaReserved", "Admitted")}
        )
        spec = {
            "podSets": [{"count": work.size, "name": "main", "template": shape}],
            "queueName": "main",
        }
        yield item(
            KUEUE,
            "Workload",
            f"job-{name}",
            team,
            owned("batch/v1", "Job", name),
            spec=spec,
            status=status,
        )
        if "gang" in work.rule:
            yield item(
                "scheduling.x-k8s.io/v1alpha1",
                "PodGroup",
                name,
                team,
                spec={"minMember": work.size},
            )
        return
    spec, status = (
        {"selector": selector, "template": shape},
        {"readyReplicas": running, "replicas": work.size},
    )
    if work.kind == "DaemonSet":
        yield item("apps/v1", work.kind, name, team, spec=spec)
        return
    spec["replicas"] = work.size
    yield item("apps/v1", work.kind, name, team, spec=spec, status=status)
    if work.kind == "Deployment":
        yield item(
            "apps/v1",
            "ReplicaSet",
            name,
            team,
            owned("apps/v1", work.kind, name),
            spec=spec,
            status=status,
        )
    if rng.random() < 0.5:
        yield item(
            "v1", "Service", name, team, spec={"ports": [{"port": 80}], "selector": {"app": name}}
        )
    if rng.random() < (0.3 if work.kind == "Deployment" else 0.8):
        healthy = work.size - -(-work.size // 4)
        status = {"currentHealthy": running, "desiredHealthy": healthy, "expectedPods": work.size}
        status["disruptionsAllowed"] = max(0, running - healthy)
        spec = {"maxUnavailable": "25%", "selector": selector}
        yield item("policy/v1", "PodDisruptionBudget", name, team, spec=spec, status=status)


def queue_items(roles: dict[str, list[Node]]) -> Iterator[Json]:
    quotas = {role: int(len(roles[role]) * 8 * 1.1) for role in ("a100", "h100")}
    for role in quotas:
        yield item(KUEUE, "ResourceFlavor", role, spec={"nodeLabels": {"role": role}})
    yield item("v1", "Namespace", "kube-system")
    for at in range(TEAMS):
        team = f"team-{at}"
        own: list[Json] = [
            {"name": role, "resources": [{"name": GPU, "nominalQuota": (total + at) // TEAMS}]}
            for role, total in quotas.items()
        ]
        for flavor in own:
            flavor["resources"] += [
                {"name": "cpu", "nominalQuota": "1M"},
                {"name": "memory", "nominalQuota": "1Pi"},
            ]
        groups = [{"coveredResources": [GPU, "cpu", "memory"], "flavors": own}]
        yield item("v1", "Namespace", team, "", {"labels": {"kubernetes.io/metadata.name": team}})
        yield item(
            KUEUE,
            "ClusterQueue",
            team,
            spec={"cohortName": "all", "namespaceSelector": {}, "resourceGroups": groups},
        )
        yield item(
            KUEUE, "LocalQueue", "main", team, {"uid": f"queue-{team}"}, spec={"clusterQueue": team}
        )


def cluster(
    count: int, seed: int = 1, *, is_night: bool = False, has_hami: bool = True
) -> Iterator[Json]:
    """Without HAMi, the pools of shared cards serve whole ones."""
    rng, roles, works = random.Random(seed), dict[str, list[Node]](), list[Work]()
    for pool, (share, usual_role, _, cpus, gib, cards, _, _) in POOLS.items():
        role = "serve" if usual_role == "share" and not has_hami else usual_role
        daemons = 7 if cards else 5
        free = (cpus * 1000 - 200 - daemons * 50, gib * 960 - daemons * 128, cards)
        for at in range(max(3, count * share // 100)):
            roles.setdefault(role, []).append(
                Node(f"{pool}-{at}", pool, role, ZONES[at % 3], *free, [100] * (cards or 1))
            )
    nodes = [node for members in roles.values() for node in members]
    for role, members in roles.items():
        works += fill(rng, role, members)
    for work in works if is_night else ():
        share = (
            rng.uniform(0.2, 0.8)
            if work.kind == "Deployment"
            else work.kind != "Job" or rng.random() < 0.55
        )
        del work.places[max(work.kind != "Job", round(len(work.places) * share)) :]
        work.size = len(work.places)
    for name in DAEMONS:
        places = [(node, 0) for node in nodes if "gpu" not in name or POOLS[node.pool][5]]
        works.append(
            Work("DaemonSet", name, "kube-system", "", len(places), 50, 128, places=places)
        )
    for node in nodes:
        yield from node_items(node)
    for work in works:
        yield from work_items(work, rng) if work.size else ()
    yield item(
        "storage.k8s.io/v1",
        "StorageClass",
        "gp3",
        provisioner=CSI,
        volumeBindingMode="WaitForFirstConsumer",
    )
    yield from queue_items(roles)
    sizes = Counter(node.pool for node in nodes)
    pools = [
        {"name": pool, "health": {"cloudProviderTarget": n, "minSize": 0, "maxSize": 3 * n}}
        for pool, n in sizes.items()
    ]
    text = json.dumps({"autoscalerStatus": "Running", "nodeGroups": pools})
    yield item("v1", "ConfigMap", "cluster-autoscaler-status", "kube-system", data={"status": text})


def dump(count: int, seed: int = 1, *, is_night: bool = False) -> str:
    items = list(cluster(count, seed, is_night=is_night))
    return json.dumps({"apiVersion": "v1", "items": items, "kind": "List"}, indent=4)


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("nodes", type=int)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--night", action="store_true")
    options = parser.parse_args()
    sys.stdout.write(dump(options.nodes, options.seed, is_night=options.night))


if __name__ == "__main__":
    main()
