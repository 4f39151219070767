"""A call that is the first statement after the start works or raises."""

import asyncio

import pytest

from springtide.replicas import NotLeaderError, StoreFault
from springtide.replicas.model.limits import RoundSchedule
from springtide.replicas.model.member import ProtectionRecord
from tests.support.harness.members import (
    ALLOCATED,
    ROOMS,
    SETTINGS,
    FleetMember,
    MemberFleet,
    fleet,
    seconds_until,
)

pytestmark = pytest.mark.virtual_time

CRASHED = ProtectionRecord(member="chat-0", boot="previous", at_ms=1)


async def restarted(group: MemberFleet, index: int | None = 1) -> FleetMember:
    """Start a member whose previous run left a record, and that does not become Ready."""
    group.backend.record(1, CRASHED)
    member = await group.add(index)
    member.is_loaded = False
    return member


@pytest.mark.parametrize(
    ("settings", "index"),
    [(SETTINGS, 1), (SETTINGS, None), (ALLOCATED, None)],
    ids=["ordinal", "rank", "allocated"],
)
@pytest.mark.parametrize("declarations", [[False], [True], [True, False]], ids=str)
async def test_declare_recovered_is_stored_when_it_returns(settings, index, declarations):
    async with fleet(0, settings) as group:
        controller = (await restarted(group, index)).controller

        for holds_state in declarations:
            await controller.declare_recovered(holds_state=holds_state)

        boots = [record.boot for record in group.backend.records.values()]
        assert boots == [controller.snapshot().boot] * declarations[-1]


@pytest.mark.parametrize("outage_after_s", [0, 5], ids=["before the first read", "after it"])
async def test_declare_recovered_raises_during_an_outage_and_can_be_repeated(outage_after_s):
    async with fleet(0) as group:
        controller = (await restarted(group)).controller
        if outage_after_s:
            await asyncio.sleep(outage_after_s)
        group.backend.is_down = True

        for _ in range(2):
            with pytest.raises(StoreFault, match="did not respond within 60 s"):
                await controller.declare_recovered(holds_state=False)
        group.backend.is_down = False
        await controller.declare_recovered(holds_state=False)

        assert group.backend.records == {}


async def test_declare_recovered_raises_before_the_start():
    controller = FleetMember(MemberFleet(), 1).controller

    with pytest.raises(StoreFault, match="not running"):
        await controller.declare_recovered(holds_state=False)


async def test_ready_member_keeps_its_record_when_it_declares_no_state():
    async with fleet(1) as group:
        controller = group.members["chat-0"].controller
        await seconds_until(controller.is_ready)

        await controller.declare_recovered(holds_state=False)

        assert set(group.backend.records) == {1}


async def test_release_deletes_a_record_that_has_not_been_read_yet():
    async with fleet(0) as group:
        controller = (await restarted(group, 2)).controller

        message = await controller.overrides.release(1, operator="ada")

        assert "was protected for chat-0" in message
        assert group.backend.records == {}


async def test_reschedule_raises_until_there_is_a_round():
    async with fleet(1) as group:
        controller = group.members["chat-0"].controller

        with pytest.raises(NotLeaderError):
            await controller.overrides.reschedule(RoundSchedule())
        await seconds_until(controller.is_leader)
        with pytest.raises(StoreFault, match="no round yet"):
            await controller.overrides.reschedule(RoundSchedule())


async def test_peers_are_visible_once_synced():
    async with fleet(2) as group:
        await asyncio.sleep(80)
        controller = (await group.add(3)).controller

        await controller.synced()

        assert [peer.name for peer in controller.select("chat")] == ["chat-0", "chat-1"]
        assert len(controller.snapshot().members) == 3


@pytest.mark.exhaustive
async def test_discovery_suggests_no_scale_down_from_a_partial_total():
    async with fleet(3, load=250) as group:
        await asyncio.sleep(80)
        controller = (await group.add(4)).controller
        group.load.reporting, group.load.total = 2, 150

        def setup(discovery):
            discovery.add_policy(ROOMS)

        suggestion = await controller.create_discovery("rooms", setup).suggestion()

        assert (suggestion.up, suggestion.down) == (2, None)
