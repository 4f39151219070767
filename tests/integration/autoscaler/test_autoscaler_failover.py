"""A new leader starts from the cluster as its predecessor left it."""

import asyncio

import pytest

from springtide.edge.cluster import NODES
from springtide.runtime.leader_election import LeaderElectionConfig
from tests.support.fakes.cloud import Pool
from tests.support.fakes.memory_cluster import MemoryCluster
from tests.support.harness.autoscaler import AutoscaledCluster


class LaggingCluster(MemoryCluster):
    """After `lag`, node events arrive only half a second after this client takes the lease."""

    def __init__(self, store):
        super().__init__(store)
        self._caught_up = asyncio.Event()
        self._caught_up.set()
        self.lag = self._caught_up.clear

    async def follow(self, kind, deliver, **scope):
        async def delayed(event):
            await self._caught_up.wait()
            await deliver(event)

        await super().follow(kind, delayed if kind.resource == NODES else deliver, **scope)

    async def replace_lease(self, lease):
        asyncio.get_running_loop().call_later(0.5, self._caught_up.set)
        return await super().replace_lease(lease)


def election(identity):
    return LeaderElectionConfig(namespace="n", name="l", identity=identity, is_beside=False)


@pytest.mark.exhaustive
@pytest.mark.virtual_time
async def test_a_new_leader_does_not_plan_on_a_node_that_its_predecessor_deleted():
    cluster = AutoscaledCluster(a=Pool(target=1))
    await cluster.run(130)
    leader = cluster.start(election("x"))
    await cluster.run(5)
    cluster.cluster = standby_client = LaggingCluster(cluster.store)
    cluster.start(election("y"), scan_s=300)
    await cluster.run(5)
    standby_client.lag()
    await cluster.run(900)
    assert cluster.cloud.calls == [("a", -1)]

    leader.cancel()
    cluster.deploy("web", 1)
    await cluster.run(30)

    assert cluster.cloud.calls == [("a", -1), ("a", 1)]


@pytest.mark.parametrize(("is_dry_run", "resumed"), [(False, ["", "held"]), (True, [""])])
@pytest.mark.virtual_time
async def test_the_state_of_a_provider_reaches_the_next_leader_but_no_dry_run(is_dry_run, resumed):
    cluster, stores = AutoscaledCluster(a=Pool()), []
    cluster.cloud.resume = lambda store: stores.append((store, store.provider_state))
    process = cluster.start()
    await cluster.run(5)
    await stores[0][0].save_provider_state("held")
    await cluster.run(100)

    process.cancel()
    cluster.start(is_dry_run=is_dry_run)
    await cluster.run(5)

    assert [state for _, state in stores] == resumed
