"""Runs each server in virtual time and without sockets, and checks that it has done its work."""

import asyncio
import json
from math import inf

from msgspec.structs import replace

from springtide.apps.extender import ExtenderClocks, ExtenderServer, ExtenderSettings
from springtide.edge.serving import HttpRequest, Route
from springtide.model.node_labels import AKS_POOL, INSTANCE_TYPE, REGION, ZONE
from springtide.model.provider import InstanceState
from springtide.replicas.apps.adapter import AdapterClocks, AdapterServer, AdapterSettings
from springtide.replicas.apps.adapter.endpoints import EXTERNAL_METRIC
from springtide.replicas.model.limits import ReplicaLimits
from springtide.replicas.prometheus import PrometheusClient, PrometheusConfig
from springtide.runtime.virtual_time import LoopClock
from springtide.state.informers import watched_resources
from tests.support.builders.plain_pods import Json
from tests.support.builders.records import card
from tests.support.fakes.cloud import Machine, Pool
from tests.support.fakes.memory_cluster import MemoryCluster
from tests.support.fakes.object_store import ObjectStore
from tests.support.fakes.prometheus_api import FakePrometheus, StoredSample
from tests.support.harness import adapter as adapters
from tests.support.harness import extender as extenders
from tests.support.harness import members
from tests.support.harness import simulation_service as simulations
from tests.support.harness.autoscaler import EPOCH_S, POD_KIND, AutoscaledCluster, VirtualWallClock
from tests.support.harness.companion import CompanionCluster, ScalingGroup
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.gang_service import RESOURCES, LiveGangs
from tests.support.harness.loopback import CapturedLog
from tests.work.clusters import ZONES, of_kind
from tests.work.counter import CallCounter

SCAN_S = 10
LATER_LOOPS = 5
MEMBERS_PER_WORKLOAD = 10


async def autoscaler_start(objects: list[Json], counter: CallCounter) -> None:
    """From the first listing to the request for new nodes."""
    cluster = _autoscaled(objects)
    with counter:
        cluster.start(scan_s=SCAN_S)
        await asyncio.sleep(SCAN_S / 2)
    assert sum(cluster.targets.values()) > len(of_kind(objects, "Node")), cluster.logs


async def autoscaler_later_loops(objects: list[Json], counter: CallCounter) -> None:
    """One pod ends before each loop, and nothing else changes."""
    cluster = _autoscaled(objects)
    cluster.start(scan_s=SCAN_S)
    await asyncio.sleep(SCAN_S / 2)
    first_loop = cluster.status.time
    with counter:
        for pod in of_kind(objects, "Pod")[:LATER_LOOPS]:
            cluster.store.delete(POD_KIND, "default", pod["metadata"]["name"], {})
            await asyncio.sleep(SCAN_S)
    assert not cluster.problems
    assert cluster.status.time > first_loop
    assert cluster.status.cluster_wide.scale_down.candidates > 0


async def companion(size: int, counter: CallCounter) -> None:
    """From the first listing to the placeholders that ask Cluster Autoscaler for nodes."""
    labels = {
        "gpu": "on",
        AKS_POOL: "gpu",
        INSTANCE_TYPE: "Standard_NV36ads_A10_v5",
        REGION: "eastus",
    }
    group = ScalingGroup("aks-gpu-1-vmss", labels, max_size=1000)
    cluster = CompanionCluster(group)
    for _ in range(size):
        cluster.add_node(labels | {ZONE: group.zones[0]})
    # A node holds two of these pods, so as many nodes again are needed.
    cluster.deploy("app", 4 * size, mib=10_000)
    await cluster.run(SCAN_S)
    with counter:
        cluster.start(scan_s=SCAN_S)
        await asyncio.sleep(2.5 * SCAN_S)
    assert len(cluster.placeholders) == size, (len(cluster.placeholders), cluster.logs)


async def gang_scheduler(objects: list[Json], counter: CallCounter) -> None:
    """From the first listing until every gang is bound."""
    live = LiveGangs(GangCluster())
    _store(live.store, objects)
    with counter:
        async with live.running():
            pass
    assert all(live.placement().values()), live.logged


async def extender(size: int, counter: CallCounter) -> None:
    """Filter all nodes and bind, for twenty pods in four shapes."""
    cluster = extenders.FakeCluster()
    names = [f"node-{number}" for number in range(size)]
    for name in names:
        cluster.add_node(name)
    server = ExtenderServer(
        MemoryCluster(cluster.store),
        extenders.new_scheduler(),
        settings=ExtenderSettings(),
        clocks=ExtenderClocks(LoopClock(), VirtualWallClock()),
        log=CapturedLog(),
    )
    routes = {route.endpoint.path: route for route in server.handlers.scheduler_routes()}
    informers = asyncio.create_task(server.informers.run())
    server.driver.set_leading(is_leading=True)
    async with server.writer:
        await asyncio.sleep(1)
        with counter:
            for number in range(20):
                name = f"pod-{number}"
                pod = cluster.add_pod(name, gpu=1, gpumem=2000 * (1 + number % 4))
                await asyncio.sleep(0.1)
                filtered = await _post(routes["/filter"], {"Pod": pod, "NodeNames": names})
                (node,) = filtered["NodeNames"]
                binding = {
                    "PodName": name,
                    "PodNamespace": "team",
                    "PodUID": pod["metadata"]["uid"],
                }
                await _post(routes["/bind"], binding | {"Node": node})
                assert cluster.pod(name)["spec"]["nodeName"] == node
                cluster.allocate(node)
    informers.cancel()


def simulation_filter(size: int, counter: CallCounter) -> None:
    """The call without a session, which brings the nodes and their pods each time."""
    held = [simulations.simulated_pod("held", gpu=1, gpumem=8000)]
    nodes = [simulations.node(f"n{n}", card(f"GPU-{n}"), pods=held) for n in range(size)]
    context = simulations.build_context()
    with counter:
        for number in range(5):
            pod = simulations.pod(f"pod-{number}")
            response = simulations.simulate_filter(pod, *nodes, context=context)
            assert len(simulations.fitting_nodes(response)) == size


def simulation_session(size: int, counter: CallCounter) -> None:
    """Open a session, then evaluate and place twenty pods."""
    nodes = [simulations.node(f"n{n}", card(f"GPU-{n}")) for n in range(size)]
    caller = simulations.SessionCaller()
    with counter:
        assert caller.open(*nodes).status == 201
        for number in range(20):
            pod = simulations.pod(f"pod-{number}")
            caller.evaluate(pod)
            assert caller.place(pod, on=f"n{number % size}")["placed"]


async def replica_members(size: int, counter: CallCounter) -> None:
    """All members and their leader, from a rise in load until the leader asks for twice as many."""
    settings = replace(members.SETTINGS, limits=ReplicaLimits(replicas_min=1, replicas_max=1000))
    per_replica = members.ROOMS.up_per_replica
    async with members.fleet(size, settings, load=size * per_replica) as fleet:
        await asyncio.sleep(60)
        fleet.load.total *= 2
        with counter:
            await members.until(fleet, 2 * size)


async def adapter(size: int, counter: CallCounter) -> None:
    """The HPA asks for both metrics of each workload. The first requests fill the caches."""
    api, prometheus = adapters.FakeAuthApi(), FakePrometheus()
    api.tokens["token"] = "hpa"
    workloads = [f"chat{number}" for number in range(size)]
    for workload in workloads:
        api.scale(workload, replicas=MEMBERS_PER_WORKLOAD, running=MEMBERS_PER_WORKLOAD)
        prometheus.samples += _member_samples(workload)
    server = AdapterServer(
        api,
        _DirectPrometheus(prometheus),
        settings=AdapterSettings(served=adapters.SERVED),
        clocks=AdapterClocks(LoopClock(), VirtualWallClock()),
        log=CapturedLog(),
    )
    (route,) = (route for route in server.handlers.routes() if route.endpoint == EXTERNAL_METRIC)
    with counter:
        for workload in workloads:
            for metric in (adapters.E, adapters.S):
                response = await route.answer(_metric_request(metric, workload))
                assert response.status == 200, response.body


class _DirectPrometheus(PrometheusClient):
    def __init__(self, fake: FakePrometheus) -> None:
        super().__init__(PrometheusConfig(url="http://prometheus.invalid"))
        self._fake = fake

    async def request(self, _endpoint, parameters):
        reply = self._fake.reply({"query": [parameters["query"]], "time": [str(EPOCH_S)]})
        return reply.status, reply.body


def _member_samples(workload: str) -> list[StoredSample]:
    samples = []
    for index in range(1, MEMBERS_PER_WORKLOAD + 1):
        labels = {
            "k8s_namespace_name": "game",
            "hpa_target_name": workload,
            "instance": f"{workload}-{index}",
        }
        for metric, value in ((adapters.E, MEMBERS_PER_WORKLOAD), (adapters.S, index)):
            samples.append(StoredSample({"__name__": metric, **labels}, str(value), EPOCH_S))
    return samples


def _metric_request(metric: str, workload: str) -> HttpRequest:
    return HttpRequest(
        path=f"{adapters.ROOT}/namespaces/game/{metric}",
        headers=[(b"authorization", b"Bearer token")],
        values={"namespace": "game", "metric": metric},
        query={"labelSelector": [f"hpa_target_name={workload}"]},
    )


async def _post(route: Route, body: Json) -> Json:
    request = HttpRequest(path=route.endpoint.path, body=json.dumps(body).encode())
    return json.loads((await route.answer(request)).body)


def _autoscaled(objects: list[Json]) -> AutoscaledCluster:
    """Return the objects in a cloud that has one group in each zone."""
    pools = {zone: Pool(max_size=1000) for zone in ZONES}
    for node in of_kind(objects, "Node"):
        pool = pools[node["metadata"]["labels"][ZONE]]
        running = Machine(joins_s=inf, registers_s=inf, cards=0, state=InstanceState.RUNNING)
        pool.machines[node["spec"]["providerID"]] = running
        pool.target += 1
    cluster = AutoscaledCluster(**pools)
    cluster.documents = []
    kinds = {obj["kind"] for obj in objects}
    cluster.resources = tuple(api for api in watched_resources() if api.kind in kinds)
    _store(cluster.store, objects)
    return cluster


def _store(store: ObjectStore, objects: list[Json]) -> None:
    for obj in objects:
        if obj["kind"] != "NodeGroups":
            store.create(RESOURCES[obj["kind"]], obj["metadata"].get("namespace", ""), obj)
