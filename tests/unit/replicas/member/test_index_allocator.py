"""Index claims by members without ordinals, in virtual time."""

import asyncio

import pytest

from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.store import StoreDeniedError
from tests.support.harness.members import (
    ALLOCATED,
    SETTINGS,
    FleetMember,
    MemberFleet,
    status_of,
    until,
)

pytestmark = pytest.mark.virtual_time


async def started(*names: str, settings: ReplicaSettings = ALLOCATED) -> MemberFleet:
    """Return a fleet whose members joined in this order."""
    group = MemberFleet(settings)
    for name in names:
        await group.add(None, name=name)
        await asyncio.sleep(1)
    return group


def index_of(member: FleetMember) -> int | None:
    return member.controller.snapshot().index


def indexes(group: MemberFleet) -> dict[str, int | None]:
    return {name: index_of(member) for name, member in group.members.items()}


async def test_members_claim_the_lowest_free_index_whatever_their_names() -> None:
    group = await started("zoe", "max", "ann")

    assert indexes(group) == {"zoe": 1, "max": 2, "ann": 3}
    await group.close()


async def test_indexes_are_stable_and_a_new_member_fills_the_gap() -> None:
    group = await started("zoe", "max", "ann")
    leaver = group.members.pop("zoe")
    await leaver.controller.close()
    await asyncio.sleep(5)
    assert indexes(group) == {"max": 2, "ann": 3}

    await group.add(None, name="bob")
    await asyncio.sleep(1)

    assert indexes(group) == {"max": 2, "ann": 3, "bob": 1}
    await group.close()


async def test_index_of_a_killed_member_is_free_after_its_lease_expires() -> None:
    group = await started("zoe", "max")
    killed = group.members.pop("zoe")
    await killed.kill()
    await asyncio.sleep(1)
    await group.add(None, name="ann")
    await asyncio.sleep(1)
    assert indexes(group) == {"max": 2, "ann": 3}

    await asyncio.sleep(20)
    await group.add(None, name="bob")
    await asyncio.sleep(1)

    assert indexes(group) == {"max": 2, "ann": 3, "bob": 1}
    await group.close()


async def test_partitioned_member_claims_another_index_if_its_own_was_taken() -> None:

    group = await started("zoe", "max")
    zoe = group.members["zoe"]
    zoe.store.is_partitioned = True
    await asyncio.sleep(30)
    assert index_of(zoe) == 1
    await group.add(None, name="ann")
    await asyncio.sleep(1)
    zoe.store.is_partitioned = False
    await asyncio.sleep(5)

    assert indexes(group) == {"zoe": 3, "max": 2, "ann": 1}
    await group.close()


@pytest.mark.exhaustive
async def test_members_keep_their_indexes_after_an_outage() -> None:

    group = await started("zoe", "max", "ann")
    first = group.members.pop("zoe")
    await first.controller.close()
    group.backend.is_down = True
    await asyncio.sleep(120)
    group.backend.is_down = False
    await asyncio.sleep(10)

    assert indexes(group) == {"max": 2, "ann": 3}
    assert group.backend.numbers == {2: "max", 3: "ann"}
    await group.close()


async def test_members_reclaim_their_indexes_after_a_store_wipe() -> None:

    group = await started("zoe", "max", "ann")
    group.backend.wipe()
    await asyncio.sleep(30)

    assert indexes(group) == {"zoe": 1, "max": 2, "ann": 3}
    assert group.backend.numbers == {1: "zoe", 2: "max", 3: "ann"}
    await group.close()


async def test_claimed_index_is_visible_to_other_members() -> None:
    group = await started("zoe", "max")

    members = group.members["zoe"].controller.all_members()
    assert {member.name: member.index for member in members} == {"zoe": 1, "max": 2}
    assert not any(member.has_ordinal for member in members)
    await group.close()


@pytest.mark.exhaustive
async def test_only_members_with_an_index_above_the_expected_count_leave() -> None:
    """It is not the name that decides."""

    group = await started("zoe", "max", "ann")
    group.load.total = 150
    await until(group, 2)
    for member in group.members.values():
        member.holds_state = False
    await asyncio.sleep(300)

    assert {name: member.labels[0] for name, member in group.members.items()} == {
        "zoe": True,
        "max": True,
        "ann": False,
    }
    await group.close()


@pytest.mark.exhaustive
async def test_gap_in_the_indexes_blocks_scale_down() -> None:
    """Otherwise the member above the gap would leave, and fewer than expected would remain."""

    group = await started("zoe", "max", "ann")
    group.load.total = 230
    await asyncio.sleep(120)
    leaver = group.members.pop("zoe")
    leaver.holds_state = False
    await leaver.controller.stop()
    await asyncio.sleep(60)
    await leaver.controller.close()
    group.load.total = 150
    await asyncio.sleep(600)
    before = status_of(group)
    await group.add(None, name="bob")
    await until(group, 2)

    assert before is not None
    assert before.expect == 3
    assert indexes(group) == {"max": 2, "ann": 3, "bob": 1}
    await group.close()


async def test_reload_cannot_change_the_index_mode() -> None:
    group = await started("zoe")

    with pytest.raises(ValueError, match="restart the member"):
        await group.members["zoe"].controller.reload(SETTINGS)
    await group.close()


async def test_denied_index_claim_is_counted_and_leaves_no_index() -> None:
    group = MemberFleet(ALLOCATED)
    member = FleetMember(group, None, name="zoe")

    async def deny(index: int) -> bool:
        raise StoreDeniedError(f"there is no number {index}")

    member.store.claim_index = deny  # type: ignore[method-assign]
    await member.controller.start()
    await asyncio.sleep(60)

    assert index_of(member) is None
    assert member.controller.snapshot().tally.backend_errors["claim_index"] > 1
    await member.controller.close()
