"""The CPU time and memory of the reports on 5,000 nodes and 150,000 pods.

The input is what `kubectl get -A -o json` prints, which is 1 GB of JSON. Its pending pods are of
few kinds, so the benchmark measures the cost of size alone. In this cluster:

- One node in five has eight shared cards, and every node runs three DaemonSets.
- One node in five is lightly used, and the others are busy. About 15% of the nodes are removable.
- There are three Deployments for five nodes, a few large and many small. Some spread over zones,
  avoid their own replicas or keep local data, and one in three has a PodDisruptionBudget.
- One pod in a hundred is pending. Half of those are new, and the others fit on no node.

Each command is compared with *loading*: a process that only reads and decodes the file, discovers
the node groups and builds the cluster state. `usage` also runs on a cluster of 1,000 nodes. Each
command runs once, and times vary by a quarter between runs.
"""

import random
import sys
import tempfile
from collections import Counter
from collections.abc import Iterable, Iterator
from concurrent.futures import ProcessPoolExecutor
from itertools import cycle
from pathlib import Path

import msgspec

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from bench import clusters, kubectl_dump
from bench.baseline import CURRENT
from bench.figure import Figure
from bench.kubectl_dump import HARD, SYSTEM, ZONES, Json, api_object
from bench.size import sized
from bench.subprocesses import CommandCost, run_command

NODES, FEWER_NODES = sized((5_000, 1_000), tiny=(150, 150))
"""On fewer than 150 nodes, the pods that avoid their own replicas do not fit."""
PODS_PER_NODE, TEAMS = 30, 40
COMMANDS = ("why", "plan", "headroom", "consolidate", "usage")
DAEMONS = ("agent", "logs", "network")
POOL = "example.com/node-group"
HASH = "5d4f8c9b7"
LOAD = """
import gc, sys
gc.disable()
from springtide.apps.groups import resolve_groups
from springtide.cli.input import read_input
from springtide.state.cluster_state import build_cluster_state
from springtide.state.reporting.reporter import Reporter
decoded = read_input((sys.argv[1],), None, reporter=Reporter())
build_cluster_state(resolve_groups(decoded, label=sys.argv[2]))
gc.freeze()
"""
"""Takes a file, and the label that names node groups, which may be empty."""


def measure() -> Iterator[Figure]:
    yield usage_on_fewer_nodes()
    size, costs = _run(NODES, COMMANDS)
    load = costs.pop("load")
    yield Figure("load", load.cpu_s, "s", f"CPU; {size / 1e6:.0f} MB of JSON")
    yield Figure("load, memory", load.peak_mib, "MiB", "peak")
    for name, cost in costs.items():
        yield _ratio(f"{name} vs load", cost, load)
        yield Figure(f"{name}, memory", cost.peak_mib, "MiB", "peak")


def usage_on_fewer_nodes() -> Figure:
    _, costs = _run(FEWER_NODES, ["usage"])
    return _ratio("usage vs load, 1,000 nodes", costs["usage"], costs["load"])


def _ratio(name: str, cost: CommandCost, load: CommandCost) -> Figure:
    note = f"{cost.cpu_s:.1f} s against {load.cpu_s:.1f} s of CPU"
    return Figure(name, cost.cpu_s / load.cpu_s, "times", note)


def _run(nodes: int, names: Iterable[str]) -> tuple[int, dict[str, CommandCost]]:
    """Return the size of the dump, and the cost of loading it and of each command."""
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder) / "cluster.json"
        # This process must stay small, because commands inherit its peak memory.
        with ProcessPoolExecutor(1) as pool:
            size = pool.submit(_write_dump, path, nodes).result()
        commands = {"load": [sys.executable, "-c", LOAD, str(path), POOL]} | {
            name: [CURRENT, name, str(path), "--group-by-label", POOL] for name in names
        }
        return size, {name: run_command(command) for name, command in commands.items()}


def _write_dump(path: Path, nodes: int) -> int:
    return path.write_bytes(dump(nodes))


def dump(nodes: int) -> bytes:
    """Return the cluster as one List, with sorted keys and indented as by kubectl."""
    encode = msgspec.json.Encoder(order="sorted").encode
    items = [msgspec.Raw(encode(_stored(item))) for item in _objects(nodes)]
    listed = {"apiVersion": "v1", "items": items, "kind": "List", "metadata": {}}
    return msgspec.json.format(encode(listed), indent=4)


def _stored(item: Json) -> Json:
    del kubectl_dump.with_server_metadata(item)["metadata"]["managedFields"]  # As kubectl does.
    return item


def _objects(count: int) -> Iterator[Json]:
    rng = random.Random(7)
    nodes = [_node(row) for row in range(count)]
    names = [node["metadata"]["name"] for node in nodes]
    shapes = [_shape(index, rng) for index in range(count * 3 // 5)]
    pending = count * PODS_PER_NODE // 100
    places = list(_places(count, count * (PODS_PER_NODE - len(DAEMONS)) - pending, shapes, rng))
    waiting = rng.sample(shapes, max(2, count // 100))
    for shape in waiting[::2]:
        shape["next_cpu"] = "200"
    places += [(waiting[number % len(waiting)], None, 0) for number in range(pending)]
    places.sort(key=lambda place: (place[0]["namespace"], place[0]["name"]))
    replicas = Counter(shape["name"] for shape, _, _ in places)

    yield from nodes
    yield from _daemon_pods(names)
    for number, (shape, row, card) in enumerate(places):
        device = f"GPU-{row:05d}-{card}" if row is not None and shape["gpumem"] else ""
        yield _pod(number, shape, None if row is None else (names[row], device))
    for shape in shapes:
        yield from _controllers(shape, replicas[shape["name"]])
    for name in DAEMONS:
        template = {"metadata": {"labels": {"app": name}}, "spec": kubectl_dump.agent_spec()}
        spec = {"selector": {"matchLabels": {"app": name}}, "template": template}
        yield api_object("apps/v1", "DaemonSet", name, SYSTEM, spec=spec)
    yield from map(kubectl_dump.namespace, (SYSTEM, *(f"team-{n}" for n in range(TEAMS))))
    yield from map(kubectl_dump.csi_node, names)


def _has_cards(index: int) -> bool:
    return index % 5 == 0


def _node(row: int) -> Json:
    node = clusters.node(row, 1, images=20)
    pool = "gpu" if _has_cards(row) else f"general-{row % 5}"
    name = node["metadata"]["name"] = f"{pool}-{row:05d}"
    labels = node["metadata"]["labels"]
    labels |= {
        POOL: pool,
        "kubernetes.io/hostname": name,
        "topology.kubernetes.io/zone": ZONES[row % len(ZONES)],
    }
    if _has_cards(row):
        node["spec"]["taints"] = [{"effect": "NoSchedule", "key": "nvidia.com/gpu"}]
        return node
    del labels["gpu"], node["metadata"]["annotations"]["hami.io/node-nvidia-register"]
    labels["node.kubernetes.io/instance-type"] = "general.32"
    for resources in (node["status"]["allocatable"], node["status"]["capacity"]):
        resources |= {"cpu": "32", "memory": "128Gi", "pods": "110"}
        del resources["nvidia.com/gpu"]
    return node


def _shape(index: int, rng: random.Random) -> Json:
    """Return what distinguishes a Deployment."""
    is_gpu = _has_cards(index)
    return {
        "shape": index,
        "name": f"work-{index}",
        "namespace": f"team-{rng.randrange(TEAMS)}",
        "weight": min(rng.paretovariate(1.2), 40),
        "gpumem": rng.choice((8000, 12000, 16000, 20000)) if is_gpu else 0,
        "gpucores": 0,
        "cpu": rng.choice(("250m", "500m", "750m", "1", "1250m")),
        "memory": rng.choice(("512Mi", "1Gi", "2Gi", "3Gi", "4Gi")),
        "rule": rng.choices(("", "spread", "anti-affinity", "local data"), (78, 10, 10, 2))[0],
    }


def _places(
    nodes: int, pods: int, shapes: list[Json], rng: random.Random
) -> Iterator[tuple[Json, int, int]]:
    """Yield the Deployment, node and card of each running pod, within the Deployment's rules."""
    sizes = [6 if rng.random() < 0.2 else 32 for _ in range(nodes)]
    slots = [(row, slot) for row, size in enumerate(sizes) for slot in range(size)]
    rng.shuffle(slots)
    for is_gpu in (True, False):
        free = [[] for _ in ZONES]
        for row, slot in slots[:pods]:
            if _has_cards(row) == is_gpu:
                free[row % len(ZONES)].append((row, slot))
        own = [shape for shape in shapes if bool(shape["gpumem"]) == is_gpu]
        weights = [shape["weight"] for shape in own]
        drawn = Counter(rng.choices(range(len(own)), weights, k=sum(map(len, free))))
        zones = cycle(free)
        # Pods without rules go last, and take what is left.
        for index in sorted(drawn, key=lambda index: not own[index]["rule"]):
            shape, taken = own[index], set()
            for _ in range(drawn[index]):
                zone, at = next(filter(None, zones)), -1
                while shape["rule"] == "anti-affinity" and zone[at][0] in taken:
                    at -= 1
                row, slot = zone.pop(at)
                taken.add(row)
                yield shape, row, slot % 8


def _pod(number: int, shape: Json, placed: tuple[str, str] | None) -> Json:
    request = shape if placed else shape | {"cpu": shape.get("next_cpu", shape["cpu"])}
    pod = clusters.pod(number, request, placed=placed, memory_mib=shape["gpumem"])
    metadata, spec, owner = pod["metadata"], pod["spec"], f"{shape['name']}-{HASH}"
    metadata["namespace"] = shape["namespace"]
    spec["containers"][0]["name"] = shape["name"]
    metadata["ownerReferences"][0] |= {
        "name": owner,
        "uid": f"replicaset-{shape['namespace']}-{owner}",
    }
    if not placed and "next_cpu" not in shape:
        del pod["status"]["conditions"]
    selector = {"labelSelector": {"matchLabels": {"app": shape["name"]}}}
    if shape["gpumem"]:
        spec["tolerations"].append({"key": "nvidia.com/gpu", "operator": "Exists"})
    else:
        del spec["nodeSelector"]
        spec["schedulerName"] = "default-scheduler"
    if shape["rule"] != "local data":
        spec["volumes"] = [{"configMap": {"name": shape["name"]}, "name": "data"}]
    if shape["rule"] == "spread":
        skew = {"maxSkew": 2, "whenUnsatisfiable": "DoNotSchedule"}
        zones = {"topologyKey": "topology.kubernetes.io/zone"}
        spec["topologySpreadConstraints"] = [selector | skew | zones]
    if shape["rule"] == "anti-affinity":
        term = selector | {"topologyKey": "kubernetes.io/hostname"}
        spec["affinity"] = {"podAntiAffinity": {HARD: [term]}}
    return pod


def _controllers(shape: Json, replicas: int) -> Iterator[Json]:
    name, namespace, pod = shape["name"], shape["namespace"], _pod(0, shape, None)
    selector = {"matchLabels": {"app": name}}
    template = {"metadata": {"labels": pod["metadata"]["labels"]}, "spec": pod["spec"]}
    spec = {"replicas": replicas, "selector": selector, "template": template}
    status = {"replicas": replicas}
    yield api_object("apps/v1", "Deployment", name, namespace, spec=spec, status=status)
    owned = api_object(
        "apps/v1", "ReplicaSet", f"{name}-{HASH}", namespace, spec=spec, status=status
    )
    owned["metadata"]["ownerReferences"] = [_owner("Deployment", namespace, name)]
    yield owned
    if shape["shape"] % 3 == 0:
        spec = {"maxUnavailable": "25%", "selector": selector}
        status = {"disruptionsAllowed": -(-replicas // 4), "expectedPods": replicas}
        yield api_object(
            "policy/v1", "PodDisruptionBudget", name, namespace, spec=spec, status=status
        )


def _daemon_pods(names: list[str]) -> Iterator[Json]:
    for daemon in DAEMONS:
        for pod in kubectl_dump.system_pods(names):
            pod["metadata"] |= {
                "labels": {"app": daemon},
                "name": f"{daemon}-{pod['spec']['nodeName']}",
                "ownerReferences": [_owner("DaemonSet", SYSTEM, daemon)],
            }
            yield pod


def _owner(kind: str, namespace: str, name: str) -> Json:
    uid = f"{kind.lower()}-{namespace}-{name}"
    return {"apiVersion": "apps/v1", "controller": True, "kind": kind, "name": name, "uid": uid}


if __name__ == "__main__":
    # To get the cluster as a file: python bench/large_cluster.py NODES > cluster.json
    if len(sys.argv) != 2 or not sys.argv[1].isdecimal() or int(sys.argv[1]) < 1_000:
        sys.exit("usage: bench/large_cluster.py NODES, where NODES is at least 1000")
    sys.stdout.buffer.write(dump(int(sys.argv[1])))
