"""Reading the desired state from the members' store."""

import asyncio
from typing import Final

import pytest

from springtide.replicas.apps.executor.store_source import StoreSource
from springtide.replicas.store import MemoryStore
from springtide.runtime.virtual_time import LoopClock
from tests.support.harness.members import (
    LoopWallClock,
    MemberFleet,
    fleet,
    seconds_until,
    status_of,
)

pytestmark = pytest.mark.virtual_time


def source_of(group: MemberFleet) -> tuple[StoreSource, MemoryStore]:
    """Return a source and its own store client."""
    store = MemoryStore(group.backend)
    source = StoreSource(
        store, "chat", clock=LoopClock(), wall_clock=LoopWallClock(), age_s_max=AGE_S_MAX
    )
    return source, store


AGE_S_MAX: Final = 60.0


async def test_desired_count_comes_from_the_status_and_the_floor_from_the_records() -> None:
    async with fleet(3, load=250) as group:
        source, _ = source_of(group)
        watcher = asyncio.create_task(source.watch())
        before = await source.wish()
        await seconds_until(lambda: status_of(group) is not None)
        await asyncio.sleep(60)
        desired = await source.wish()
        watcher.cancel()

        assert (before.expect, before.why) == (None, "there is no status")
        assert before.alive == {1, 2, 3}, "the first decision knows which members run"
        assert (desired.expect, desired.floor) == (3, 3)
        assert desired.generation
        assert desired.ready == frozenset({1, 2, 3})


@pytest.mark.exhaustive
async def test_killed_member_keeps_the_floor() -> None:
    """The record outlives it."""

    async with fleet(3, load=250) as group:
        source, _ = source_of(group)
        watcher = asyncio.create_task(source.watch())
        await asyncio.sleep(80)
        await group.members.pop("chat-2").kill()
        await asyncio.sleep(40)
        desired = await source.wish()
        watcher.cancel()

        assert desired.floor == 3


@pytest.mark.exhaustive
async def test_desired_state_is_unknown_after_the_store_is_unavailable_too_long() -> None:
    async with fleet(2, load=150) as group:
        source, store = source_of(group)
        watcher = asyncio.create_task(source.watch())
        await asyncio.sleep(80)
        store.is_partitioned = True
        await asyncio.sleep(AGE_S_MAX / 2)
        soon = await source.wish()
        await asyncio.sleep(AGE_S_MAX)
        late = await source.wish()
        watcher.cancel()

        assert soon.expect == 2
        assert (late.expect, late.floor) == (None, None)
        assert late.why.startswith("the store is unavailable")


@pytest.mark.exhaustive
async def test_a_damaged_status_keeps_the_last_good_one() -> None:
    async with fleet(2, load=150) as group:
        source, _ = source_of(group)
        watcher = asyncio.create_task(source.watch())
        await asyncio.sleep(80)
        group.backend.damage("it is no JSON.")
        await asyncio.sleep(1)
        desired = await source.wish()
        watcher.cancel()

        assert desired.expect == 2
