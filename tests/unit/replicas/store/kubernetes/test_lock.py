"""The Lease lock with deletions, clock skew and paused processes."""

import asyncio
from collections.abc import Mapping

import pytest

from springtide.edge.cluster import ObjectRef
from springtide.edge.kube import InformerTiming, KubeCluster
from springtide.edge.machine import MachineWallClock, SeededRng
from springtide.model.config_map import ConfigMap
from springtide.replicas.model.status import ScalingStatus
from springtide.replicas.store import (
    ABSENT,
    FenceReason,
    LockGrant,
    LockRead,
    StatusWrite,
    StoreConflictError,
    StoreUnreachableError,
)
from springtide.replicas.store.kubernetes import KubernetesStore, KubernetesStoreTiming
from springtide.runtime.virtual_time import LoopClock
from tests.support.fakes.kube_api import DirectTransport
from tests.unit.replicas.store.kubernetes.harness import (
    CONFIG,
    LEADER,
    LEASES,
    NAMESPACE,
    FakeNamespace,
    run_scenario,
    watching,
)

TTL_MS = 15_000
STATUS = ScalingStatus(current=3, expect=2, start_ms=1, end_ms=2, scaling_ms=3, generation=1)


async def acquire(store: KubernetesStore, holder: str = "chat-0") -> LockGrant:
    """Acquire the lock, which must be free."""
    grant = await store.acquire(holder, ttl_ms=TTL_MS)
    assert grant is not None
    return grant


def test_tokens_increase_even_after_the_lease_is_deleted() -> None:
    async def scenario(namespace: FakeNamespace) -> None:
        a, b = namespace.store("chat-0"), namespace.store("chat-1")
        first = await acquire(a)
        namespace.drop_lease()
        second = await acquire(b, "chat-1")

        assert second.token > first.token
        assert namespace.lease()["leaseTransitions"] == second.token
        with pytest.raises(StoreConflictError):
            await a.renew(first.token)
        with pytest.raises(StoreConflictError) as caught:
            await a.put_status(StatusWrite(token=first.token, revision=ABSENT, status=STATUS))
        assert caught.value.reason == FenceReason.DEPOSED
        await a.release(first.token)
        assert namespace.lease()["holderIdentity"] == "chat-1"

    run_scenario(scenario)


@pytest.mark.parametrize("renewed", ["1999-01-01T00:00:00.000000Z", "2999-01-01T00:00:00.000000Z"])
def test_lease_expiry_uses_local_observation_time_not_renew_time(
    renewed: str,
) -> None:
    async def scenario(namespace: FakeNamespace) -> None:
        spec = {
            "holderIdentity": "other",
            "leaseDurationSeconds": 15,
            "renewTime": renewed,
            "leaseTransitions": 7,
        }
        lease = {"metadata": {"name": LEADER}, "spec": spec}
        namespace.objects.create(LEASES, NAMESPACE, lease)
        store = namespace.store()

        assert await store.acquire("chat-0", ttl_ms=TTL_MS) is None
        await asyncio.sleep(14.9)
        assert await store.acquire("chat-0", ttl_ms=TTL_MS) is None
        await asyncio.sleep(0.2)
        assert await store.acquire("chat-0", ttl_ms=TTL_MS) == LockGrant(8)

    run_scenario(scenario)


def test_foreign_annotation_on_the_lease_does_not_break_renewal() -> None:
    async def scenario(namespace: FakeNamespace) -> None:
        store = namespace.store()
        lock = await acquire(store)
        note = {"metadata": {"annotations": {"note": "by hand"}}}
        namespace.objects.merge(LEASES, NAMESPACE, LEADER, note)

        await store.renew(lock.token)
        await asyncio.sleep(10)
        await store.renew(lock.token)

    run_scenario(scenario)


def test_renewal_with_an_unknown_outcome_can_be_retried() -> None:
    async def scenario(namespace: FakeNamespace) -> None:
        store = namespace.store()
        lock = await acquire(store)
        namespace.fail("/apis/coordination", 500, times=1)

        with pytest.raises(StoreUnreachableError):
            await store.renew(lock.token)
        await store.renew(lock.token)

    run_scenario(scenario)


def test_holder_paused_beyond_the_ttl_cannot_write_even_without_a_successor() -> None:
    async def scenario(namespace: FakeNamespace) -> None:
        store = namespace.store()
        lock = await acquire(store)
        await asyncio.sleep(16)
        before = len(namespace.writes())

        with pytest.raises(StoreConflictError) as caught:
            await store.put_status(StatusWrite(token=lock.token, revision=ABSENT, status=STATUS))
        assert caught.value.reason == FenceReason.DEPOSED
        assert len(namespace.writes()) == before

    run_scenario(scenario)


class RacingCluster(KubeCluster):
    """A cluster in which another client acts just before a write."""

    def __init__(self, namespace: FakeNamespace, rival: KubernetesStore) -> None:
        super().__init__(
            DirectTransport(namespace.api),
            timing=InformerTiming(clock=LoopClock(), rng=SeededRng(1)),
        )
        self._namespace = namespace
        self._rival: KubernetesStore | None = rival
        self.grant: LockGrant | None = None

    async def patch_data(self, target: ObjectRef, data: Mapping[str, str | None]) -> ConfigMap:
        """Hand the lock to the other member before the first status write."""
        rival = self._rival
        if "status" in data and rival is not None:
            self._rival = None
            self._namespace.drop_lease()
            self.grant = await rival.acquire("chat-1", ttl_ms=TTL_MS)
        return await super().patch_data(target, data)


def test_a_lock_that_changes_hands_in_the_middle_of_a_write_makes_it_fail() -> None:
    """One write of the server decides about the leader and the status at once."""

    async def scenario(namespace: FakeNamespace) -> None:
        cluster = RacingCluster(namespace, namespace.store("chat-1"))
        namespace.pod("chat-0")
        timing = KubernetesStoreTiming(
            clock=LoopClock(), calendar=MachineWallClock(), rng=SeededRng(1)
        )
        store = KubernetesStore(cluster, CONFIG, pace=timing)
        lock = await acquire(store)

        with pytest.raises(StoreConflictError) as caught:
            await store.put_status(StatusWrite(token=lock.token, revision=ABSENT, status=STATUS))

        assert caught.value.reason == FenceReason.DEPOSED
        assert cluster.grant is not None
        assert "status" not in namespace.status_data()
        assert namespace.status_data()["token"] == str(cluster.grant.token)

    run_scenario(scenario)


def test_new_token_exceeds_the_token_in_the_status_config_map() -> None:
    async def scenario(namespace: FakeNamespace) -> None:
        store = namespace.store()
        first = await acquire(store)
        await store.release(first.token)
        larger = {"data": {"token": "99"}}
        namespace.objects.merge(("", "configmaps"), NAMESPACE, "chat-hpa-status", larger)

        assert await store.acquire("chat-0", ttl_ms=TTL_MS) == LockGrant(100)

    run_scenario(scenario)


def test_unrenewed_lock_is_reported_free_after_its_ttl() -> None:
    async def scenario(namespace: FakeNamespace) -> None:
        store = namespace.store("chat-1")
        lock = await acquire(namespace.store("chat-0"))
        async with watching(store) as events:
            assert events.of(LockRead) == [LockRead(lock.token, "chat-0")]
            await asyncio.sleep(13.5)
            assert len(events.of(LockRead)) == 1
            await asyncio.sleep(1)

            assert events.of(LockRead)[1:] == [LockRead(ABSENT)]

    run_scenario(scenario)
