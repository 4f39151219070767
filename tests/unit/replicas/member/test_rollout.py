"""The rollout stages in virtual time: observe, follow, drain all."""

import asyncio
from typing import Final

import pytest
from msgspec.structs import replace

from springtide.replicas.model.behavior import SAFE, ControllerMode
from springtide.replicas.model.limits import RoundSchedule
from springtide.replicas.model.settings import ReplicaSettings
from tests.support.harness.members import SETTINGS, fleet, seconds_until, status_of, until

pytestmark = pytest.mark.virtual_time

QUICK: Final = replace(
    SETTINGS, schedule=RoundSchedule(start_delay_ms=2_000, period_ms=2_000, scaling_delay_ms=2_000)
)
OBSERVING: Final = replace(QUICK, knobs=replace(SAFE, mode=ControllerMode.OBSERVE))
DRAINING: Final = replace(QUICK, knobs=replace(SAFE, mode=ControllerMode.DRAIN_ALL))
SERVING: Final = (True, True)


@pytest.mark.exhaustive
async def test_observe_mode_decides_but_drains_no_member() -> None:
    async with fleet(4, OBSERVING, load=350) as group:
        await seconds_until(lambda: all(x.labels == SERVING for x in group.members.values()))
        await seconds_until(lambda: status_of(group) is not None)
        group.load.total = 100
        for member in group.members.values():
            member.holds_state = False
        await until(group, 2)
        await asyncio.sleep(60)

        assert [member.labels for member in group.members.values()] == [SERVING] * 4


@pytest.mark.parametrize(("before", "after"), [(OBSERVING, QUICK), (QUICK, OBSERVING)])
async def test_switching_observe_mode_requires_a_restart(
    before: ReplicaSettings, after: ReplicaSettings
) -> None:
    """The two modes use different store keys, so a reload alone would split the fleet."""

    async with fleet(1, before, load=50) as group:
        member = group.members["chat-0"]
        with pytest.raises(ValueError, match="restart the member to change it"):
            await member.controller.reload(after)


@pytest.mark.exhaustive
async def test_drain_all_keeps_members_ready_while_they_hold_state() -> None:
    """Every member leaves Target at once, and Ready with its state; at least one replica stays expected."""

    async with fleet(3, QUICK, load=250) as group:
        await seconds_until(lambda: all(x.labels == SERVING for x in group.members.values()))
        await seconds_until(lambda: status_of(group) is not None)
        for member in group.members.values():
            await member.controller.reload(DRAINING)
        await asyncio.sleep(30)
        moving = [member.labels for member in group.members.values()]
        for member in group.members.values():
            member.holds_state = False
        await asyncio.sleep(5)
        drained = [member.labels for member in group.members.values()]
        status = status_of(group)

        assert moving == [(False, True)] * 3
        assert drained == [(False, False)] * 3
        assert status is not None
        assert status.expect >= 1


@pytest.mark.exhaustive
async def test_leaving_member_serves_until_its_state_has_moved() -> None:
    """Seen by others, it is no Target, and still Ready."""

    async with fleet(3, QUICK, load=250) as group:
        await seconds_until(lambda: all(x.labels == SERVING for x in group.members.values()))
        await seconds_until(lambda: status_of(group) is not None)
        group.load.total = 100
        last, other = group.members["chat-2"], group.members["chat-0"]
        await seconds_until(lambda: last.labels == (False, True))
        await asyncio.sleep(120)
        ready = {member.name for member in other.controller.select("chat")}
        target = {member.name for member in other.controller.select("chat", "target")}

        assert ready - target == {"chat-2"}
