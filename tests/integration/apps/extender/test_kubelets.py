"""The extender with fake kubelets and device plugins at HAMi's request rate, in virtual time."""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime

import msgspec
import pytest

from springtide.apps.extender import ExtenderClocks, ExtenderServer, ExtenderSettings
from springtide.apps.extender.driver import NodesPassed
from springtide.edge.cluster import pod_ref
from springtide.engine.extender import DeviceSchedulerSettings
from springtide.runtime.virtual_time import LoopClock
from springtide.wire.extender import BindingArguments, FilterArguments
from springtide.wire.k8s import DecodeCache, decode_pod
from tests.support.fakes.kubernetes.behavior import NodeBehavior, PluginBehavior
from tests.support.fakes.kubernetes.device_plugin import REAL_QPS
from tests.support.fakes.kubernetes.fleet import NodeFleet
from tests.support.fakes.kubernetes.kubelet_client import MemoryKubeletClient
from tests.support.fakes.kubernetes.live_fleet import gpu_node
from tests.support.fakes.kubernetes.node_worker import NodeTiming
from tests.support.fakes.memory_cluster import MemoryCluster
from tests.support.fakes.object_store import ObjectStore
from tests.support.harness.extender import PODS, new_scheduler, pod_object
from tests.support.harness.loopback import CapturedLog

pytestmark = pytest.mark.virtual_time

THROTTLED = NodeBehavior(plugin_qps=REAL_QPS)
PAUSED = NodeBehavior(plugin_qps=REAL_QPS, allocates=PluginBehavior.SILENT)
SETTINGS = DeviceSchedulerSettings(writes_at_bind=True, annotates_in_binding=True)
BEGIN_S = 1_800_000_000


class LoopWallClock:
    def unix_s(self) -> float:
        return BEGIN_S + asyncio.get_running_loop().time()

    def now(self) -> datetime:
        return datetime.fromtimestamp(self.unix_s(), UTC)


class GpuCluster:
    """Nodes n0, n1 and so on, with `binpack`. A pod is named after the memory that it requests."""

    def __init__(self, nodes: int, settings: DeviceSchedulerSettings) -> None:
        self.store, self.log = ObjectStore(), CapturedLog()
        self.api = MemoryCluster(self.store)
        self.names = tuple(f"n{index}" for index in range(nodes))
        self.errors: list[str] = []
        self.tasks: list[asyncio.Task[None]] = []
        clock, wall_clock = LoopClock(), LoopWallClock()
        self.fleet = NodeFleet(
            self.api,
            MemoryKubeletClient(self.store),
            map(gpu_node, self.names),
            timing=NodeTiming(clock=clock, now=wall_clock.now),
        )
        self.server = ExtenderServer(
            self.api,
            new_scheduler(settings),
            settings=ExtenderSettings(),
            clocks=ExtenderClocks(clock, wall_clock),
            log=self.log,
        )

    async def submit(self, *sizes_mib: int) -> None:
        for size_mib in sizes_mib:
            self.store.create(PODS, "team", pod_object(str(size_mib), gpu=1, gpumem=size_mib))
            self.tasks.append(asyncio.create_task(self._schedule(str(size_mib))))
            await asyncio.sleep(0.01)

    def submit_stray(self) -> None:
        stray = pod_object("stray", gpu=1)
        stray["spec"]["nodeName"] = "n0"
        self.store.create(PODS, "team", stray)

    async def _schedule(self, name: str) -> None:
        """Act as kube-scheduler: filter and bind, until the bind succeeds."""
        driver = self.server.driver
        while True:
            raw = msgspec.Raw(msgspec.json.encode(self.store.read(PODS, "team", name)))
            pod = decode_pod(raw, DecodeCache())
            passed = await driver.filter(FilterArguments(pod=pod, names=self.names))
            assert isinstance(passed, NodesPassed), passed
            error = await driver.bind(
                BindingArguments(name=name, namespace="team", uid=pod.uid, node=passed.names[0])
            )
            if not error:
                return
            self.errors.append(error)
            await asyncio.sleep(1)

    def received_mib(self) -> dict[str, int]:
        """Return the memory limit that each admitted pod was given."""
        return {
            key.removeprefix("team/"): containers["main"][0].memory_mib
            for name in self.names
            for key, containers in self.fleet.received(name).items()
        }

    def admitted(self) -> Counter[str]:
        return +Counter({name: len(self.fleet.received(name)) for name in self.names})


@asynccontextmanager
async def gpu_cluster(
    nodes: int = 1,
    behavior: NodeBehavior = THROTTLED,
    settings: DeviceSchedulerSettings = SETTINGS,
) -> AsyncIterator[GpuCluster]:
    cluster = GpuCluster(nodes, settings)
    async with cluster.server.writer, asyncio.TaskGroup() as group:
        loops = [
            group.create_task(run()) for run in (cluster.fleet.run, cluster.server.informers.run)
        ]
        cluster.server.driver.holds_lease = lambda: True
        cluster.server.driver.set_leading(is_leading=True)
        for name in cluster.names:
            await cluster.fleet.set_behavior(name, behavior)
        await asyncio.sleep(1)
        yield cluster
        await asyncio.gather(*cluster.tasks)
        for task in loops:
            task.cancel()
    assert not cluster.log.of("bug")


def own_sizes(sizes_mib: range) -> dict[str, int]:
    return {str(size_mib): size_mib for size_mib in sizes_mib}


@pytest.mark.exhaustive
@pytest.mark.parametrize(("pause_s", "first_served"), [(3, 101), (15, 102)])
async def test_forced_deletion_during_a_pause_gives_no_pod_anothers_devices(
    pause_s: int, first_served: int
) -> None:
    async with gpu_cluster(behavior=PAUSED) as cluster:
        await cluster.submit(*range(100, 107))
        await asyncio.sleep(20)
        await cluster.api.delete(pod_ref("team", "100"), grace_s=0)
        await asyncio.sleep(pause_s)
        await cluster.fleet.set_behavior("n0", THROTTLED)
        await asyncio.sleep(60)

    received_mib = cluster.received_mib()
    received_mib.pop("100", None)
    assert received_mib.items() <= own_sizes(range(101, 107)).items()
    assert len(received_mib) == 107 - first_served


@pytest.mark.exhaustive
@pytest.mark.parametrize("position", range(4))
async def test_stray_pod_costs_at_most_one_other_pod(position: int) -> None:
    async with gpu_cluster() as cluster:
        await cluster.submit(*range(100, 100 + position))
        cluster.submit_stray()
        await cluster.submit(*range(100 + position, 112))
        await asyncio.sleep(60)

    received_mib = cluster.received_mib()
    received_mib.pop("stray", None)
    assert received_mib.items() <= own_sizes(range(100, 112)).items()
    assert len(received_mib) >= 11


@pytest.mark.exhaustive
@pytest.mark.parametrize(("pods", "nodes"), [(12, 1), (40, 3)])
async def test_burst_is_packed_on_as_few_nodes_as_can_admit_it_in_time(
    pods: int, nodes: int
) -> None:
    async with gpu_cluster(6) as cluster:
        await cluster.submit(*range(100, 100 + pods))
        await asyncio.sleep(28)

    assert cluster.received_mib() == own_sizes(range(100, 100 + pods))
    assert (len(cluster.admitted()), cluster.errors) == (nodes, [])


@pytest.mark.exhaustive
async def test_node_whose_plugin_has_proved_fast_takes_a_longer_queue() -> None:
    async with gpu_cluster(2, NodeBehavior(allocate_s=0.1)) as cluster:
        await cluster.submit(*range(100, 110))
        await asyncio.sleep(5)
        await cluster.submit(*range(110, 150))
        await asyncio.sleep(10)

    assert cluster.admitted() == {"n0": 50}


@pytest.mark.exhaustive
async def test_node_whose_plugin_has_proved_slow_takes_a_shorter_queue() -> None:
    async with gpu_cluster(2) as cluster:
        await cluster.fleet.set_behavior("n0", NodeBehavior(allocate_s=4))
        await cluster.submit(*range(100, 106))
        await asyncio.sleep(30)
        await cluster.submit(*range(106, 118))
        await asyncio.sleep(30)

    assert (cluster.admitted(), cluster.errors) == ({"n0": 13, "n1": 5}, [])


@pytest.mark.parametrize("leaves_choice", [False, True])
async def test_hung_node_is_avoided_until_its_plugin_responds(*, leaves_choice: bool) -> None:
    settings = msgspec.structs.replace(SETTINGS, leaves_choice=leaves_choice)
    async with gpu_cluster(2, settings=settings) as cluster:
        await cluster.fleet.set_behavior("n0", PAUSED)
        await cluster.submit(100)
        await asyncio.sleep(8)
        await cluster.submit(101, 102, 103)
        await asyncio.sleep(5)
        while_hung = cluster.admitted()
        await cluster.fleet.set_behavior("n0", THROTTLED)
        await asyncio.sleep(2)

    assert (while_hung, cluster.errors) == ({"n1": 3}, [])
    assert not cluster.server.driver.scheduler.picker.congested


async def test_pods_queued_behind_a_hung_plugin_time_out_once_and_move() -> None:
    async with gpu_cluster(2) as cluster:
        await cluster.fleet.set_behavior("n0", PAUSED)
        await cluster.submit(100, 101, 102)
        await asyncio.sleep(35)

    assert (cluster.admitted(), len(cluster.errors)) == ({"n1": 2}, 2)


@pytest.mark.exhaustive
async def test_congested_nodes_share_a_burst_that_no_node_can_admit_in_time() -> None:
    async with gpu_cluster(3) as cluster:
        await cluster.fleet.set_behavior("n0", PAUSED)
        await cluster.submit(100)
        await asyncio.sleep(8)
        await cluster.submit(*range(101, 135))
        await asyncio.sleep(30)

    assert (cluster.admitted(), cluster.errors) == ({"n1": 17, "n2": 17}, [])


@pytest.mark.exhaustive
async def test_node_whose_plugin_fails_every_pod_is_avoided_and_later_tried_again() -> None:
    async with gpu_cluster(2) as cluster:
        picker = cluster.server.driver.scheduler.picker
        await cluster.fleet.set_behavior("n0", NodeBehavior(allocates=PluginBehavior.FAILS))
        for size_mib in range(100, 106):
            await cluster.submit(size_mib)
            await asyncio.sleep(40)
        assert (cluster.admitted(), set(picker.congested)) == ({"n1": 3}, {"n0"})

        await asyncio.sleep(300)
        assert not picker.congested


async def test_only_node_gets_pods_despite_failures_and_recovers_with_the_first_success() -> None:
    async with gpu_cluster(behavior=NodeBehavior(allocates=PluginBehavior.FAILS)) as cluster:
        await cluster.submit(100, 101, 102)
        await asyncio.sleep(200)
        await cluster.fleet.set_behavior("n0", THROTTLED)
        await cluster.submit(103)
        await asyncio.sleep(3)

    assert cluster.received_mib() == {"103": 103}
    assert not cluster.server.driver.scheduler.picker.congested


@pytest.mark.exhaustive
@pytest.mark.parametrize(("outage_s", "lost"), [(8, 1), (20, 2), (50, 3)])
async def test_failing_plugin_costs_one_queued_pod_for_each_growing_pause(
    outage_s: int, lost: int
) -> None:
    async with gpu_cluster(behavior=NodeBehavior(allocates=PluginBehavior.FAILS)) as cluster:
        await cluster.submit(*range(100, 107))
        await asyncio.sleep(outage_s)
        await cluster.fleet.set_behavior("n0", THROTTLED)
        await asyncio.sleep(90)

    assert cluster.received_mib().items() <= own_sizes(range(100, 107)).items()
    assert cluster.admitted() == {"n0": 7 - lost}


async def test_pods_queued_behind_a_failed_allocation_move_at_once() -> None:
    async with gpu_cluster(2) as cluster:
        await cluster.fleet.set_behavior("n0", PAUSED)
        await cluster.submit(100, 101, 102)
        await cluster.fleet.set_behavior("n0", NodeBehavior(allocates=PluginBehavior.FAILS))
        await asyncio.sleep(5)
        assert cluster.admitted() == {"n1": 2}
