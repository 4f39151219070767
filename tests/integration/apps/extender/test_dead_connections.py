"""The extender recovers when a relay drops the traffic of its open connections."""

import asyncio
from collections.abc import Callable
from pathlib import Path

import pytest

from springtide.edge.kube import (
    ConnectionOptions,
    InformerTiming,
    KubeCluster,
    LeaseWatchdog,
    connect,
)
from springtide.edge.machine import MachineClock
from springtide.model.lease import Lease
from springtide.runtime.leader_election import LeaderElectionConfig
from springtide.wire.k8s.leases import lease_object
from tests.support.fakes.clock import FirstRng
from tests.support.fakes.kube_api import KubeApi, serve_api
from tests.support.fakes.list_server import kubeconfig
from tests.support.fakes.memory_cluster import LEASE_RESOURCE
from tests.support.fakes.tcp_proxy import tcp_proxy
from tests.support.harness.extender import FakeCluster, running_extender
from tests.support.harness.loopback import CapturedLog


async def poll(condition: Callable[[], object]) -> None:
    while not condition():  # noqa: ASYNC110 - there is no event for it
        await asyncio.sleep(0.01)


@pytest.mark.real_time
async def test_all_watches_restart_only_if_the_lease_was_renewed_unseen(tmp_path: Path) -> None:
    cluster, log = FakeCluster(), CapturedLog()
    lease = Lease(namespace="ns", name="lease", holder="host_1", duration_s=1)
    cluster.store.create(LEASE_RESOURCE, "ns", lease_object(lease))
    api = KubeApi(cluster.store)
    timing = InformerTiming(clock=MachineClock(), rng=FirstRng())

    async with serve_api(api) as url, tcp_proxy(int(url.rpartition(":")[2])) as relay:
        config = kubeconfig(tmp_path / "config", f"http://127.0.0.1:{relay.port}")
        async with (
            await connect(ConnectionOptions(kubeconfig=config)) as connection,
            running_extender(
                KubeCluster(connection, timing=timing),
                election=LeaderElectionConfig(namespace="ns", name="lease", identity="host"),
                watchdog=LeaseWatchdog(connection, timing=timing, log=log),
            ) as extender,
        ):
            await poll(lambda: extender.log.of("lost"))
            assert not log.of("reconnecting")

            relay.freeze()
            cluster.add_node("a")
            cluster.store.merge(
                LEASE_RESOURCE, "ns", "lease", {"spec": {"leaseDurationSeconds": 3600}}
            )
            await poll(
                lambda: extender.server.driver.is_leading and "a" in extender.scheduler.nodes
            )

            pod = cluster.add_pod("train", gpu=1)
            assert (await extender.filter(pod, "a"))["NodeNames"] == ["a"]
            assert await extender.bind(pod, "a") == ""
            assert log.of("reconnecting")
