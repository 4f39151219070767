"""Speed of stateless simulation, sessions and estimates, bytes to bytes, without HTTP.

Requests match the HAMi measurement: one device, 8,192 MiB and 10 cores, on nodes with only a name
and a registration. Full node objects are measured too. Each request runs with a cold and a warm
cache.
"""

import gc
import json
from collections.abc import Iterator
from itertools import count
from typing import Any, Final

from bench.clusters import node
from bench.figure import Figure, cpu_s
from springtide.apps.simulation.sessions import (
    RequestTime,
    SimulationService,
    build_context,
    filter_simulation,
)
from springtide.edge.machine import MachineClock

PEER_MS: Final = {1_000: 64, 5_000: 324}
"""Milliseconds of HAMi's simulation, decoding and encoding included."""
GROUPS: Final = 4
IMAGES: Final = 62
"""Images per node; makes 5,000 nodes 75 MB."""
BATCH: Final = 500
BATCHES: Final = 20
TRIES: Final = 5
AT: Final = RequestTime(elapsed_s=0.0, unix_s=1_800_000_000.0)

Json = dict[str, Any]


def measure() -> Iterator[Figure]:
    for nodes, peer in PEER_MS.items():
        bare = [bare_node(index) for index in range(nodes)]
        yield from _measure_filter(f"{nodes:,} nodes", bare, peer=peer)
        gc.collect()
    full = [node(index, GROUPS, images=IMAGES) for index in range(5_000)]
    yield from _measure_filter("5,000 full nodes", full)
    gc.collect()
    yield from _measure_place()
    yield from _measure_evaluate()
    yield from _measure_estimate()


def _measure_filter(name: str, nodes: list[Json], *, peer: int = 0) -> Iterator[Figure]:
    body = encoded({"Pod": pod(0, gpumem=8192, gpucores=10), "Nodes": {"items": nodes}})
    first_ms, cached_ms = [], []
    for _ in range(TRIES):
        context = build_context()
        first_ms.append(cpu_s(lambda: filter_simulation(body, context).body) * 1e3)  # noqa: B023 - called at once
        cached_ms.append(cpu_s(lambda: filter_simulation(body, context).body) * 1e3)  # noqa: B023 - called at once
    size = f"{len(body) / 1e6:.0f} MB"
    note = f"{size}, stored figure for HAMi: {peer} ms" if peer else size
    yield Figure(name, min(first_ms), "ms", note)
    yield Figure(f"{name}, cached", min(cached_ms), "ms", size)


def _measure_place() -> Iterator[Figure]:
    """Measure placement in a session and compare it with a stateless call."""
    nodes = [bare_node(index) for index in range(1_000)]
    names = [item["metadata"]["name"] for item in nodes]
    service = _session(nodes)
    numbers = count()
    bodies = [
        encoded(
            {
                "operationId": f"batch-{batch}",
                "pods": [
                    {"pod": pod(number, gpumem=1000 + 100 * (number % 7)), "node": names[place]}
                    for place, number in zip(range(BATCH), numbers, strict=False)
                ],
            }
        )
        for batch in range(BATCHES)
    ]

    def place() -> None:
        for body in bodies:
            reply = service.call("client", "session", "place", body, AT)
            assert b'"placed":false' not in reply.body

    rate = BATCH * BATCHES / cpu_s(place)
    yield Figure("pods placed in a session", rate, "pods/s", f"1,000 nodes, batches of {BATCH}")
    request = encoded({"Pod": pod(0, gpumem=1000), "Nodes": {"items": nodes}})
    context = build_context()
    call_s = cpu_s(lambda: filter_simulation(request, context).body, repeat=TRIES)
    note = f"{call_s * 1e3:.1f} ms for 1,000 nodes, {1e6 / rate:.0f} µs per pod"
    yield Figure("session speed-up over stateless call", call_s * rate, "times", note)


def _measure_evaluate() -> Iterator[Figure]:
    service = _session([bare_node(index) for index in range(5_000)])
    body = encoded({"pods": [pod(0, gpumem=8192, gpucores=10)]})

    def evaluate() -> None:
        assert service.call("client", "session", "evaluate", body, AT).status == 200

    yield Figure("first evaluation, 5,000 nodes", cpu_s(evaluate) * 1e3, "ms", "uncached class")
    yield Figure("evaluation, 5,000 nodes", cpu_s(evaluate, repeat=20) * 1e3, "ms", "cached class")


def _measure_estimate() -> Iterator[Figure]:
    for shapes, kinds in ((1, 20), (10, GROUPS)):
        templates = [{"node": _template(index, kinds)} for index in range(20)]
        pods = [
            {"pod": pod(index, gpumem=2000 + 1200 * index), "count": 10_000 // shapes}
            for index in range(shapes)
        ]
        body = encoded({"templates": templates, "pods": pods})
        service = SimulationService(build_context(), MachineClock())
        took_ms = cpu_s(lambda: service.estimate(body), repeat=TRIES) * 1e3  # noqa: B023 - called at once
        note = f"10,000 pods of {shapes} shapes, 20 templates of {kinds} kinds"
        yield Figure(f"estimate, {shapes} shapes", took_ms, "ms", note)


def _session(nodes: list[Json]) -> SimulationService:
    service = SimulationService(build_context(), MachineClock())
    body = encoded({"operationId": "open", "nodes": nodes})
    reply = service.open("client", "session", body, AT)
    assert reply.status == 201, reply.body
    return service


def bare_node(index: int) -> Json:
    """Return a node with its name and registration alone."""
    metadata = node(index, GROUPS, images=0)["metadata"]
    key = "hami.io/node-nvidia-register"
    return {
        "metadata": {"name": metadata["name"], "annotations": {key: metadata["annotations"][key]}}
    }


def _template(index: int, kinds: int) -> Json:
    """Return one of `kinds` templates that differ in device memory."""
    template = node(index, GROUPS, images=0)
    key = "hami.io/node-nvidia-register"
    cards = json.loads(template["metadata"]["annotations"][key])
    for card in cards:
        card["devmem"] = 16384 + 2048 * (index % kinds)
    template["metadata"]["annotations"][key] = json.dumps(cards)
    return template


def pod(index: int, **limits: int) -> Json:
    """Return a pod that requests one device."""
    amounts = {f"nvidia.com/{name}": str(value) for name, value in {"gpu": 1, **limits}.items()}
    return {
        "metadata": {"name": f"pod-{index}", "namespace": "default", "uid": f"uid-{index}"},
        "spec": {"containers": [{"name": "main", "resources": {"limits": amounts}}]},
    }


def encoded(value: Json) -> bytes:
    return json.dumps(value, separators=(",", ":")).encode()
