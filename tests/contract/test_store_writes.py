"""Store contract: status and record writes."""

import asyncio

import pytest

from springtide.replicas.store import (
    ABSENT,
    FenceReason,
    RecordsRead,
    StatusDamaged,
    StatusRead,
    StatusWrite,
    StoreConflictError,
)
from tests.support.harness.stores import (
    ScenarioRunner,
    StoreBackend,
    acquire_lock,
    overwrite_status,
    record,
    status,
    watching,
)


def test_a_status_is_written_by_the_holder_and_told_to_all_with_its_revision(
    play: ScenarioRunner,
) -> None:
    """Covers R-51. What is returned is the revision under which it is stored."""

    async def scene(site: StoreBackend) -> None:
        a, b = await site.store("chat-0"), await site.store("chat-1")
        async with watching(site, b) as heard:
            lock = await acquire_lock(site, a)
            wanted = status(
                3, controller_id=7, controller_name="chat-0", reason="Load", written_ms=4_500
            )
            revision = await a.put_status(
                StatusWrite(token=lock.token, revision=ABSENT, status=wanted)
            )
            told = await heard.settles(StatusRead, lambda read: read.status is not None)

            assert told == StatusRead(status=wanted, revision=revision)
            assert await b.read_status() == told

    play(scene)


def test_of_two_that_saw_the_same_status_one_writes(play: ScenarioRunner) -> None:
    """Covers R-55 in part. B-2."""

    async def scene(site: StoreBackend) -> None:
        a, b = await site.store("chat-0"), await site.store("chat-1")
        lock = await acquire_lock(site, a)
        seen = await overwrite_status(a, lock.token, status(3))
        offers = [
            StatusWrite(token=lock.token, revision=seen, status=status(4 + each, 2))
            for each in (0, 1)
        ]
        results = await asyncio.gather(
            a.put_status(offers[0]), b.put_status(offers[1]), return_exceptions=True
        )

        conflicts = [each for each in results if isinstance(each, StoreConflictError)]
        assert [each.reason for each in conflicts] == [FenceReason.CHANGED]
        assert len([each for each in results if isinstance(each, int)]) == 1

    play(scene)


def test_a_deposed_holder_overwrites_nothing(play: ScenarioRunner) -> None:
    """F-6."""

    async def scene(site: StoreBackend) -> None:
        a, b = await site.store("chat-0"), await site.store("chat-1")
        first = await acquire_lock(site, a)
        seen = await overwrite_status(a, first.token, status(3))
        await a.release(first.token)
        await acquire_lock(site, b, "chat-1")

        with pytest.raises(StoreConflictError) as caught:
            await a.put_status(StatusWrite(token=first.token, revision=seen, status=status(9, 2)))
        assert caught.value.reason == FenceReason.DEPOSED
        assert await b.read_status() == StatusRead(status=status(3), revision=seen)

    play(scene)


def test_another_number_needs_another_generation(play: ScenarioRunner) -> None:
    async def scene(site: StoreBackend) -> None:
        store = await site.store("chat-0")
        lock = await acquire_lock(site, store)
        await overwrite_status(store, lock.token, status(3, 5))
        settled = await overwrite_status(store, lock.token, status(3, 5, current=3))

        with pytest.raises(StoreConflictError) as caught:
            await overwrite_status(store, lock.token, status(4, 5))
        assert caught.value.reason == FenceReason.GENERATION_NOT_GROWN
        assert (await store.read_status()).revision == settled

    play(scene)


def test_without_a_lock_a_status_is_written_while_nobody_holds_one(play: ScenarioRunner) -> None:
    """Members that elect their leader by order alone have no lock."""

    async def scene(site: StoreBackend) -> None:
        a, b = await site.store("chat-0"), await site.store("chat-1")
        await overwrite_status(a, ABSENT, status(3))
        await acquire_lock(site, b, "chat-1")

        with pytest.raises(StoreConflictError) as caught:
            await overwrite_status(a, ABSENT, status(4, 2))
        assert caught.value.reason == FenceReason.DEPOSED

    play(scene)


@pytest.mark.parametrize("text", [b"{", b'{"schema": 99}', b'{"expect_replicas": "many"}', b""])
def test_a_status_that_cannot_be_read_is_told_and_can_be_written_over(
    play: ScenarioRunner, text: bytes
) -> None:
    """F-25."""

    async def scene(site: StoreBackend) -> None:
        store = await site.store("chat-0")
        async with watching(site, store) as heard:
            lock = await acquire_lock(site, store)
            await overwrite_status(store, lock.token, status(3))
            await site.damage(text)
            told = await heard.hears(StatusDamaged)
            mark = heard.mark

            assert told.why
            assert await store.read_status() == told
            revision = await overwrite_status(store, lock.token, status(3))
            await heard.hears(StatusRead, lambda read: read.revision == revision, since=mark)

    play(scene)


def test_a_status_of_older_members_is_read(play: ScenarioRunner) -> None:
    async def scene(site: StoreBackend) -> None:
        store = await site.store("chat-0")
        async with watching(site, store) as heard:
            await site.damage(
                b'{"current_replicas":2,"expect_replicas":3,"expect_scaling_timepoint":'
                b'"1970-01-01T00:00:03Z","controller_node_id":"12"}'
            )
            told = await heard.settles(StatusRead, lambda read: read.status is not None)

            assert told.status is not None
            assert (told.status.expect, told.status.scaling_ms) == (3, 3_000)

    play(scene)


def test_a_status_that_is_deleted_is_told_as_absent_and_can_be_written_again(
    play: ScenarioRunner,
) -> None:
    """B-19."""

    async def scene(site: StoreBackend) -> None:
        store = await site.store("chat-0")
        async with watching(site, store) as heard:
            lock = await acquire_lock(site, store)
            await overwrite_status(store, lock.token, status(3))
            await heard.settles(StatusRead, lambda read: read.status is not None)
            await site.erase()
            await heard.settles(StatusRead, lambda read: read == StatusRead(status=None))

            await store.put_status(
                StatusWrite(token=lock.token, revision=ABSENT, status=status(3, 2))
            )
            await heard.settles(StatusRead, lambda read: read.status == status(3, 2))

    play(scene)


def test_a_record_is_told_and_deleted_by_its_run_alone(play: ScenarioRunner) -> None:
    async def scene(site: StoreBackend) -> None:
        a, b = await site.store("chat-0"), await site.store("chat-1")
        async with watching(site, b) as heard:
            for index in (3, 12):
                await a.put_record(index, record("chat-0"))
            await heard.settles(RecordsRead, lambda read: set(read.records) == {3, 12})
            await b.delete_record(3, "another run")
            await b.delete_record(4, "another run")
            await a.delete_record(12, "chat-0/1")
            told = await heard.settles(RecordsRead, lambda read: 12 not in read.records)

            assert told.records == {3: record("chat-0")}

    play(scene)
