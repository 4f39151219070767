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


def test_status_written_by_the_holder_reaches_watchers_with_its_revision(
    run_scenario: ScenarioRunner,
) -> None:
    """What is returned is the revision under which it is stored."""

    async def scenario(backend: StoreBackend) -> None:
        a, b = await backend.store("chat-0"), await backend.store("chat-1")
        async with watching(backend, b) as events:
            lock = await acquire_lock(backend, a)
            expected = status(
                3, controller_id=7, controller_name="chat-0", reason="Load", written_ms=4_500
            )
            revision = await a.put_status(
                StatusWrite(token=lock.token, revision=ABSENT, status=expected)
            )
            event = await events.wait_for_latest(StatusRead, lambda read: read.status is not None)

            assert event == StatusRead(status=expected, revision=revision)
            assert await b.read_status() == event

    run_scenario(scenario)


def test_only_one_of_two_writes_at_the_same_revision_succeeds(run_scenario: ScenarioRunner) -> None:
    async def scenario(backend: StoreBackend) -> None:
        a, b = await backend.store("chat-0"), await backend.store("chat-1")
        lock = await acquire_lock(backend, a)
        revision = await overwrite_status(a, lock.token, status(3))
        writes = [
            StatusWrite(token=lock.token, revision=revision, status=status(4 + offset, 2))
            for offset in (0, 1)
        ]
        results = await asyncio.gather(
            a.put_status(writes[0]), b.put_status(writes[1]), return_exceptions=True
        )

        conflicts = [result for result in results if isinstance(result, StoreConflictError)]
        assert [error.reason for error in conflicts] == [FenceReason.CHANGED]
        assert len([result for result in results if isinstance(result, int)]) == 1

    run_scenario(scenario)


def test_a_deposed_holder_overwrites_nothing(run_scenario: ScenarioRunner) -> None:

    async def scenario(backend: StoreBackend) -> None:
        a, b = await backend.store("chat-0"), await backend.store("chat-1")
        first = await acquire_lock(backend, a)
        revision = await overwrite_status(a, first.token, status(3))
        await a.release(first.token)
        await acquire_lock(backend, b, "chat-1")

        with pytest.raises(StoreConflictError) as caught:
            await a.put_status(
                StatusWrite(token=first.token, revision=revision, status=status(9, 2))
            )
        assert caught.value.reason == FenceReason.DEPOSED
        assert await b.read_status() == StatusRead(status=status(3), revision=revision)

    run_scenario(scenario)


def test_new_replica_count_requires_a_new_generation(run_scenario: ScenarioRunner) -> None:
    async def scenario(backend: StoreBackend) -> None:
        store = await backend.store("chat-0")
        lock = await acquire_lock(backend, store)
        await overwrite_status(store, lock.token, status(3, 5))
        revision = await overwrite_status(store, lock.token, status(3, 5, current=3))

        with pytest.raises(StoreConflictError) as caught:
            await overwrite_status(store, lock.token, status(4, 5))
        assert caught.value.reason == FenceReason.GENERATION_NOT_GROWN
        assert (await store.read_status()).revision == revision

    run_scenario(scenario)


def test_status_write_without_a_token_succeeds_only_while_the_lock_is_free(
    run_scenario: ScenarioRunner,
) -> None:
    """Members that elect their leader by order alone have no lock."""

    async def scenario(backend: StoreBackend) -> None:
        a, b = await backend.store("chat-0"), await backend.store("chat-1")
        await overwrite_status(a, ABSENT, status(3))
        await acquire_lock(backend, b, "chat-1")

        with pytest.raises(StoreConflictError) as caught:
            await overwrite_status(a, ABSENT, status(4, 2))
        assert caught.value.reason == FenceReason.DEPOSED

    run_scenario(scenario)


@pytest.mark.sampled
@pytest.mark.parametrize("text", [b"{", b'{"schema": 99}', b'{"expect_replicas": "many"}', b""])
def test_corrupt_status_is_reported_and_can_be_overwritten(
    run_scenario: ScenarioRunner, text: bytes
) -> None:

    async def scenario(backend: StoreBackend) -> None:
        store = await backend.store("chat-0")
        async with watching(backend, store) as events:
            lock = await acquire_lock(backend, store)
            await overwrite_status(store, lock.token, status(3))
            await backend.corrupt_status(text)
            event = await events.wait_for(StatusDamaged)
            mark = events.mark

            assert event.why
            assert await store.read_status() == event
            revision = await overwrite_status(store, lock.token, status(3))
            await events.wait_for(StatusRead, lambda read: read.revision == revision, since=mark)

    run_scenario(scenario)


def test_a_status_of_older_members_is_read(run_scenario: ScenarioRunner) -> None:
    async def scenario(backend: StoreBackend) -> None:
        store = await backend.store("chat-0")
        async with watching(backend, store) as events:
            await backend.corrupt_status(
                b'{"current_replicas":2,"expect_replicas":3,"expect_scaling_timepoint":'
                b'"1970-01-01T00:00:03Z","controller_node_id":"12"}'
            )
            event = await events.wait_for_latest(StatusRead, lambda read: read.status is not None)

            assert event.status is not None
            assert (event.status.expect, event.status.scaling_ms) == (3, 3_000)

    run_scenario(scenario)


def test_deleted_status_is_reported_as_absent_and_can_be_rewritten(
    run_scenario: ScenarioRunner,
) -> None:

    async def scenario(backend: StoreBackend) -> None:
        store = await backend.store("chat-0")
        async with watching(backend, store) as events:
            lock = await acquire_lock(backend, store)
            await overwrite_status(store, lock.token, status(3))
            await events.wait_for_latest(StatusRead, lambda read: read.status is not None)
            await backend.delete_status()
            await events.wait_for_latest(StatusRead, lambda read: read == StatusRead(status=None))

            await store.put_status(
                StatusWrite(token=lock.token, revision=ABSENT, status=status(3, 2))
            )
            await events.wait_for_latest(StatusRead, lambda read: read.status == status(3, 2))

    run_scenario(scenario)


def test_record_reaches_watchers_and_is_deleted_only_with_its_boot_id(
    run_scenario: ScenarioRunner,
) -> None:
    async def scenario(backend: StoreBackend) -> None:
        a, b = await backend.store("chat-0"), await backend.store("chat-1")
        async with watching(backend, b) as events:
            for index in (3, 12):
                await a.put_record(index, record("chat-0"))
            await events.wait_for_latest(RecordsRead, lambda read: set(read.records) == {3, 12})
            await b.delete_record(3, "another run")
            await b.delete_record(4, "another run")
            await a.delete_record(12, "chat-0/1")
            event = await events.wait_for_latest(RecordsRead, lambda read: 12 not in read.records)

            assert event.records == {3: record("chat-0")}

    run_scenario(scenario)
