"""The replica colocated with the leading kube-scheduler leads and gets the Service label."""

from contextlib import AsyncExitStack

import pytest

from springtide.apps.extender import ExtenderDeadlines, ExtenderSettings
from springtide.apps.extender.role_labels import ROLE
from springtide.model.lease import Lease
from springtide.runtime.leader_election import LeaderElectionConfig
from springtide.wire.k8s.leases import lease_object
from tests.support.fakes.memory_cluster import LEASE_RESOURCE
from tests.support.fakes.object_store import Object
from tests.support.harness.extender import (
    PODS,
    FailingCluster,
    FakeCluster,
    running_extender,
    until,
)

pytestmark = pytest.mark.real_time

LEASE = Lease(namespace="kube-system", name="hami-scheduler")
NAMESPACE = "kube-system"


def held_by(holder: str, *, renewed: str = "2026-01-01T00:00:00.000000Z") -> Object:
    """Return the lease as its holder writes it."""
    lease = Lease(
        namespace=NAMESPACE, name=LEASE.name, holder=holder, duration_s=3600, renewed=renewed
    )
    return lease_object(lease)


def colocated(host: str) -> LeaderElectionConfig:
    """Return a configuration that follows the colocated kube-scheduler."""
    return LeaderElectionConfig(namespace=NAMESPACE, name=LEASE.name, identity=host)


def standalone(identity: str) -> LeaderElectionConfig:
    """Return a configuration that competes for its own Lease."""
    return LeaderElectionConfig(namespace=NAMESPACE, name="own", identity=identity, is_beside=False)


def replica(name: str) -> Object:
    """Return the pod of a replica."""
    labels = {"app.kubernetes.io/component": "hami-scheduler"}
    return {"metadata": {"name": name, "namespace": NAMESPACE, "labels": labels}, "spec": {}}


def settings(name: str) -> ExtenderSettings:
    """Return the settings of a replica."""
    return ExtenderSettings(
        pod_name=name, pod_namespace=NAMESPACE, deadlines=ExtenderDeadlines(drain_s=1.0)
    )


def role(cluster: FakeCluster, name: str) -> str | None:
    """Return how a replica is labelled."""
    label: str | None = cluster.store.read(PODS, NAMESPACE, name)["metadata"]["labels"].get(ROLE)
    return label


async def test_only_the_leader_filters_and_the_follower_takes_over() -> None:
    fake_cluster = FakeCluster()
    fake_cluster.add_node("a")
    fake_cluster.store.create(LEASE_RESOURCE, NAMESPACE, held_by("one_1234"))
    for name in ("one", "two"):
        fake_cluster.store.create(PODS, NAMESPACE, replica(name))

    cluster = FailingCluster(fake_cluster.store)
    async with (
        running_extender(cluster, settings=settings("one"), election=colocated("one")) as one,
        running_extender(cluster, settings=settings("two"), election=colocated("two")) as two,
    ):
        await until(lambda: role(fake_cluster, "one") == "leader")
        await until(lambda: role(fake_cluster, "two") == "follower")
        first = await one.filter(fake_cluster.add_pod("p1", gpu=1), "a")
        follower = await two.filter(fake_cluster.add_pod("p2", gpu=1), "a")
        reviewed = await two.post("/webhook", b"{}")
        fake_cluster.store.merge(LEASE_RESOURCE, NAMESPACE, LEASE.name, held_by("two_5678"))
        await until(lambda: role(fake_cluster, "two") == "leader")
        await until(lambda: role(fake_cluster, "one") == "follower")
        second = await two.filter(fake_cluster.pod("p2"), "a")
        former = await one.filter(fake_cluster.pod("p1"), "a")

        assert first["NodeNames"] == ["a"]
        assert "is not the leader" in follower["Error"]
        assert reviewed["response"]["status"]["code"] == 400
        assert second["NodeNames"] == ["a"]
        assert "is not the leader" in former["Error"]
        assert len(list(two.scheduler.allocations.all())) == 2
        two.scheduler.ledger.check()


async def test_does_not_lead_with_a_deleted_lease_or_a_holder_with_a_longer_name() -> None:
    cluster = FakeCluster()
    cluster.store.create(LEASE_RESOURCE, NAMESPACE, held_by("one-0_1234"))

    async with running_extender(
        FailingCluster(cluster.store), election=colocated("one")
    ) as extender:
        driver = extender.server.driver
        before = driver.is_leading
        cluster.store.merge(LEASE_RESOURCE, NAMESPACE, LEASE.name, held_by("one_1"))
        await until(lambda: driver.is_leading)
        cluster.store.delete(LEASE_RESOURCE, NAMESPACE, LEASE.name, {})
        await until(lambda: not driver.is_leading)

        assert not before


@pytest.mark.exhaustive
async def test_elected_leader_releases_the_lease_at_shutdown() -> None:
    fake_cluster = FakeCluster()
    fake_cluster.add_node("a")

    cluster = FailingCluster(fake_cluster.store)
    async with AsyncExitStack() as former:
        one = await former.enter_async_context(
            running_extender(cluster, election=standalone("one_1"))
        )
        await until(lambda: one.server.driver.is_leading)
        async with running_extender(cluster, election=standalone("two_2")) as two:
            first = await one.filter(fake_cluster.add_pod("p1", gpu=1), "a")
            follower = await two.filter(fake_cluster.add_pod("p2", gpu=1), "a")
            await former.aclose()
            await until(lambda: two.server.driver.is_leading)
            second = await two.filter(fake_cluster.pod("p2"), "a")

            assert first["NodeNames"] == ["a"]
            assert "is not the leader" in follower["Error"]
            assert second["NodeNames"] == ["a"]
            assert len(list(two.scheduler.allocations.all())) == 2
    lease = fake_cluster.store.read(LEASE_RESOURCE, NAMESPACE, "own")

    assert not lease["spec"].get("holderIdentity")
