"""Store contract: application values."""

import asyncio

import pytest

from springtide.replicas.model.values import VALUE_BYTES_MAX, VALUES_MAX, ValueFolder, ValueKey
from springtide.replicas.store import (
    Confirmed,
    Store,
    StoreFault,
    StoreLimitError,
    StoreUnavailable,
    StoreUnreachableError,
    ValuesRead,
)
from tests.support.harness.stores import ScenarioRunner, StoreBackend, duplicate_events, watching

ROOMS = ValueFolder(name="rooms")
SIBLING = ValueFolder(name="rooms2")
ALL = ValueFolder(name="regions", has_target=False)
LIMIT = ValueKey(ROOMS, "eu/limit")


def texts(read: ValuesRead, folder: ValueFolder = ROOMS) -> dict[str, str] | None:
    """Return a folder's values, or None if it is not watched."""
    return read.values.get(folder)


def test_unwatched_values_emit_no_events(run_scenario: ScenarioRunner) -> None:
    async def scenario(backend: StoreBackend) -> None:
        a, b = await backend.store("chat-0"), await backend.store("chat-1")
        async with watching(backend, a) as events:
            await b.put_value(LIMIT, "8")
            await events.wait_for(Confirmed)

            assert events.all(ValuesRead) == []

    run_scenario(scenario)


def test_watchers_see_existing_and_new_values(run_scenario: ScenarioRunner) -> None:
    """What is returned is a revision, and later ones are larger."""

    async def scenario(backend: StoreBackend) -> None:
        a, b = await backend.store("chat-0"), await backend.store("chat-1")
        first = await b.put_value(ValueKey(ROOMS), "whole")
        async with watching(backend, a) as events:
            await events.wait_for(Confirmed)
            a.look_at({ROOMS})
            await events.wait_for_latest(ValuesRead, lambda read: texts(read) == {"": "whole"})
            second = await b.put_value(LIMIT, "8 of 10_ä\n")
            await events.wait_for_latest(
                ValuesRead, lambda read: texts(read) == {"": "whole", "eu/limit": "8 of 10_ä\n"}
            )

            assert 0 < first < second
            assert duplicate_events(events) == []

    run_scenario(scenario)


def test_deleted_value_disappears_from_its_folder(run_scenario: ScenarioRunner) -> None:
    async def scenario(backend: StoreBackend) -> None:
        a, b = await backend.store("chat-0"), await backend.store("chat-1")
        a.look_at({ROOMS})
        async with watching(backend, a) as events:
            await b.put_value(LIMIT, "8")
            await events.wait_for_latest(ValuesRead, lambda read: texts(read) == {"eu/limit": "8"})
            await b.put_value(LIMIT, "")
            await events.wait_for_latest(ValuesRead, lambda read: texts(read) == {})
            await b.put_value(LIMIT, "")

    run_scenario(scenario)


def test_folders_with_a_common_prefix_or_another_domain_are_separate(
    run_scenario: ScenarioRunner,
) -> None:
    async def scenario(backend: StoreBackend) -> None:
        store = await backend.store("chat-0")
        other = ValueFolder(name="rooms", domain="matches")
        store.look_at({ROOMS, SIBLING, other})
        async with watching(backend, store) as events:
            for number, folder in enumerate((ROOMS, SIBLING, other)):
                await store.put_value(ValueKey(folder, "a"), str(number))
            # Each folder has its own watch, so they can arrive in any order.
            latest = await events.wait_for_latest(
                ValuesRead,
                lambda read: all(texts(read, folder) for folder in (ROOMS, SIBLING, other)),
            )

            assert [texts(latest, folder) for folder in (ROOMS, SIBLING, other)] == [
                {"a": "0"},
                {"a": "1"},
                {"a": "2"},
            ]

    run_scenario(scenario)


def test_watched_folders_can_change_during_a_watch(run_scenario: ScenarioRunner) -> None:
    async def scenario(backend: StoreBackend) -> None:
        store = await backend.store("chat-0")
        await store.put_value(LIMIT, "8")
        await store.put_value(ValueKey(SIBLING), "2")
        async with watching(backend, store) as events:
            for folders, expected in (
                ({ROOMS}, {ROOMS: {"eu/limit": "8"}}),
                ({ROOMS, SIBLING}, {ROOMS: {"eu/limit": "8"}, SIBLING: {"": "2"}}),
                ({SIBLING}, {SIBLING: {"": "2"}}),
            ):
                store.look_at(folders)
                await events.wait_for_latest(ValuesRead, ValuesRead(expected).__eq__)
            mark = events.mark
            await events.wait_for(Confirmed, since=mark)

            assert events.all(StoreUnavailable) == []

    run_scenario(scenario)


def test_shared_values_are_separate_from_workload_values(run_scenario: ScenarioRunner) -> None:
    async def scenario(backend: StoreBackend) -> None:
        if not backend.traits.has_leases:
            pytest.skip("not applicable: a ConfigMap of values belongs to one workload")
        store = await backend.store("chat-0")
        shared = ValueFolder(name="regions", has_target=False)
        store.look_at({shared, ValueFolder(name="regions")})
        async with watching(backend, store) as events:
            await store.put_value(ValueKey(shared), "all")
            latest = await events.wait_for_latest(
                ValuesRead, lambda read: bool(texts(read, shared))
            )

            assert latest.values == {shared: {"": "all"}, ValueFolder(name="regions"): {}}

    run_scenario(scenario)


@pytest.mark.parametrize(
    ("key", "text"),
    [
        (LIMIT, "x" * (VALUE_BYTES_MAX + 1)),
        (ValueKey(ROOMS, "x" * 100), "8"),
        (ValueKey(ROOMS, "../status"), "8"),
        (ValueKey(ValueFolder(name="a/b")), "8"),
    ],
)
def test_oversized_value_or_invalid_key_is_not_written(
    run_scenario: ScenarioRunner, key: ValueKey, text: str
) -> None:
    async def scenario(backend: StoreBackend) -> None:
        store = await backend.store("chat-0")
        before = await backend.writes()

        with pytest.raises(StoreLimitError):
            await store.put_value(key, text)
        assert await backend.writes() == before

    run_scenario(scenario)


@pytest.mark.exhaustive
def test_full_folder_rejects_new_keys_until_one_is_deleted(run_scenario: ScenarioRunner) -> None:
    async def scenario(backend: StoreBackend) -> None:
        store = await backend.store("chat-0")
        for number in range(VALUES_MAX):
            await store.put_value(ValueKey(ROOMS, str(number)), "1")

        with pytest.raises(StoreLimitError, match="delete one"):
            await store.put_value(ValueKey(ROOMS, "more"), "1")
        await store.put_value(ValueKey(ROOMS, "0"), "2")
        await store.put_value(ValueKey(ROOMS, "1"), "")
        await store.put_value(ValueKey(ROOMS, "more"), "1")

    run_scenario(scenario)


def test_value_updates_are_delivered_in_order(run_scenario: ScenarioRunner) -> None:
    async def scenario(backend: StoreBackend) -> None:
        a, b = await backend.store("chat-0"), await backend.store("chat-1")
        a.look_at({ROOMS})
        async with watching(backend, a) as events:
            revisions = [await b.put_value(LIMIT, str(number)) for number in range(1, 10)]
            await events.wait_for_latest(ValuesRead, lambda read: texts(read) == {"eu/limit": "9"})

            observed = [
                int((texts(read) or {}).get("eu/limit", 0)) for read in events.all(ValuesRead)
            ]
            assert observed == sorted(observed)
            assert revisions == sorted(set(revisions))

    run_scenario(scenario)


def test_watcher_relists_values_after_missed_revisions_are_compacted(
    run_scenario: ScenarioRunner,
) -> None:
    async def scenario(backend: StoreBackend) -> None:
        a, b = await backend.store("chat-0"), await backend.store("chat-1")
        a.look_at({ROOMS})
        async with watching(backend, a) as events:
            for subkey in ("gone", "kept", "grown"):
                await b.put_value(ValueKey(ROOMS, subkey), "1")
            await events.wait_for_latest(ValuesRead, lambda read: len(texts(read) or {}) == 3)
            await backend.cut("chat-0")
            await events.wait_for(StoreUnavailable)
            mark = events.mark
            await b.put_value(ValueKey(ROOMS, "gone"), "")
            for number in range(2, 6):
                await b.put_value(ValueKey(ROOMS, "grown"), str(number))
            await backend.compact()
            await backend.heal("chat-0")
            await events.wait_for(Confirmed, since=mark)

            assert [texts(read) for read in events.all(ValuesRead, since=mark)] == [
                {"kept": "1", "grown": "5"}
            ]

    run_scenario(scenario)


def test_wiped_store_reports_values_as_deleted(run_scenario: ScenarioRunner) -> None:

    async def scenario(backend: StoreBackend) -> None:
        store = await backend.store("chat-0")
        store.look_at({ROOMS})
        async with watching(backend, store) as events:
            await store.put_value(LIMIT, "8")
            await events.wait_for_latest(ValuesRead, lambda read: texts(read) == {"eu/limit": "8"})
            await backend.wipe()
            await events.wait_for_latest(ValuesRead, lambda read: texts(read) == {})
            await _put_with_retries(store, LIMIT, "9")
            await events.wait_for_latest(ValuesRead, lambda read: texts(read) == {"eu/limit": "9"})

    run_scenario(scenario)


def test_put_value_raises_when_the_store_is_unreachable(run_scenario: ScenarioRunner) -> None:
    async def scenario(backend: StoreBackend) -> None:
        store = await backend.store("chat-0")
        await backend.cut("chat-0")

        with pytest.raises(StoreUnreachableError):
            await store.put_value(LIMIT, "8")

    run_scenario(scenario)


async def _put_with_retries(store: Store, key: ValueKey, text: str) -> None:
    """Write as soon as the server is reachable again."""
    for _ in range(50):
        try:
            await store.put_value(key, text)
        except StoreFault:
            await asyncio.sleep(0.2)
        else:
            return
    raise AssertionError("it was never written")
