"""Plain clusters with a device plugin, as lists of API objects. Their size is their node count."""

from bench import realistic_cluster
from bench.dra_forms import Form, in_form
from springtide.model.node_labels import INSTANCE_TYPE, REGION, ZONE
from tests.support.builders.plain_pods import HOSTNAME, Json, gpu_node, gpu_pod, node_groups

GPUS_PER_NODE, NODES_PER_RACK = 8, 3
ZONES = ("us-east-1a", "us-east-1b", "us-east-1c")
POOL, RACK = "example.com/pool", "example.com/rack"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
CREATED = "2026-11-30T06:00:00Z"
SHAPES = (1, 2, 4)
"""The GPUs of a pod. Each shape has one service that runs, and one Job that waits."""


def full(size: int) -> list[Json]:
    """Each node has one free GPU, so most of the pending pods need new nodes."""
    return _cluster(size, running=SHAPES, pending=2 * size)


def backlog(size: int) -> list[Json]:
    """As `full`, with five times the pending pods."""
    return _cluster(size, running=SHAPES, pending=10 * size)


def roomy(size: int) -> list[Json]:
    """All pending pods fit."""
    return _cluster(size, running=(1,), pending=size)


def quiet(size: int) -> list[Json]:
    """Nothing is pending, and half of the nodes could hold all pods."""
    return _cluster(size, running=(1, 2), pending=0)


def production(size: int) -> list[Json]:
    """The production-like cluster of the benchmarks, at its daily peak."""
    return list(realistic_cluster.cluster(size))


def production_at_night(size: int) -> list[Json]:
    return list(realistic_cluster.cluster(size, is_night=True))


def whole_cards(size: int) -> list[Json]:
    """As `production`, but without HAMi, so that DRA can supply all GPUs."""
    return in_form(list(realistic_cluster.cluster(size, has_hami=False)), Form.PLUGIN)


def whole_cards_at_night(size: int) -> list[Json]:
    return list(realistic_cluster.cluster(size, is_night=True, has_hami=False))


def of_kind(objects: list[Json], kind: str) -> list[Json]:
    return [obj for obj in objects if obj["kind"] == kind]


def pending_pods(objects: list[Json]) -> list[Json]:
    return [pod for pod in of_kind(objects, "Pod") if "nodeName" not in pod["spec"]]


def set_job(pod: Json, name: str) -> None:
    """Make the pod one of this Job."""
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": name, "controller": True}
    pod["metadata"] |= {"labels": {"app": name}, "ownerReferences": [owner]}


def _cluster(size: int, *, running: tuple[int, ...], pending: int) -> list[Json]:
    objects = []
    for number in range(size):
        name = f"node-{number}"
        objects.append(_node(name, number))
        for gpus in running:
            objects.append(
                gpu_pod(f"serve-{gpus}-{number}", gpus, app=f"serve-{gpus}", nodeName=name)
            )

    # Nearly every real cluster has some rule that reads the label `app`.
    guarded = objects[-1]
    term = {"labelSelector": {"matchLabels": {"app": "other"}}, "topologyKey": HOSTNAME}
    guarded["spec"]["affinity"] = {"podAntiAffinity": {REQUIRED: [term]}}

    objects += [_pending_pod(number) for number in range(pending)]
    for obj in objects:
        obj["metadata"]["creationTimestamp"] = CREATED
    return [*objects, node_groups(*map(_group, ZONES))]


def _node(name: str, number: int) -> Json:
    zone = ZONES[number % len(ZONES)]
    labels = {
        POOL: "gpu",
        RACK: f"rack-{number // NODES_PER_RACK}",
        ZONE: zone,
        REGION: "us-east-1",
        INSTANCE_TYPE: "g5.48xlarge",
        "kubernetes.io/arch": "amd64",
        "kubernetes.io/os": "linux",
    }
    spec = {"providerID": f"aws:///{zone}/i-{name}"}
    return gpu_node(name, GPUS_PER_NODE, **labels) | {"spec": spec}


def _pending_pod(number: int) -> Json:
    # Two neighbours have the same shape, so that they can form a gang.
    gpus = SHAPES[number // 2 % len(SHAPES)]
    pod = gpu_pod(f"train-{number}", gpus)
    set_job(pod, f"train-{gpus}-gpus")
    refused = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    pod["status"]["conditions"] = [refused]
    return pod


def _group(zone: str) -> Json:
    return {
        "name": zone,
        "maxSize": 1000,
        "nodeSelector": {"matchLabels": {POOL: "gpu", ZONE: zone}},
    }
