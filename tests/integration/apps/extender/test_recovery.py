"""Over HTTP: the extender recovers from repeated, failed and throttled scheduling calls."""

import asyncio
from pathlib import Path

import msgspec
import pytest

from springtide.edge.cluster import ApiServerError, ClusterError, ObjectRef, ThrottledError
from springtide.edge.cluster.leadership import may_repeat_write
from springtide.edge.machine import MachineWallClock
from springtide.engine.extender import DeviceSchedulerSettings, node_lock
from springtide.wire import yaml
from tests.support.fakes.memory_cluster import MemoryCluster
from tests.support.fakes.object_store import Object
from tests.support.harness.extender import (
    LOCK,
    NODES,
    PODS,
    FakeCluster,
    new_scheduler,
    running_extender,
    until,
)

pytestmark = pytest.mark.real_time

CASES = Path(__file__).parents[3] / "cases"


class FailingBindings(MemoryCluster):
    """A cluster that responds to the first binding requests with errors."""

    def __init__(self, cluster: FakeCluster, *errors: ClusterError) -> None:
        super().__init__(cluster.store)
        self.errors = list(errors)

    async def bind(self, pod: ObjectRef, node: str) -> None:
        if self.errors:
            raise self.errors.pop(0)
        await super().bind(pod, node)


def load_case(name: str) -> FakeCluster:
    cluster = FakeCluster()
    for document in yaml.load_documents((CASES / name / "cluster.yaml").read_bytes(), name):
        body: Object = msgspec.to_builtins(document.value)
        kind = NODES if body["kind"] == "Node" else PODS
        cluster.store.create(kind, body["metadata"].get("namespace", ""), body)
    return cluster


@pytest.mark.exhaustive
async def test_a_pod_that_is_filtered_again_during_its_bind_can_be_bound() -> None:
    cluster = FakeCluster()
    cluster.add_node("n1")
    first, second = cluster.add_pod("a", gpu=1), cluster.add_pod("b", gpu=1)

    async with running_extender(MemoryCluster(cluster.store)) as extender:
        await extender.filter(first, "n1")
        await extender.bind(first, "n1")
        await extender.filter(second, "n1")
        abandoned = asyncio.create_task(extender.bind(second, "n1"))
        await until(lambda: extender.server.driver.binds)

        await extender.filter(second, "n1")

        assert extender.server.driver.binds == 0
        assert "cancelled" in await abandoned
        cluster.allocate("n1")
        assert await extender.bind(second, "n1") == ""


@pytest.mark.exhaustive
@pytest.mark.parametrize("writes_at_bind", [True, False])
async def test_a_failed_bind_releases_its_cards(*, writes_at_bind: bool) -> None:
    cluster = load_case("failed-bind-keeps-cards")
    first, other = (cluster.store.read(PODS, "ml", name) for name in ("first", "other"))
    live = new_scheduler(DeviceSchedulerSettings(writes_at_bind=writes_at_bind))

    async with running_extender(
        FailingBindings(cluster, ApiServerError("500")), scheduler=live
    ) as extender:
        await extender.filter(first, "gpu-1")

        assert await extender.bind(first, "gpu-1") == "500"
        assert (await extender.filter(other, "gpu-1"))["NodeNames"] == ["gpu-1"]


async def test_a_lock_does_not_expire_during_allocation() -> None:
    cluster = load_case("lock-expires-during-allocation")
    old = node_lock.encode(MachineWallClock().unix_s() - 7 * 60, ("ml", "slow"))
    cluster.store.merge(NODES, "", "gpu-1", {"metadata": {"annotations": {LOCK: old}}})
    pod = cluster.store.read(PODS, "ml", "next")
    live = new_scheduler(DeviceSchedulerSettings(single_wait_s=0))

    async with running_extender(MemoryCluster(cluster.store), scheduler=live) as extender:
        await extender.filter(pod, "gpu-1")

        assert (await extender.bind(pod, "gpu-1")).endswith("node lock contention")
        assert cluster.lock("gpu-1") == old


@pytest.mark.exhaustive
@pytest.mark.parametrize(("is_leader", "error"), [(True, ""), (False, "later")])
async def test_a_throttled_binding_may_be_repeated_only_by_the_leader(
    *, is_leader: bool, error: str
) -> None:
    fake_cluster = FakeCluster()
    fake_cluster.add_node("n1")
    pod = fake_cluster.add_pod("p", gpu=1)

    class Throttled(MemoryCluster):
        async def bind(self, pod: ObjectRef, node: str) -> None:
            if not may_repeat_write():
                raise ThrottledError("later", 1)
            await super().bind(pod, node)

    async with running_extender(Throttled(fake_cluster.store)) as extender:
        await extender.filter(pod, "n1")
        extender.server.writer.holds_lease = lambda: is_leader

        assert await extender.bind(pod, "n1") == error


@pytest.mark.exhaustive
@pytest.mark.parametrize("name", ["p", "missing"])
async def test_a_reservation_for_an_unknown_uid_is_released(name: str) -> None:
    cluster = FakeCluster()
    cluster.add_node("n1")
    metadata = {"name": name, "namespace": "team", "uid": "unknown"}
    pod = {**cluster.add_pod("p", gpu=1), "metadata": metadata}
    live = new_scheduler(DeviceSchedulerSettings(writes_at_bind=True))

    async with running_extender(MemoryCluster(cluster.store), scheduler=live) as extender:
        driver = extender.server.driver
        assert (await extender.filter(pod, "n1"))["NodeNames"] == ["n1"]

        driver.submit(live.tick(now_s=driver.now_s() + 3))
        await extender.wait_idle()

        assert not live.ledger.holdings
        assert "unknown" not in live.pods.pending
