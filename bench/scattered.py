"""Synthetic clusters whose services have replicas of one, two or four GPUs, on nodes of eight."""

import json
import random
from typing import Any, Final, NamedTuple

GPU: Final = "nvidia.com/gpu"
NODE_GPUS: Final = 8
DAY: Final = (0.25, 0.2, 0.2, 0.35, 0.7, 0.95, 0.9, 1, 0.9, 0.8, 0.6, 0.4)
FLAT: Final = (0.7, 0.7, 0.7, 0.7, 0.85, 1, 1, 1, 1, 0.85, 0.7, 0.7)


class Service(NamedTuple):
    """It has `peak` replicas times the share that its profile gives, `shift` steps later."""

    gpus: int
    peak: int
    profile: tuple[float, ...]
    shift: int = 0

    def counts(self) -> list[int]:
        shares = self.profile[-self.shift :] + self.profile[: -self.shift]
        return [max(round(self.peak * share), 1) for share in shares]


class Cluster(NamedTuple):
    """`gangs` has the number of nodes that each job needs."""

    nodes: int
    gangs: list[int]
    services: list[Service]


def _drawn(number: int) -> Cluster:
    """Inference takes 25 to 60% at its peak, and gangs want 0.6 to 1.4 times the rest at night."""
    rng = random.Random(number)
    cluster = Cluster(rng.choice((12, 16, 24)), [], [])
    peak_gpus = rng.uniform(0.25, 0.6) * cluster.nodes * NODE_GPUS
    while sum(service.gpus * service.peak for service in cluster.services) < peak_gpus:
        gpus, peak = rng.choice((1, 2, 4)), rng.randint(2, 8)
        profile, shift = rng.choice((DAY, DAY, FLAT)), rng.randint(-1, 2)
        cluster.services.append(Service(gpus, peak, profile, shift))
    night_gpus = sum(service.gpus * min(service.counts()) for service in cluster.services)
    lacking = round((cluster.nodes - night_gpus / NODE_GPUS) * (0.6 + 0.2 * (number % 5)))
    while lacking > 0:
        cluster.gangs.append(min(rng.choice((1, 2, 2, 4, 4, cluster.nodes // 3)), lacking))
        lacking -= cluster.gangs[-1]
    return cluster


DRAWN: Final = {f"drawn{number}": _drawn(number) for number in range(20)}
CHOSEN: Final = {
    "fleet": Cluster(24, [6, 4, 4, 3, 2, 2, 1], [
        Service(4, 9, DAY), Service(4, 5, DAY, 1), Service(2, 8, DAY), Service(2, 6, DAY, 3),
        Service(2, 3, FLAT), Service(1, 8, DAY, -1), Service(1, 6, DAY, 1), Service(1, 3, FLAT),
    ]),
    "steady": Cluster(16, [4, 3, 2, 2, 1], [
        Service(4, 3, FLAT), Service(4, 2, FLAT, 1), Service(2, 4, FLAT), Service(2, 3, FLAT, 2),
        Service(2, 2, FLAT), Service(1, 4, FLAT), Service(1, 3, FLAT, 1), Service(1, 2, FLAT),
        Service(1, 2, FLAT),
    ]),
    "big": Cluster(32, [16, 8, 4, 2], [
        Service(4, 14, DAY), Service(2, 12, DAY, 1), Service(2, 6, DAY), Service(1, 10, DAY, 2),
    ]),
}  # fmt: skip
SCATTERED: Final = DRAWN | CHOSEN


def manifests(name: str) -> bytes:
    """Return a cluster as input for `gang simulate`."""
    cluster = SCATTERED[name]
    room = {"allocatable": {"cpu": 96, "memory": "1Ti", "pods": 110, GPU: NODE_GPUS}}
    items = [_object("v1", "Node", f"n{index:02}", status=room) for index in range(cluster.nodes)]
    classes = "scheduling.k8s.io/v1", "PriorityClass"
    items.append(_object(*classes, "inference", value=1000))
    items.append(_object(*classes, "training", value=100, preemptionPolicy="Never"))
    for index, size in enumerate(cluster.gangs):
        template = _template(f"job{index}", "training", NODE_GPUS, {})
        spec = {
            "minAvailable": size,
            "tasks": [{"name": "w", "replicas": size, "template": template}],
        }
        items.append(_object("batch.volcano.sh/v1alpha1", "Job", f"job{index}", spec=spec))
    for index, service in enumerate(cluster.services):
        app, counts = f"serve{index}", ",".join(map(str, service.counts()))
        template = _template(
            app, "inference", service.gpus, {"springtide.io/daily-replicas": counts}
        )
        spec = {
            "replicas": service.peak,
            "selector": {"matchLabels": {"app": app}},
            "template": template,
        }
        items.append(_object("apps/v1", "Deployment", app, spec=spec))
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": items}).encode()


def _object(api: str, kind: str, name: str, **fields: Any) -> dict[str, Any]:
    return {"apiVersion": api, "kind": kind, "metadata": {"name": name}, **fields}


def _template(app: str, priority: str, gpus: int, annotations: dict[str, str]) -> dict[str, Any]:
    container = {"name": "main", "image": f"{app}:1", "resources": {"limits": {GPU: gpus}}}
    return {
        "metadata": {"labels": {"app": app}, "annotations": annotations},
        "spec": {
            "schedulerName": "volcano",
            "priorityClassName": priority,
            "containers": [container],
        },
    }
