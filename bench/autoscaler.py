"""The cost of whole loops of the autoscaler, on Cluster Autoscaler's workloads and on GPU nodes.

Objects arrive as JSON through the real informers. As in Cluster Autoscaler's benchmarks, a loop
starts with a filled cache, and the provider and the API server answer at once. So the CPU time of
a loop, on one thread, does not include decoding. Each workload runs in a new process:

- One loop adds 1,000 nodes for 50,000 pods without devices. Cluster Autoscaler took 14.9 s in a
  separate run.
- One loop scales 2,000 nodes down to 800. Cluster Autoscaler took 17.6 s in a separate run.
- A cluster has 150,000 GPU pods on 5,000 nodes of eight GPUs, in 20 groups. First nothing changes,
  then 100 pods end, and then a pod arrives that fits no node.
- A ProvisioningRequest asks for 1,000 pods of half a card each. Afterwards, 200 requests for 16
  pods each stay open, all of different shapes. Half of them wait for nodes, and half fit no group.

A time until the provider is called is mostly the delay for which the autoscaler collects more pods.
"""

import asyncio
import multiprocessing
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import asynccontextmanager
from itertools import islice
from types import SimpleNamespace
from typing import Any

import msgspec
from msgspec.structs import replace

from bench import clusters
from bench.figure import Figure
from bench.size import sized
from springtide.apps.autoscaler.context import AutoscalerContext
from springtide.apps.autoscaler.controller import AutoscalerController
from springtide.apps.autoscaler.settings import AutoscalerSettings
from springtide.edge.kube import InformerTiming, KubeCluster
from springtide.edge.kube.transport import ApiRequest, ApiResponse
from springtide.edge.machine import MachineClock, MachineWallClock, SeededRng
from springtide.edge.peak_memory import peak_mib
from springtide.engine.scaledown.inputs import ScaleDownOptions
from springtide.model.node_group import NodeGroup
from springtide.model.provider import Instance, ProviderGroup
from springtide.runtime.service import freeze_heap_after
from springtide.state.informers import ClusterInformers, watched_resources
from springtide.wire.k8s import DecodeCache, decode_node
from springtide.wire.k8s.api_resources import PROVISIONING_REQUESTS, TEMPLATE_RESOURCES

Json = dict[str, Any]
UNSCHEDULABLE = {
    "conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]
}
SCALE_UP_NODES = sized(1000, tiny=10)
SCALE_DOWN_NODES = sized(2000, tiny=20)
GPU_NODES = sized(5000, tiny=100)


def measure() -> Iterator[Figure]:
    for workload in (_scale_up, _scale_down, _large, _requests):
        with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
            yield from pool.submit(_run, workload).result()


def _run(workload: Callable[[], Any]) -> list[Figure]:
    return asyncio.run(workload())


async def _scale_up() -> list[Figure]:
    template = decode_node(msgspec.json.encode(_plain_node(0)), DecodeCache())
    group = NodeGroup(name="g", max_size=SCALE_UP_NODES, template=template)
    backend = FakeBackend([], (_plain_pod(index, 200) for index in range(50 * SCALE_UP_NODES)))
    backend.provider_groups = [ProviderGroup(group=group, target=0)]
    controller = await backend.start(AutoscalerSettings())
    took_s = await _cpu_s(controller.run_once())
    assert backend.provider_groups[0].target == SCALE_UP_NODES
    next_s = await _cpu_s(controller.run_once())
    note = f"CPU; the next loop, while those nodes start, takes {next_s:.2f} s"
    return [Figure("50,000 pods onto 1,000 new nodes", took_s, "s", note)]


async def _scale_down() -> list[Figure]:
    nodes = SCALE_DOWN_NODES
    pods = (_plain_pod(index, 100, f"n{index % nodes}") for index in range(40 * nodes))
    backend = FakeBackend(map(_plain_node, range(nodes)), pods)
    backend.provider_groups = [provider_group("g", [f"n{index}" for index in range(nodes)])]
    options = ScaleDownOptions(unneeded_s=0, parallelism_max=nodes, drain_parallelism_max=nodes)
    controller = await backend.start(AutoscalerSettings(scale_down=options))
    started_s = time.process_time()
    await controller.run_once()
    await asyncio.sleep(0)  # The drains taint their nodes.
    took_s = time.process_time() - started_s
    assert backend.tainted == nodes * 3 // 5, backend.tainted
    note = f"CPU, until {backend.tainted:,} nodes are tainted"
    return [Figure("scale-down of 2,000 nodes to 800", took_s, "s", note)]


async def _large() -> list[Figure]:
    def node(index: int) -> Json:
        item = clusters.node(index, 20)
        item["metadata"]["name"] = item["spec"]["providerID"] = f"n{index}"
        return item

    def pod(index: int) -> Json:
        host, slot = divmod(index, 30)
        cards = msgspec.json.decode(clusters.registration(host, 1, "", 8))
        mib = clusters.CARDS[host % 20 % len(clusters.CARDS)][2] // 5
        request = shapes[index % 100] | {"cpu": "3", "gpumem": mib}
        return clusters.pod(
            index, request, placed=(f"n{host}", cards[slot % 8]["id"]), memory_mib=mib
        )

    shapes = clusters.shapes(100)
    backend = FakeBackend(map(node, range(GPU_NODES)), map(pod, range(30 * GPU_NODES)))
    backend.provider_groups = [
        provider_group(f"g{g}", [f"n{n}" for n in range(g, GPU_NODES, 20)]) for g in range(20)
    ]
    controller = await backend.start(AutoscalerSettings())
    await controller.run_once()
    idle_s = min([await _cpu_s(controller.run_once()) for _ in range(3)])
    for index in range(100):
        backend.send_pod("DELETED", pod(index * 30))
    await asyncio.sleep(0.1)
    changed_s = await _cpu_s(controller.run_once())
    running = asyncio.create_task(controller.run())
    await asyncio.sleep(0.5)
    started_s = time.perf_counter()
    pending = clusters.pod(150_000, shapes[0] | {"cpu": "100", "gpumem": 8000}, placed=None)
    backend.send_pod("ADDED", pending | {"status": UNSCHEDULABLE})
    await asyncio.wait_for(backend.increased.wait(), 60)
    latency_s = time.perf_counter() - started_s
    running.cancel()
    note = f"on {GPU_NODES:,} GPU nodes"
    return [
        Figure("nothing changed", idle_s * 1000, "ms", f"CPU of one loop {note}"),
        Figure("100 pods changed", changed_s * 1000, "ms", f"CPU of one loop {note}"),
        Figure("unschedulable pod to provider call", latency_s, "s", f"wall time {note}"),
        Figure("peak memory", peak_mib(), "MiB", note),
    ]


async def _requests() -> list[Figure]:
    """Half of the 200 requests wait for nodes that are requested, and no group helps the others."""
    node = clusters.node(0, 1)
    node["metadata"]["name"] = node["spec"]["providerID"] = "n0"
    mib = clusters.CARDS[0][2]
    backend = FakeBackend([node], [])
    backend.provider_groups = [provider_group("g", ["n0"])]
    backend.lists["/api/v1/podtemplates"] = iter(
        _pod_template(f"t{index}", mib // 2 - index if index % 2 == 0 else mib + index)
        for index in range(201)
    )
    controller = await backend.start(AutoscalerSettings(serves_requests=True))
    running = asyncio.create_task(controller.run())
    await asyncio.sleep(0.5)
    started_s = time.perf_counter()
    backend.send_request("ADDED", _request(200, 1000))
    await asyncio.wait_for(backend.increased.wait(), 60)
    latency_s = time.perf_counter() - started_s
    assert backend.provider_groups[0].target == 63, backend.provider_groups[0].target
    controller.stop()
    await running

    backend.send_request("DELETED", _request(200, 1000))
    for index in range(200):
        backend.send_request("ADDED", _request(index, 16))
    for _ in range(8):
        await asyncio.sleep(0.1)
        await controller.run_once()
    assert len(backend.answered) == 201
    idle_s = min([await _cpu_s(controller.run_once()) for _ in range(3)])
    backend.send_pod("ADDED", _plain_pod(0, 100, "n0"))
    await asyncio.sleep(0.1)
    changed_s = await _cpu_s(controller.run_once())
    note = "CPU of one loop"
    return [
        Figure("request for 1,000 pods to provider call", latency_s, "s", "wall time"),
        Figure("200 open requests, nothing changed", idle_s * 1000, "ms", note),
        Figure("200 open requests, one pod changed", changed_s * 1000, "ms", note),
    ]


class FakeBackend:
    """The API transport and the provider."""

    def __init__(self, nodes: Iterable[Json], pods: Iterable[Json]) -> None:
        self.provider_groups: list[ProviderGroup] = []
        self.increased = asyncio.Event()
        self.tainted = 0
        self.answered: set[str] = set()
        self.lists: dict[str, Iterator[Json]] = {
            "/api/v1/nodes": iter(nodes),
            "/api/v1/pods": iter(pods),
        }
        self._events: dict[str, asyncio.Queue[bytes]] = defaultdict(asyncio.Queue)
        self._requests: dict[str, Json] = {}
        self._version = 10**9

    async def start(self, settings: AutoscalerSettings) -> AutoscalerController:
        def log(event: str, **fields: object) -> None:
            assert event == "autoscaler", (event, fields)

        clock, rng = MachineClock(), SeededRng(0)
        # Unlike an API server, this one never ends a watch.
        timing = InformerTiming(clock=clock, rng=rng, silence_s_max=3600)
        cluster = KubeCluster(self, timing=timing)
        extra = (PROVISIONING_REQUESTS, *TEMPLATE_RESOURCES) if settings.serves_requests else ()
        informers = ClusterInformers(cluster, log=log, resources=(*watched_resources(), *extra))
        self._watching = asyncio.create_task(informers.run())
        self._watching.add_done_callback(lambda _: informers.synced.set())
        await freeze_heap_after(informers.synced)
        informers.flush().sync()
        context = AutoscalerContext(
            cluster=cluster,
            informers=informers,
            settings=settings,
            clock=clock,
            wall_clock=MachineWallClock(),
            rng=rng,
            log=log,
        )
        return AutoscalerController(context, self)

    def send_pod(self, change: str, pod: Json) -> None:
        self._send_event("pods", change, pod)

    def send_request(self, change: str, request: Json) -> None:
        self._requests[request["metadata"]["name"]] = request
        self._send_event("provisioningrequests", change, request)

    def _send_event(self, plural: str, change: str, item: Json) -> None:
        self._version += 1
        item["metadata"]["resourceVersion"] = str(self._version)
        self._events[plural].put_nowait(
            msgspec.json.encode({"type": change, "object": item}) + b"\n"
        )

    async def send(self, request: ApiRequest) -> ApiResponse:
        self.tainted += "/nodes/" in request.path and "ToBeDeleted" in str(request.body)
        if "/provisioningrequests/" in request.path:
            self.answered.add(name := request.path.split("/")[-2])
            status = msgspec.convert(request.body, dict)["status"]
            self.send_request("MODIFIED", self._requests[name] | {"status": status})
        items = list(islice(self.lists.get(request.path, ()), 500))
        name = request.path.rpartition("/")[2]
        token = items[-1]["metadata"]["name"] if items else ""
        metadata = {"name": name, "uid": name, "resourceVersion": "1", "continue": token}
        body = {"kind": "List", "metadata": metadata, "items": items, "data": {"status": "{}"}}
        if not request.query:
            del body["kind"]
        return ApiResponse(status=200, body=msgspec.json.encode(body))

    @asynccontextmanager
    async def stream(self, path: str, _query: object) -> AsyncIterator[Any]:
        events = self._events[path.rpartition("/")[2]]
        yield SimpleNamespace(status=200, retry_after="", chunk=events.get)

    async def groups(self, _nodes: object) -> list[ProviderGroup]:
        """Return new records each time, as a real provider does."""
        return [
            replace(item, instances=tuple(map(replace, item.instances)))
            for item in self.provider_groups
        ]

    async def increase_size(self, group: ProviderGroup, count: int) -> None:
        self.provider_groups[self.provider_groups.index(group)] = replace(
            group, target=group.target + count
        )
        self.increased.set()


async def _cpu_s(work: Awaitable[None]) -> float:
    started_s = time.process_time()
    await work
    return time.process_time() - started_s


def provider_group(name: str, ids: list[str]) -> ProviderGroup:
    instances = tuple(Instance(id=instance_id) for instance_id in ids)
    return ProviderGroup(
        group=NodeGroup(name=name, max_size=5000), target=len(ids), instances=instances
    )


def _pod_template(name: str, memory_mib: int) -> Json:
    limits = {"cpu": "1", "nvidia.com/gpu": "1", "nvidia.com/gpumem": str(memory_mib)}
    containers = [{"name": "main", "image": "app", "resources": {"limits": limits}}]
    return {
        "metadata": {"name": name, "namespace": "default", "uid": name},
        "template": {"spec": {"containers": containers}},
    }


def _request(index: int, count: int) -> Json:
    pod_sets = [{"podTemplateRef": {"name": f"t{index}"}, "count": count}]
    return {
        "metadata": {"name": f"r{index}", "namespace": "default", "uid": f"r{index}"},
        "spec": {"provisioningClassName": "atomic-scale-up.springtide.io", "podSets": pod_sets},
    }


def _plain_node(index: int) -> Json:
    name, amounts = f"n{index}", {"cpu": "10", "memory": "10000", "pods": "110"}
    ready = [{"type": "Ready", "status": "True"}]
    return {
        "metadata": {"name": name, "uid": name},
        "spec": {"providerID": name},
        "status": {"capacity": amounts, "allocatable": amounts, "conditions": ready},
    }


def _plain_pod(index: int, size: int, node: str = "") -> Json:
    owners = [{"kind": "ReplicaSet", "name": "r", "uid": "r", "controller": True}] if node else []
    resources = {"requests": {"cpu": f"{size}m", "memory": str(size)}}
    return {
        "metadata": {
            "name": f"p{index}",
            "namespace": "default",
            "uid": f"p{index}",
            "ownerReferences": owners,
        },
        "spec": {"nodeName": node, "containers": [{"name": "main", "resources": resources}]},
        "status": {"phase": "Running"} if node else UNSCHEDULABLE,
    }
