"""A missing or loading member blocks scale-down, but only for `unavailableTimeout`."""

import asyncio

import pytest
from msgspec.structs import replace

from springtide.replicas.model.behavior import ControllerMode
from springtide.replicas.model.limits import ReplicaLimits, RoundSchedule
from tests.support.harness.members import SETTINGS, MemberFleet, fleet, status_of, until

pytestmark = pytest.mark.virtual_time

TIMEOUT_S = 200
QUICK = replace(
    SETTINGS,
    schedule=RoundSchedule(),
    limits=ReplicaLimits(replicas_min=1, replicas_max=20, step_down_max=1),
    unavailable_timeout_ms=TIMEOUT_S * 1000,
)


def decision(group: MemberFleet) -> tuple[int, str]:
    """Return the desired count and the leader's explanation."""
    status, (leader,) = status_of(group), group.leaders
    assert status is not None
    return status.expect, group.members[leader].controller.snapshot().why


@pytest.mark.exhaustive
@pytest.mark.parametrize("fault", ["lease expires", "pod crash-loops", "after a store outage"])
async def test_member_that_stays_down_keeps_the_others_only_until_the_timeout(fault):
    async with fleet(5, QUICK, load=450) as group:
        await asyncio.sleep(80)
        lost = group.members.pop("chat-1")
        await lost.kill()
        if fault == "pod crash-loops":
            pod = next(member for member in group.backend.members if member.name == lost.name)
            await lost.store.join(replace(pod, is_alive=False))
            kubelet = asyncio.create_task(lost.store.follow(lambda _: None))
        if fault == "after a store outage":
            group.backend.is_down = True
            await asyncio.sleep(40)
            group.backend.is_down = False
        group.load.reporting, group.load.total = 4, 150
        await asyncio.sleep(TIMEOUT_S - 50)
        held, why_held = decision(group)
        await until(group, 3)
        await asyncio.sleep(150)
        settled, why_settled = decision(group)
        if fault == "pod crash-loops":
            kubelet.cancel()

        assert held == 5
        assert "Member 2 is missing below live member 5" in why_held
        assert settled == 3, "members 1 and 3 are the two that the load needs"
        assert "Member 2 is down and not counted as capacity." in why_settled
        assert 2 in group.backend.records


@pytest.mark.exhaustive
@pytest.mark.parametrize("finishes", [True, False], ids=["loads", "never loads"])
async def test_loading_member_is_not_removed_before_it_serves_or_times_out(finishes):
    async with fleet(2, QUICK, load=250) as group:
        await until(group, 3)
        loading = await group.add(3)
        loading.is_loaded = False
        group.load.total = 150
        await asyncio.sleep(120)
        held, why = decision(group)
        loading.is_loaded = finishes

        await until(group, 2, timeout_s=30 if finishes else TIMEOUT_S)

        assert held == 3
        assert "Member 3 is not serving yet" in why


async def test_observe_mode_computes_a_count_before_the_application_has_a_ready_check():
    observing = replace(QUICK, knobs=replace(QUICK.knobs, mode=ControllerMode.OBSERVE))
    async with fleet(3, observing, load=150) as group:
        for member in group.members.values():
            member.is_loaded = False

        await until(group, 2, timeout_s=TIMEOUT_S - 50)

        assert not any(member.labels[1] for member in group.members.values())


@pytest.mark.exhaustive
async def test_loading_members_without_samples_do_not_block_a_scale_up():
    async with fleet(1, QUICK, load=350) as group:
        await until(group, 4)
        for index in (2, 3, 4):
            (await group.add(index)).is_loaded = False
        group.load.reporting = 1
        await asyncio.sleep(120)
        group.load.total = 750

        await until(group, 8)

        assert group.members["chat-3"].labels == (True, False)


@pytest.mark.exhaustive
async def test_member_reports_a_duplicate_of_its_ordinal_once():
    async with fleet(2, QUICK, load=150) as group:
        await asyncio.sleep(80)
        await group.add(2, name="copy")
        await asyncio.sleep(80)

        reports = [
            sum("Another process" in entry["message"] for entry in member.log.named("complaint"))
            for member in group.members.values()
        ]

        assert reports == [0, 1, 0]
