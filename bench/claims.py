"""How quickly `plan` places pods that claim their devices through DRA.

Each of 1,000 pending pods claims one, two or four devices on one NUMA node, from one of three claim
templates. A node has eight devices, each with unique attributes, as with real drivers. The cluster
has 500 nodes, 5,000 nodes, or only one, so that the pods need new nodes.

The time is the CPU time of a whole plan on one thread, without decoding. It includes the plan's
replays of kube-scheduler's placement in many orders. For comparison, kube-scheduler's own benchmark
for claim templates requires 40 to 80 pods a second on 500 nodes.
"""

import json
from collections.abc import Iterator
from typing import Any

from bench.figure import Figure, cpu_s
from bench.size import sized
from springtide.apps.plan import PlanRequest, run
from springtide.base.clock import Clock, Rng
from springtide.wire.documents import decode
from springtide.wire.source import InputSource
from tests.support.fakes.clock import FirstRng, FixedClock

DEVICES = 8
DRIVER = "gpu.example.com"
API = "resource.k8s.io/v1"
COUNTS = (1, 2, 4)
PODS = sized(1_000, tiny=3)
GROUPS = {
    "apiVersion": "springtide.io/v1alpha1",
    "kind": "NodeGroups",
    "groups": [{"name": "g", "maxSize": 10_000, "nodeSelector": {"matchLabels": {"pool": "g"}}}],
}
CLOCK: Clock = FixedClock()
RNG: Rng = FirstRng()


def measure() -> Iterator[Figure]:
    for name, nodes in (
        ("500 nodes", sized(500, tiny=5)),
        ("5,000 nodes", sized(5_000, tiny=20)),
        ("new nodes", 1),
    ):
        sources = [
            InputSource("cluster.json", json.dumps(cluster(nodes, PODS)).encode()),
            InputSource("groups.json", json.dumps(GROUPS).encode()),
        ]
        decoded = decode(sources)
        spent_s = cpu_s(lambda: run(decoded, PlanRequest(), clock=CLOCK, rng=RNG))  # noqa: B023 - called at once
        yield Figure(name, PODS / spent_s, "pods/s", f"{spent_s:.1f} s of CPU for {PODS:,} pods")


def cluster(nodes: int, pods: int) -> dict[str, Any]:
    """Return a cluster whose nodes have devices, with pending pods that claim some."""
    items = [item for index in range(nodes) for item in (_node(index), _slice(index))]
    templates = [_template(count) for count in COUNTS]
    pending = [_pod(index, COUNTS[index % len(COUNTS)]) for index in range(pods)]
    return {"apiVersion": "v1", "kind": "List", "items": [*items, CLASS, *templates, *pending]}


CLASS = {
    "apiVersion": API,
    "kind": "DeviceClass",
    "metadata": {"name": "gpu"},
    "spec": {"selectors": [{"cel": {"expression": f'device.driver == "{DRIVER}"'}}]},
}


def _node(index: int) -> dict[str, Any]:
    name = f"node-{index}"
    labels = {"pool": "g", "kubernetes.io/hostname": name}
    status = {"allocatable": {"cpu": "128", "memory": "512Gi", "pods": "110"}}
    metadata = {"name": name, "labels": labels}
    return {"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": status}


def _slice(index: int) -> dict[str, Any]:
    name = f"node-{index}"
    devices = [
        {
            "name": f"gpu-{device}",
            "attributes": {
                "model": {"string": "a100"},
                "numa": {"int": device // 4},
                "uuid": {"string": f"GPU-{index}-{device}"},
                "pciBusID": {"string": f"0000:{index:04x}:{device:02x}.0"},
            },
            "capacity": {"memory": {"value": "40Gi"}},
        }
        for device in range(DEVICES)
    ]
    pool = {"name": name, "generation": 1, "resourceSliceCount": 1}
    spec = {"driver": DRIVER, "nodeName": name, "pool": pool, "devices": devices}
    return {"apiVersion": API, "kind": "ResourceSlice", "metadata": {"name": name}, "spec": spec}


def _template(count: int) -> dict[str, Any]:
    expression = f'device.attributes["{DRIVER}"].model == "a100"'
    selectors = [{"cel": {"expression": expression}}]
    exactly = {"deviceClassName": "gpu", "count": count, "selectors": selectors}
    devices = {
        "requests": [{"name": "gpu", "exactly": exactly}],
        "constraints": [{"matchAttribute": f"{DRIVER}/numa"}],
    }
    metadata = {"name": f"t{count}", "namespace": "default"}
    spec = {"spec": {"devices": devices}}
    return {"apiVersion": API, "kind": "ResourceClaimTemplate", "metadata": metadata, "spec": spec}


def _pod(index: int, count: int) -> dict[str, Any]:
    claims = [{"name": "gpu", "resourceClaimTemplateName": f"t{count}"}]
    main = {"name": "main", "resources": {"requests": {"cpu": "1"}}}
    spec = {"containers": [main], "resourceClaims": claims}
    metadata = {"name": f"pod-{index}", "namespace": "default"}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
