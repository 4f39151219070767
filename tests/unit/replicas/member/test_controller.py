"""Controller leadership, notifications and shutdown, in virtual time."""

import asyncio
from typing import Final

import pytest
from msgspec.structs import replace

from springtide.replicas import (
    Callback,
    LeaderChanged,
    NotLeaderError,
    ReadyChanged,
    RoundChanged,
    TargetChanged,
)
from springtide.replicas.engine.phases import RoundPhase
from springtide.replicas.model.behavior import LEGACY, ControllerMode, ElectionMode
from springtide.replicas.model.limits import RoundSchedule
from springtide.runtime.virtual_time import run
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


def notifications(member: FleetMember, kind: type) -> list[object]:
    """Return a member's notifications of one type."""
    return [event for event in member.events if isinstance(event, kind)]


@pytest.mark.exhaustive
async def test_three_members_and_prometheus_make_a_status() -> None:
    """Nothing but the members decides."""

    async with fleet(3, load=450) as group:
        await until(group, 5)

        assert group.leaders == ["chat-0"]
        assert all(member.controller.snapshot().status for member in group.members.values())


async def test_the_lowest_index_leads() -> None:
    group = MemberFleet(load=10)
    for index in (3, 2, 1):
        await group.add(index)
    await asyncio.sleep(5)

    assert group.leaders == ["chat-0"]
    await group.close()


@pytest.mark.exhaustive
async def test_another_leads_within_twenty_seconds_when_the_leader_is_killed() -> None:
    async with fleet(3, load=250) as group:
        await asyncio.sleep(60)
        leader = group.members.pop("chat-0")
        await leader.kill()
        waited_s = await seconds_until(lambda: bool(group.leaders))

        assert waited_s <= 20
        assert group.leaders == ["chat-1"]


@pytest.mark.exhaustive
async def test_stopping_leader_releases_the_lock() -> None:
    async with fleet(3, load=250) as group:
        await asyncio.sleep(60)
        await group.members["chat-0"].controller.stop(prestop=True)

        assert await seconds_until(lambda: group.leaders == ["chat-1"]) <= 2


async def test_a_new_leader_first_decides_after_one_pull_interval() -> None:
    async with fleet(2, load=1900) as group:
        await asyncio.sleep(19)
        before = status_of(group)
        await asyncio.sleep(3)

        assert before is None
        assert status_of(group) is not None


@pytest.mark.exhaustive
async def test_scale_down_clears_target_first_and_ready_once_no_state_is_held() -> None:
    """The application is notified and decides when it is done."""

    async with fleet(3, QUICK, load=250) as group:
        last = group.members["chat-2"]
        await asyncio.sleep(80)
        group.load.total = 100
        await until(group, 2)
        await asyncio.sleep(30)
        labels = last.labels
        floor = last.controller.snapshot().stateful_index
        last.holds_state = False
        await asyncio.sleep(2)

        assert labels == (False, True)
        assert floor == 3
        assert last.labels == (False, False)
        assert notifications(last, TargetChanged) == [
            TargetChanged(is_target=True),
            TargetChanged(is_target=False),
        ]
        assert notifications(last, ReadyChanged) == [
            ReadyChanged(is_ready=True),
            ReadyChanged(is_ready=False),
        ]
        assert group.members["chat-0"].labels == (True, True)


async def test_label_is_published_before_the_application_is_notified() -> None:
    """Each change is published once, and before it takes effect locally."""

    group = MemberFleet(QUICK, load=10)
    member = FleetMember(group, 1)
    observed: list[bool] = []
    member.controller.subscribe(
        "ready_changed",
        lambda _event: observed.append(group.backend.members[0].is_ready),
    )
    await member.controller.start()
    group.load.reporting = 1
    await asyncio.sleep(60)

    assert observed == [True]
    await member.controller.close()


@pytest.mark.exhaustive
async def test_each_round_phase_is_notified() -> None:
    async with fleet(2, QUICK, load=150) as group:
        await asyncio.sleep(80)
        group.load.total = 350
        await until(group, 4)
        await asyncio.sleep(10)
        phases = [
            event.phase
            for event in notifications(group.members["chat-1"], RoundChanged)
            if isinstance(event, RoundChanged) and event.status.expect == 4
        ]

        assert phases == [
            RoundPhase.PENDING,
            RoundPhase.MIGRATING,
            RoundPhase.WAITING,
            RoundPhase.DONE,
        ]


@pytest.mark.exhaustive
async def test_stop_drains_and_returns_zero_when_done() -> None:
    async with fleet(2, load=150) as group:
        await asyncio.sleep(80)
        member = group.members["chat-1"]
        first = await member.controller.stop(prestop=True)
        await asyncio.sleep(61)
        leaving = member.labels
        await asyncio.sleep(100)
        still = await member.controller.stop(prestop=True)
        member.holds_state = False
        await member.controller.drained()

        assert (first, still) == (1, 1)
        assert leaving == (False, True)
        assert await member.controller.stop() == 0
        assert 2 not in group.backend.records


@pytest.mark.exhaustive
async def test_exit_is_counted_as_drained_or_forced() -> None:
    """A killed member reports neither."""

    async with fleet(3, load=250) as group:
        await asyncio.sleep(80)
        drained, forced = group.members["chat-2"], group.members["chat-1"]
        drained.holds_state = False
        await drained.controller.stop()
        await drained.controller.drained()
        await forced.controller.close()

        assert drained.controller.exits() == {"drained": 1}
        assert forced.controller.exits() == {"forced": 1}


@pytest.mark.exhaustive
async def test_killed_member_keeps_its_record_and_is_reported_as_lost() -> None:
    """The floor of the leader stays where it was."""

    async with fleet(3, load=250) as group:
        await asyncio.sleep(80)
        lost = group.members.pop("chat-2")
        await lost.kill()
        await asyncio.sleep(20)
        leader = group.members["chat-0"]

        assert leader.controller.snapshot().stateful_index == 3
        assert [event for event in leader.events if type(event).__name__ == "MemberLost"]
        assert set(group.backend.records) == {1, 2, 3}


@pytest.mark.exhaustive
async def test_a_restarted_member_takes_its_record_over_when_it_is_loaded() -> None:
    async with fleet(2, load=150) as group:
        await asyncio.sleep(80)
        lost = group.members.pop("chat-1")
        boot = group.backend.records[2].boot
        await lost.kill()
        restarted = FleetMember(group, 2)
        restarted.is_loaded = False
        group.members[restarted.name] = restarted
        await restarted.controller.start()
        await asyncio.sleep(30)
        before = group.backend.records[2].boot
        restarted.is_loaded = True
        await asyncio.sleep(3)

        assert before == boot
        assert group.backend.records[2].boot == restarted.controller.snapshot().boot


@pytest.mark.exhaustive
async def test_declaring_recovery_without_state_releases_the_index() -> None:
    async with fleet(2, load=150) as group:
        await asyncio.sleep(80)
        lost = group.members.pop("chat-1")
        await lost.kill()
        restarted = FleetMember(group, 2)
        restarted.is_loaded = False
        group.members[restarted.name] = restarted
        await restarted.controller.start()
        await asyncio.sleep(2)
        await restarted.controller.declare_recovered(holds_state=False)

        assert set(group.backend.records) == {1}


@pytest.mark.exhaustive
async def test_operator_release_of_an_index_is_logged() -> None:
    async with fleet(2, load=150) as group:
        await asyncio.sleep(80)
        await group.members.pop("chat-1").kill()
        await asyncio.sleep(20)
        leader = group.members["chat-0"]
        message = await leader.controller.overrides.release(2, operator="ada")

        assert message == "ada released index 2, which was protected for chat-1."
        assert set(group.backend.records) == {1}
        assert leader.log.named("protection_released")


@pytest.mark.exhaustive
async def test_override_wins_over_the_load_and_only_the_leader_accepts_it() -> None:
    async with fleet(2, QUICK, load=150) as group:
        await asyncio.sleep(80)
        with pytest.raises(NotLeaderError, match="send the request to chat-0"):
            await group.members["chat-1"].controller.overrides.replicas(6)
        await group.members["chat-0"].controller.overrides.replicas(6, is_forced=True)
        await until(group, 6, timeout_s=5)

        status = status_of(group)
        assert status is not None
        assert "A manual override requests 6." in status.reason


async def test_leader_with_a_planned_shutdown_leads_until_it_is_not_target() -> None:
    async with fleet(2, QUICK, load=150) as group:
        await asyncio.sleep(80)
        leader = group.members["chat-0"].controller
        leader.overrides.shutdown(20)
        await asyncio.sleep(15)
        before = leader.snapshot()
        await asyncio.sleep(10)
        after = leader.snapshot()

        assert (before.is_target, before.is_leader) == (True, True)
        assert (after.is_target, after.is_leader) == (False, False)
        assert group.members["chat-1"].controller.snapshot().is_leader


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("election", "count"), [(ElectionMode.LEASE, 1), (ElectionMode.DETERMINISTIC, 2)]
)
async def test_leader_with_a_planned_shutdown_keeps_leading_without_a_successor(
    election: ElectionMode, count: int
) -> None:
    """No other member can lead, or older members treat it as leader while it exists."""
    settings = replace(QUICK, knobs=replace(QUICK.knobs, election=election))

    async with fleet(count, settings, load=50 * count) as group:
        await asyncio.sleep(80)
        group.members["chat-0"].controller.overrides.shutdown(0)
        await asyncio.sleep(20)
        snapshot = group.members["chat-0"].controller.snapshot()

        assert (snapshot.is_target, snapshot.is_leader) == (False, True)


@pytest.mark.exhaustive
async def test_override_is_cleared_and_reported_when_leadership_ends() -> None:
    """An override may scale away the member that accepted it."""

    async with fleet(2, QUICK, load=150) as group:
        await asyncio.sleep(80)
        leader = group.members["chat-0"]
        await leader.controller.overrides.replicas(6, is_forced=True)
        await until(group, 6, timeout_s=5)
        leader.controller.overrides.shutdown(0)
        await leader.controller.stop(prestop=True)
        await asyncio.sleep(5)
        snapshot = leader.controller.snapshot()

        assert snapshot.ordered is None
        assert "The override of 6 replicas was cleared" in snapshot.complaints[-1].words


async def test_a_snapshot_shows_at_once_what_has_changed() -> None:
    """Without changes, it is refreshed once per second."""

    async with fleet(2, load=150) as group:
        await asyncio.sleep(80.5)
        member = group.members["chat-0"]
        before = member.controller.snapshot()
        await asyncio.sleep(2)
        idle = member.controller.snapshot()
        await member.controller.stop(prestop=False)
        await asyncio.sleep(0.01)

        assert before.at_ms < idle.at_ms
        assert member.controller.snapshot().is_stopping


async def test_without_controller_and_metrics_members_serve_after_a_second() -> None:
    """No decision is made."""

    async with fleet(2, replace(SETTINGS, is_enabled=False), load=1900) as group:
        await asyncio.sleep(5)

        assert [member.labels for member in group.members.values()] == [(True, True)] * 2
        assert group.leaders == []
        assert group.load.query_count == 0


@pytest.mark.exhaustive
async def test_observe_mode_decides_but_changes_no_labels() -> None:
    observing = replace(QUICK, knobs=replace(QUICK.knobs, mode=ControllerMode.OBSERVE))
    async with fleet(3, observing, load=100) as group:
        await until(group, 2)
        await asyncio.sleep(60)

        assert [member.labels for member in group.members.values()] == [(True, True)] * 3
        assert group.members["chat-0"].controller.snapshot().expected == 2


async def test_without_a_lease_the_first_with_an_ordinal_leads_and_only_one() -> None:
    legacy = replace(QUICK, knobs=LEGACY)
    async with fleet(3, legacy, load=250) as group:
        await asyncio.sleep(60)

        assert group.leaders == ["chat-0"]
        assert status_of(group) is not None


async def test_members_without_ordinals_are_numbered_by_their_order() -> None:
    group = MemberFleet(QUICK, load=150)
    for name in ("b", "a", "c"):
        await group.add(None, name=name)
    await asyncio.sleep(2)
    indexes = {member.name: member.controller.snapshot().index for member in group.members.values()}
    await group.members.pop("a").controller.close()
    await asyncio.sleep(2)
    later = {member.name: member.controller.snapshot().index for member in group.members.values()}

    assert indexes == {"a": 1, "b": 2, "c": 3}
    assert later == {"b": 1, "c": 2}
    await group.close()


@pytest.mark.exhaustive
async def test_members_are_selected_by_ready_or_by_target() -> None:
    async with fleet(3, QUICK, load=250) as group:
        await asyncio.sleep(80)
        group.load.total = 100
        await until(group, 2)
        await asyncio.sleep(30)
        controller = group.members["chat-0"].controller
        ready = [peer.name for peer in controller.select("chat", "ready")]
        target = [peer.name for peer in controller.select("chat", "target")]

        assert ready == ["chat-0", "chat-1", "chat-2"]
        assert target == ["chat-0", "chat-1"]
        assert controller.select("other") == []


@pytest.mark.exhaustive
async def test_reload_with_other_thresholds_restarts_the_stabilization_window() -> None:
    """On a running controller, a changed policy does not scale down for a whole window."""

    async with fleet(3, QUICK, load=250) as group:
        await asyncio.sleep(80)
        policy = replace(QUICK.custom[0], up_per_replica=500, down_per_replica=400)
        other = replace(QUICK, custom=(policy,))
        start_s = asyncio.get_running_loop().time()
        for member in group.members.values():
            await member.controller.reload(other)
        await until(group, 1)

        assert asyncio.get_running_loop().time() - start_s >= 60


async def test_policy_callbacks_run_once_it_is_polled() -> None:
    group = MemberFleet(QUICK, load=42)
    member = FleetMember(group, 1)
    group.load.reporting = 1
    calls: list[object] = []
    pull = member.controller.policy("rooms")
    pull.on("instant", Callback(calls.append))
    pull.on("ready", Callback(lambda: calls.append("ready")))
    await member.controller.start()
    await asyncio.sleep(30)

    assert [str(call) for call in calls[:1]] == ["(Decimal('42'),)"]
    assert calls.count("ready") == 1
    assert notifications(member, LeaderChanged) == [LeaderChanged(is_leader=True)]
    await member.controller.close()


@pytest.mark.exhaustive
async def test_unexpected_error_in_one_task_is_logged_and_the_controller_recovers() -> None:
    async with fleet(2, QUICK, load=150) as group:
        member = group.members["chat-0"]
        await asyncio.sleep(80)
        member.store.watch_fails = True
        await asyncio.sleep(25)
        member.store.watch_fails = False
        await asyncio.sleep(30)
        group.load.total = 350
        await until(group, 4)

        assert member.log.named("bug")
        assert member.labels == (True, True)


@pytest.mark.exhaustive
async def test_a_provider_of_the_application_raises_and_one_that_fails_lowers_nothing() -> None:
    class AtLeastSix:
        def up(self, replicas: int | None) -> int | None:
            return max(replicas or 0, 6)

        def down(self, replicas: int | None) -> int | None:
            return replicas

    class FailingProvider:
        def up(self, replicas: int | None) -> int | None:
            raise RuntimeError("no answer")

        def down(self, replicas: int | None) -> int | None:
            raise RuntimeError("no answer")

    async with fleet(3, QUICK, load=250) as group:
        removers = []
        for member in group.members.values():
            removers.append(member.controller.add_provider("rooms", AtLeastSix(), priority=2))
            member.controller.add_provider("broken", FailingProvider(), priority=1)
        await until(group, 6)
        for remove in removers:
            remove()
        group.load.total = 10
        await asyncio.sleep(300)
        status = status_of(group)

        assert status is not None
        assert status.expect == 6
        assert "Provider broken failed" in str(group.members["chat-0"].log.named("complaint"))


@pytest.mark.exhaustive
async def test_the_readiness_of_a_pod_changes_no_label_and_is_changed_by_none() -> None:
    async with fleet(2, QUICK, load=150) as group:
        await asyncio.sleep(80)
        member = group.members["chat-1"]
        group.backend.register(replace(group.backend.members[1], is_pod_ready=False))
        await asyncio.sleep(2)
        selected = member.controller.select("chat", "ready")

        assert member.labels == (True, True)
        assert [peer.name for peer in selected] == ["chat-0", "chat-1"]


def test_notifications_agree_with_the_snapshot_and_losing_target_applies_at_once() -> None:
    events: list[tuple[object, ...]] = []

    async def work() -> None:
        async with fleet(1, QUICK) as group:
            controller = group.members["chat-0"].controller

            def record(event: object) -> None:
                snapshot = controller.snapshot()
                events.append(
                    (event, controller.is_target(), snapshot.is_target, snapshot.is_ready)
                )

            controller.subscribe("target_changed", record)
            controller.subscribe("ready_changed", record)
            group.members["chat-0"].store.is_partitioned = True
            await asyncio.sleep(30)
            assert not controller.is_target()
            group.members["chat-0"].store.is_partitioned = False
            await asyncio.sleep(90)
            assert controller.is_ready()

    run(work())

    assert events == [
        (TargetChanged(is_target=True), True, True, False),
        (ReadyChanged(is_ready=True), True, True, True),
        (TargetChanged(is_target=False), False, False, True),
    ]


async def test_a_policy_is_set_up_now_and_after_each_reload_and_cleaned_up_before() -> None:
    async with fleet(1, QUICK) as group:
        controller, calls = group.members["chat-0"].controller, []
        controller.on_setup("rooms", lambda _ctl, pull: calls.append(("setup", pull)))
        controller.on_cleanup("rooms", lambda _ctl, pull: calls.append(("cleanup", pull)))
        first = controller.policy("rooms")
        await controller.reload(QUICK)
        second = controller.policy("rooms")
        await controller.close()

        assert calls == [
            ("setup", first),
            ("cleanup", first),
            ("setup", second),
            ("cleanup", second),
        ]
        assert first is not second


@pytest.mark.exhaustive
@pytest.mark.parametrize("has_check", [True, False])
async def test_init_wait_delays_only_members_without_a_ready_check(has_check):
    async with fleet(1, load=150) as group:
        await asyncio.sleep(400)
        member = await group.add(2)
        if not has_check:
            member.controller.set_ready_check(None)
        await asyncio.sleep(10)
        assert member.controller.is_ready() is has_check
        await asyncio.sleep(55)
        assert member.controller.is_ready()
