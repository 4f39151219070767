"""`plan`, `why` and `headroom`, through the CLI, on seeded clusters that mix device models."""

import json
import random

import pytest

from springtide.cli.main import run
from tests.support.sampling import exhaustive

GPU = "nvidia.com/gpu"
REGISTER = "hami.io/node-nvidia-register"
POOLS = ("cpu", "plain", "sliced", "hami", "old-hami", "broken", "stale")


def registration(pool, name):
    ids = [f"GPU-{name}-{index}" for index in range(2)]
    if pool == "old-hami":
        return "".join(f"{device_id},10,16000,100,NVIDIA-Tesla T4,0,true:" for device_id in ids)
    card = {"count": 10, "devmem": 24000, "devcore": 100, "type": "NVIDIA-A10", "health": True}
    text = json.dumps(
        [{"id": device_id, "index": index, **card} for index, device_id in enumerate(ids)]
    )
    return text[:-9] if pool == "broken" else text


def node(rng, name):
    pool = rng.choice(POOLS)
    resources = {"cpu": "8", "memory": "32Gi", "pods": "110"}
    annotations = {}
    if pool != "cpu":
        resources[GPU] = str({"plain": 2, "sliced": 8, "stale": 0}.get(pool, 20))
    if pool not in {"cpu", "plain", "sliced"}:
        annotations[REGISTER] = registration(pool, name)
    if pool == "stale":
        annotations["hami.io/node-handshake"] = "Requesting_2020-01-01 00:00:00"
    labels = {"kubernetes.io/hostname": name, "pool": pool}
    if rng.random() < 0.8:
        labels["eks.amazonaws.com/nodegroup"] = pool
    taints = [{"key": "dedicated", "effect": "NoSchedule"}] if rng.random() < 0.3 else []
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": labels, "annotations": annotations},
        "spec": {"taints": taints, "unschedulable": rng.random() < 0.15},
        "status": {
            "capacity": resources,
            "allocatable": resources,
            "conditions": [{"type": "Ready", "status": "True"}],
        },
    }


def pod(name, limits, **spec):
    container = {"name": "main", "resources": {"limits": limits, "requests": limits}}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": name,
            "namespace": "ml",
            "uid": name,
            "creationTimestamp": "2026-01-01T00:00:00Z",
        },
        "spec": {"containers": [container], **spec},
        "status": {"phase": "Running" if "nodeName" in spec else "Pending"},
    }


def running_pod(rng, host):
    name, pool = host["metadata"]["name"], host["metadata"]["labels"]["pool"]
    limits = {"cpu": rng.choice("126")} | ({} if pool == "cpu" else {GPU: "1"})
    item = pod(f"on-{name}", limits, nodeName=name)
    if REGISTER in host["metadata"]["annotations"] and rng.random() < 0.8:
        allocation = rng.choice([f"GPU-{name}-0,NVIDIA,12000,0:;"] * 5 + ["unreadable,"])
        item["metadata"]["annotations"] = {
            "hami.io/vgpu-node": name,
            "hami.io/vgpu-devices-allocated": allocation,
        }
    return item


def pending_pod(rng, name):
    shared = {GPU: "1", "nvidia.com/gpumem": rng.choice(["4000", "20000", "90000"])}
    devices = rng.choice([{}, {GPU: "1"}, {GPU: "2"}, {GPU: "3"}, shared, shared])
    return pod(
        name,
        {"cpu": rng.choice("1147"), **devices},
        schedulerName=rng.choice(["default-scheduler", "hami-scheduler"]),
        priority=rng.choice([0, 0, 100]),
        tolerations=[{"key": "dedicated", "operator": "Exists"}] if rng.random() < 0.5 else [],
        nodeSelector={"pool": rng.choice(POOLS)} if rng.random() < 0.2 else {},
    )


def cluster(rng):
    """Return the nodes with their running pods, and the pending pods."""
    nodes = [node(rng, f"n{index}") for index in range(rng.randint(1, 8))]
    running = [running_pod(rng, host) for host in nodes if rng.random() < 0.6]
    return nodes + running, [pending_pod(rng, f"p{index}") for index in range(rng.randint(1, 6))]


@pytest.fixture
def cli(tmp_path, capsys):
    def call(command, items, *arguments):
        path = tmp_path / "cluster.json"
        path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
        code = run([command, "-f", str(path), *arguments])
        output = capsys.readouterr()
        assert code in {0, 1}, output.err
        return code, json.loads(output.out) if "json" in arguments else output.out

    return call


SEEDS = [
    range(5),
    exhaustive(range(30)),
    *(pytest.param(range(n, n + 30), marks=pytest.mark.soak) for n in range(30, 150, 30)),
]


@pytest.mark.exhaustive
@pytest.mark.parametrize("seeds", SEEDS, ids=lambda seeds: f"{seeds[0]}-{seeds[-1]}")
def test_results_ignore_the_order_of_the_input(seeds, cli):
    for seed in seeds:
        rng = random.Random(seed)
        existing, pending = cluster(rng)
        items = existing + pending
        for command in ("plan", "why", "headroom"):
            result = cli(command, items, "-o", "json")

            assert cli(command, rng.sample(items, len(items)), "-o", "json") == result, seed
            assert cli(command, items, "-o", "wide")[0] == result[0], seed


@pytest.mark.parametrize("seeds", SEEDS, ids=lambda seeds: f"{seeds[0]}-{seeds[-1]}")
def test_the_commands_agree_on_whether_a_pod_fits(seeds, cli):
    outcomes = set()
    for seed in seeds:
        existing, pending = cluster(random.Random(seed))
        for candidate in pending[:3]:
            items = [*existing, candidate]

            # No scheduler has reported on these pods, which leaves some results incomplete.
            code, why = cli("why", items, "-o", "json", "--allow-incomplete")
            _, plan = cli("plan", items, "-o", "json")
            _, headroom = cli("headroom", items, "-o", "json")

            (request,) = (row for row in headroom["asks"] if row["waiting"])
            (fits,) = (entry["fits"] for entry in why["pods"])
            assert fits == (code == 0) == bool(plan["fitting"]), seed
            assert fits == (request["more"] > 0), seed
            outcomes.add((fits, not plan["stuck"]))
    assert outcomes == {(True, True), (False, True), (False, False)}
