"""Store contract: the leader lock."""

import asyncio

import pytest

from springtide.replicas.store import ABSENT, FenceReason, LockRead, StoreConflictError
from tests.support.harness.stores import FREE, ScenarioRunner, StoreBackend, acquire_lock, watching


def test_the_lock_is_taken_once_and_its_holder_is_told(play: ScenarioRunner) -> None:
    async def scene(site: StoreBackend) -> None:
        a, b = await site.store("chat-0"), await site.store("chat-1")
        async with watching(site, b) as heard:
            taken = [
                await each.acquire(name, ttl_ms=site.traits.lock_ttl_ms)
                for each, name in ((a, "chat-0"), (b, "chat-1"))
            ]
            lock = await heard.settles(LockRead, lambda read: read.token != ABSENT)

            assert taken[0] is not None
            assert taken[1] is None
            assert lock == LockRead(taken[0].token, "chat-0")

    play(scene)


def test_of_many_that_try_at_once_one_gets_the_lock(play: ScenarioRunner) -> None:
    async def scene(site: StoreBackend) -> None:
        stores = [await site.store(f"chat-{index}") for index in range(5)]
        taken = await asyncio.gather(
            *(
                each.acquire(f"chat-{index}", ttl_ms=site.traits.lock_ttl_ms)
                for index, each in enumerate(stores)
            )
        )

        assert len([each for each in taken if each is not None]) == 1

    play(scene)


def test_a_lock_that_is_renewed_outlives_its_time(play: ScenarioRunner) -> None:
    async def scene(site: StoreBackend) -> None:
        a, b = await site.store("chat-0"), await site.store("chat-1")
        lock = await acquire_lock(site, a)
        ttl_s = site.traits.lock_ttl_ms / 1000
        for _ in range(6):
            await asyncio.sleep(ttl_s / 3)
            await a.renew(lock.token)

        assert await b.acquire("chat-1", ttl_ms=site.traits.lock_ttl_ms) is None

    play(scene)


def test_a_lock_that_is_not_renewed_runs_out_and_its_old_holder_is_told_so(
    play: ScenarioRunner,
) -> None:
    async def scene(site: StoreBackend) -> None:
        a, b = await site.store("chat-0"), await site.store("chat-1")
        async with watching(site, b) as heard:
            first = await acquire_lock(site, a)
            await heard.settles(LockRead, lambda read: read.token == first.token)
            second = await acquire_lock(site, b, "chat-1")
            await heard.settles(LockRead, lambda read: read.token == second.token)

            with pytest.raises(StoreConflictError):
                await a.renew(first.token)
            assert second.token > first.token

    play(scene)


def test_a_lock_that_ran_out_cannot_be_renewed_though_nobody_took_it(play: ScenarioRunner) -> None:
    async def scene(site: StoreBackend) -> None:
        a, b = await site.store("chat-0"), await site.store("chat-1")
        async with watching(site, b) as heard:
            lock = await acquire_lock(site, a)
            await heard.settles(LockRead, lambda read: read.token == lock.token)
            await asyncio.sleep(3 * site.traits.lock_ttl_ms / 1000)

            with pytest.raises(StoreConflictError) as caught:
                await a.renew(lock.token)
            assert caught.value.reason == FenceReason.DEPOSED

    play(scene)


def test_a_lock_that_is_given_back_is_free_and_later_tokens_are_larger(
    play: ScenarioRunner,
) -> None:
    async def scene(site: StoreBackend) -> None:
        a, b = await site.store("chat-0"), await site.store("chat-1")
        async with watching(site, b) as heard:
            first = await acquire_lock(site, a)
            await heard.settles(LockRead, lambda read: read.token == first.token)
            await a.release(first.token)
            await heard.settles(LockRead, lambda read: read == FREE)
            second = await b.acquire("chat-1", ttl_ms=site.traits.lock_ttl_ms)
            await a.release(first.token)

            assert second is not None
            assert second.token > first.token
            await b.renew(second.token)

    play(scene)
