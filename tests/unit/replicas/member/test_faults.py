"""Controllers never scale down during faults, in virtual time.

The expected count, the floor and all labels must hold while a fault lasts. tests/e2e repeats these
cases with real processes.
"""

import asyncio
from typing import Final

import pytest
from msgspec.structs import replace

from springtide.replicas.model.limits import RoundSchedule
from springtide.replicas.model.query_result import (
    HttpFailed,
    QueryResult,
    QuerySucceeded,
    Unreachable,
)
from springtide.replicas.model.status import ScalingStatus
from springtide.replicas.store import StatusWrite
from tests.support.harness.members import (
    SETTINGS,
    FleetMember,
    MemberFleet,
    fleet,
    seconds_until,
    status_of,
    until,
)

pytestmark = pytest.mark.virtual_time

QUICK: Final = replace(
    SETTINGS, schedule=RoundSchedule(start_delay_ms=2_000, period_ms=2_000, scaling_delay_ms=2_000)
)


def expected(group: MemberFleet) -> list[int | None]:
    """Return what every member shows."""
    return [member.controller.snapshot().expected for member in group.members.values()]


def generation(group: MemberFleet) -> int:
    """Return the stored generation."""
    status = status_of(group)
    return 0 if status is None else status.generation


def problems(member: FleetMember) -> list[str]:
    """Return the problems that a member logged."""
    return [str(entry["message"]) for entry in member.log.named("complaint")]


async def settled(group: MemberFleet) -> None:
    """Wait until all members serve and a status exists."""
    await seconds_until(
        lambda: all(member.labels == (True, True) for member in group.members.values())
    )
    await seconds_until(lambda: status_of(group) is not None)


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    "result",
    [Unreachable("refused"), HttpFailed(502), QuerySucceeded(series=())],
    ids=["a", "b", "c"],
)
async def test_prometheus_outage_changes_nothing_and_is_retried_soon(
    result: QueryResult,
) -> None:
    async with fleet(4, QUICK, load=350) as group:
        await settled(group)
        group.load.result_override, group.load.total = result, 10
        before = group.load.query_count
        await asyncio.sleep(600)
        queries = group.load.query_count - before
        during = status_of(group)
        group.load.result_override = None
        waited_s = await seconds_until(lambda: status_of(group).expect != during.expect)

        assert during is not None
        assert during.expect == 4
        assert queries >= (100 if isinstance(result, Unreachable | HttpFailed) else 29)
        assert waited_s >= 59


@pytest.mark.exhaustive
async def test_stale_data_never_scales_down() -> None:
    async with fleet(4, QUICK, load=350) as group:
        await settled(group)
        group.load.age_s, group.load.total = 90, 10
        await asyncio.sleep(400)

        assert expected(group) == [4] * 4
        (policy_status,) = group.members["chat-0"].controller.snapshot().policies
        assert policy_status.down_unknown == "stale"


@pytest.mark.exhaustive
async def test_missing_members_block_scale_down_but_not_scale_up() -> None:
    async with fleet(4, QUICK, load=350) as group:
        await settled(group)
        # Members count only after their warm-up.
        await asyncio.sleep(60)
        group.load.reporting, group.load.total = 3, 10
        await asyncio.sleep(300)
        during = expected(group)
        group.load.total = 550
        await until(group, 6)

        assert during == [4] * 4


@pytest.mark.exhaustive
async def test_a_paused_leader_that_wakes_up_writes_nothing() -> None:
    """The store accepts only one of two would-be leaders."""

    async with fleet(3, QUICK, load=250) as group:
        await settled(group)
        before = generation(group)
        old = group.members["chat-0"]
        token = group.backend.lock.token
        old.store.is_partitioned = True
        await seconds_until(lambda: group.leaders == ["chat-1"], timeout_s=20)
        group.load.total = 550
        await until(group, 6)
        written = status_of(group)
        old.store.is_partitioned = False
        assert written is not None
        with pytest.raises(Exception, match="Deposed"):
            await old.store.put_status(
                StatusWrite(token=token, revision=group.backend.status.revision, status=written)
            )
        await asyncio.sleep(60)

        assert group.leaders == ["chat-1"]
        assert generation(group) == before + 1


@pytest.mark.exhaustive
async def test_a_leader_without_its_store_stops_and_keeps_its_labels() -> None:
    async with fleet(3, QUICK, load=250) as group:
        await settled(group)
        old = group.members["chat-0"]
        old.store.is_partitioned = True
        waited_s = await seconds_until(lambda: not old.controller.is_leader(), timeout_s=15)
        exported_soon = old.controller.snapshot().expected
        await asyncio.sleep(70)

        assert waited_s <= 10.5
        assert old.labels == (True, True)
        assert exported_soon == 3
        # Its status is too old to be exported.
        assert old.controller.snapshot().expected is None


@pytest.mark.exhaustive
async def test_a_skewed_clock_moves_a_label_and_never_state() -> None:

    group = MemberFleet(load=250)
    for index in (1, 2):
        await group.add(index)
    last = await group.add(3, offset_s=20)
    await settled(group)
    group.load.total = 100
    await until(group, 2)
    status = status_of(group)
    assert status is not None
    await seconds_until(lambda: last.labels == (False, True))
    early_s = status.start_ms / 1000 - group.members["chat-0"].wall_clock.unix_s()
    await asyncio.sleep(300)

    assert 18 <= early_s <= 21
    assert last.labels == (False, True)
    await group.close()


@pytest.mark.exhaustive
async def test_leader_with_a_large_clock_offset_treats_metrics_as_unknown() -> None:
    group = MemberFleet(QUICK, load=10)
    member = await group.add(1, offset_s=40)
    await group.add(2)
    await settled(group)
    await asyncio.sleep(300)
    (policy_status,) = member.controller.snapshot().policies

    assert policy_status.down_unknown == "clock"
    assert expected(group) == [2, 2]
    await group.close()


@pytest.mark.exhaustive
async def test_a_slow_migration_keeps_its_member_and_the_floor() -> None:
    """Ready goes within a second of the last room."""

    async with fleet(3, QUICK, load=250) as group:
        await settled(group)
        last = group.members["chat-2"]
        group.load.total = 100
        await until(group, 2)
        await asyncio.sleep(30)
        during = (last.labels, last.controller.snapshot().stateful_index)
        overdue_ms = last.controller.snapshot().overdue_ms
        exported = expected(group)
        last.holds_state = False
        waited_s = await seconds_until(lambda: last.labels == (False, False))

        assert during == ((False, True), 3)
        assert 24_000 <= overdue_ms <= 28_000
        assert exported == [2, 2, 2]
        assert waited_s <= 1.3


@pytest.mark.exhaustive
async def test_a_check_that_raises_or_hangs_protects() -> None:
    async with fleet(3, QUICK, load=250) as group:
        await settled(group)
        raising, hanging = group.members["chat-2"], group.members["chat-1"]

        def broken() -> bool:
            raise RuntimeError("gone")

        async def hanging_check() -> bool:
            await asyncio.sleep(1000)
            return False

        raising.controller.set_stateful_check(broken)
        hanging.controller.set_stateful_check(hanging_check, timeout_s=2)
        group.load.total = 10
        await until(group, 1)
        await asyncio.sleep(60)

        assert raising.labels == (False, True)
        assert hanging.labels == (False, True)
        (raised,), (hung,) = problems(raising), problems(hanging)
        assert raised == (
            "The stateful check failed: RuntimeError('gone'). This member stays Ready until "
            "it returns false."
        )
        assert hung.startswith("The stateful check failed: timed out after 2 s.")


async def test_failing_ready_check_is_reported_once_until_it_succeeds() -> None:
    async with fleet(1, QUICK, load=50) as group:
        (member,) = group.members.values()
        results: list[object] = ["yes"]
        member.controller.set_ready_check(lambda: results[-1])  # type: ignore[arg-type,return-value]
        await asyncio.sleep(80)
        first = problems(member)
        results.append(False)
        await asyncio.sleep(5)
        results.append(None)
        await asyncio.sleep(5)
        second = problems(member)[1:]
        results.append(True)
        await asyncio.sleep(5)

        (message,) = first
        assert "returned 'yes' instead of a boolean. This member is not Ready" in message
        assert [text.partition(" instead")[0] for text in second] == [
            "The ready check returned None"
        ]
        assert member.labels == (True, True)


async def test_drained_member_does_not_report_that_its_application_has_exited() -> None:
    async with fleet(1, QUICK, load=50) as group:
        (member,) = group.members.values()
        await asyncio.sleep(80)
        member.controller.set_stateful_check(lambda: False)
        member.controller.set_ready_check(lambda: None)  # type: ignore[arg-type,return-value]

        await member.controller.stop(prestop=True)
        await member.controller.drained()
        await asyncio.sleep(5)

        assert problems(member) == []


@pytest.mark.exhaustive
async def test_member_without_a_stateful_check_is_unprotected_and_warns() -> None:
    async with fleet(3, QUICK, load=250) as group:
        await settled(group)
        last = group.members["chat-2"]
        last.controller.set_stateful_check(None)
        group.load.total = 100
        await until(group, 2)
        await asyncio.sleep(20)

        assert last.labels == (False, False)
        (problem,) = last.log.named("complaint")
        assert "No stateful check is set" in str(problem["message"])


@pytest.mark.exhaustive
async def test_partitioned_member_exports_old_records_no_longer_than_an_old_status() -> None:
    async with fleet(4, QUICK, load=350) as group:
        await settled(group)
        await asyncio.sleep(1)
        isolated = group.members["chat-1"]
        isolated.store.is_partitioned = True
        await asyncio.sleep(30)
        soon = isolated.controller.snapshot().stateful_index
        await asyncio.sleep(60)
        late = isolated.controller.snapshot().stateful_index
        isolated.store.is_partitioned = False
        await asyncio.sleep(30)

        assert (soon, late) == (4, 2), "its own number it may still hold"
        assert isolated.controller.snapshot().stateful_index == 4


@pytest.mark.exhaustive
async def test_store_outage_changes_no_label_or_count() -> None:
    async with fleet(4, QUICK, load=350) as group:
        await settled(group)
        group.backend.is_down = True
        group.load.total = 10
        await asyncio.sleep(30)
        soon = expected(group)
        await asyncio.sleep(270)
        labels = [member.labels for member in group.members.values()]
        late = expected(group)
        group.backend.is_down = False
        await asyncio.sleep(20)
        leaders = group.leaders
        status = status_of(group)
        assert status is not None
        assert status.expect == 4
        waited_s = await seconds_until(lambda: status_of(group).expect != status.expect)

        assert soon == [4] * 4
        assert labels == [(True, True)] * 4
        # An unconfirmed status is not exported, so the HPA keeps its count.
        assert late == [None] * 4
        assert len(leaders) == 1
        assert waited_s >= 59


@pytest.mark.exhaustive
async def test_after_a_wipe_members_labels_and_records_are_back_and_generations_grow() -> None:
    async with fleet(4, QUICK, load=350) as group:
        await settled(group)
        group.load.total = 550
        await until(group, 6)
        before = generation(group)
        group.backend.wipe()
        group.load.total = 10
        await seconds_until(lambda: status_of(group) is not None)
        first = status_of(group)
        await asyncio.sleep(5)

        assert first is not None
        assert first.generation > before
        assert first.expect == 6
        assert [(member.is_target, member.is_ready) for member in group.backend.members] == [
            (True, True)
        ] * 4
        assert set(group.backend.records) == {1, 2, 3, 4}


async def test_corrupt_status_is_reported_ignored_and_rewritten() -> None:
    async with fleet(3, QUICK, load=250) as group:
        await settled(group)
        before = generation(group)
        group.backend.damage("it is no JSON.")
        await asyncio.sleep(2)
        during = expected(group)
        await seconds_until(lambda: status_of(group) is not None, timeout_s=30)

        assert during == [3] * 3
        assert generation(group) == before + 1
        assert group.members["chat-1"].log.named("complaint")


async def test_invalid_status_drains_no_member() -> None:
    async with fleet(3, QUICK, load=250) as group:
        await settled(group)
        now_ms = int(group.members["chat-0"].wall_clock.unix_s() * 1000)
        zero = ScalingStatus(
            current=3,
            expect=0,
            start_ms=now_ms,
            end_ms=now_ms,
            scaling_ms=now_ms,
            generation=generation(group) + 1,
        )
        group.backend.put(
            StatusWrite(
                token=group.backend.lock.token,
                revision=group.backend.status.revision,
                status=zero,
            )
        )
        await asyncio.sleep(10)

        assert [member.labels for member in group.members.values()] == [(True, True)] * 3
        assert expected(group) == [3] * 3


@pytest.mark.exhaustive
async def test_and_15_a_kill_of_the_highest_keeps_its_floor_until_it_is_back() -> None:
    async with fleet(4, QUICK, load=350) as group:
        await settled(group)
        group.load.total = 10
        lost = group.members.pop("chat-3")
        await lost.kill()
        await asyncio.sleep(200)
        floors = {member.controller.snapshot().stateful_index for member in group.members.values()}
        restarted = FleetMember(group, 4)
        group.members[restarted.name] = restarted
        restarted.holds_state = False
        await restarted.controller.start()
        await asyncio.sleep(200)
        later = {member.controller.snapshot().stateful_index for member in group.members.values()}

        assert floors == {4}, "every member reports the floor, whichever leads next"
        # It restarted above the desired count and never served: its record stays.
        assert max(floor for floor in later if floor is not None) == 4
