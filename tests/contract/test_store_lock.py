"""Store contract: the leader lock."""

import asyncio

import pytest

from springtide.replicas.store import ABSENT, FenceReason, LockRead, StoreConflictError
from tests.support.harness.stores import FREE, ScenarioRunner, StoreBackend, acquire_lock, watching


def test_lock_is_acquired_once_and_watchers_see_its_holder(run_scenario: ScenarioRunner) -> None:
    async def scenario(backend: StoreBackend) -> None:
        a, b = await backend.store("chat-0"), await backend.store("chat-1")
        async with watching(backend, b) as events:
            locks = [
                await store.acquire(name, ttl_ms=backend.traits.lock_ttl_ms)
                for store, name in ((a, "chat-0"), (b, "chat-1"))
            ]
            lock = await events.wait_for_latest(LockRead, lambda read: read.token != ABSENT)

            assert locks[0] is not None
            assert locks[1] is None
            assert lock == LockRead(locks[0].token, "chat-0")

    run_scenario(scenario)


def test_exactly_one_concurrent_acquire_succeeds(run_scenario: ScenarioRunner) -> None:
    async def scenario(backend: StoreBackend) -> None:
        stores = [await backend.store(f"chat-{index}") for index in range(5)]
        locks = await asyncio.gather(
            *(
                store.acquire(f"chat-{index}", ttl_ms=backend.traits.lock_ttl_ms)
                for index, store in enumerate(stores)
            )
        )

        assert len([lock for lock in locks if lock is not None]) == 1

    run_scenario(scenario)


def test_renewed_lock_outlives_its_ttl(run_scenario: ScenarioRunner) -> None:
    async def scenario(backend: StoreBackend) -> None:
        a, b = await backend.store("chat-0"), await backend.store("chat-1")
        lock = await acquire_lock(backend, a)
        ttl_s = backend.traits.lock_ttl_ms / 1000
        for _ in range(6):
            await asyncio.sleep(ttl_s / 3)
            await a.renew(lock.token)

        assert await b.acquire("chat-1", ttl_ms=backend.traits.lock_ttl_ms) is None

    run_scenario(scenario)


def test_unrenewed_lock_expires_and_its_old_holder_gets_a_conflict(
    run_scenario: ScenarioRunner,
) -> None:
    async def scenario(backend: StoreBackend) -> None:
        a, b = await backend.store("chat-0"), await backend.store("chat-1")
        async with watching(backend, b) as events:
            first = await acquire_lock(backend, a)
            await events.wait_for_latest(LockRead, lambda read: read.token == first.token)
            second = await acquire_lock(backend, b, "chat-1")
            await events.wait_for_latest(LockRead, lambda read: read.token == second.token)

            with pytest.raises(StoreConflictError):
                await a.renew(first.token)
            assert second.token > first.token

    run_scenario(scenario)


def test_expired_lock_cannot_be_renewed_even_without_a_new_holder(
    run_scenario: ScenarioRunner,
) -> None:
    async def scenario(backend: StoreBackend) -> None:
        a, b = await backend.store("chat-0"), await backend.store("chat-1")
        async with watching(backend, b) as events:
            lock = await acquire_lock(backend, a)
            await events.wait_for_latest(LockRead, lambda read: read.token == lock.token)
            await asyncio.sleep(3 * backend.traits.lock_ttl_ms / 1000)

            with pytest.raises(StoreConflictError) as caught:
                await a.renew(lock.token)
            assert caught.value.reason == FenceReason.DEPOSED

    run_scenario(scenario)


def test_released_lock_is_free_and_later_tokens_are_larger(
    run_scenario: ScenarioRunner,
) -> None:
    async def scenario(backend: StoreBackend) -> None:
        a, b = await backend.store("chat-0"), await backend.store("chat-1")
        async with watching(backend, b) as events:
            first = await acquire_lock(backend, a)
            await events.wait_for_latest(LockRead, lambda read: read.token == first.token)
            await a.release(first.token)
            await events.wait_for_latest(LockRead, lambda read: read == FREE)
            second = await b.acquire("chat-1", ttl_ms=backend.traits.lock_ttl_ms)
            await a.release(first.token)

            assert second is not None
            assert second.token > first.token
            await b.renew(second.token)

    run_scenario(scenario)
