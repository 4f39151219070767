"""Updates, scale-downs and manual changes. The workload checks its laws every second."""

import math

import pytest
from msgspec.structs import replace

from springtide.replicas.model.behavior import SAFE
from springtide.replicas.model.limits import ReplicaLimits, RoundSchedule
from springtide.replicas.model.settings import LabelSettings
from tests.support.harness.serving.timers import GUIDE, SHORT
from tests.support.harness.serving.workload import served
from tests.support.sampling import exhaustive

pytestmark = pytest.mark.virtual_time

both_kinds = pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
both_timers = pytest.mark.parametrize("timers", [SHORT, exhaustive(GUIDE)], ids=["short", "guide"])


def hold_sessions(workload, *counts):
    """Give the pods, in the order of their names, sessions that never end; return the pods."""
    pods = sorted(workload.pods, key=lambda pod: pod.name)
    for pod, count in zip(pods, counts, strict=True):
        pod.sessions = [math.inf] * count
    workload.demand = 0
    return pods


@pytest.mark.parametrize("load_s", [0, 30], ids=["faster than the sidecar", "slow"])
async def test_updating_one_pod_never_empties_the_service_in_either_order_of_names(load_s):
    async with served("Deployment", 1) as workload:
        workload.load_s, orders = load_s, set()
        while len(orders) < 2:
            (old,) = workload.pods
            workload.update()
            await workload.until(lambda: workload.has_settled_at(1))
            orders.add(old.name < workload.pods[0].name)

        assert min(workload.endpoint_counts) == 1
        assert workload.counts == [1]


async def test_release_that_crashes_leaves_the_old_pod_serving_in_either_order_of_names():
    async with served("Deployment", 1) as workload:
        orders = set()
        while len(orders) < 2:
            workload.update(crashes=True)
            await workload.run(30)
            assert "The Deployment is being updated" in workload.snapshot().why
            await workload.run(60)
            old, new = workload.pods
            orders.add(old.name < new.name)
            workload.roll_back()
            await workload.until(lambda: workload.has_settled_at(1))

        assert set(workload.endpoint_counts) == {1}
        assert workload.counts == [1]


async def test_update_under_load_keeps_all_endpoints_and_does_not_freeze_scale_down():
    async with served("Deployment", 3) as workload:
        workload.update()
        await workload.until(lambda: workload.has_settled_at(3))
        assert min(workload.endpoint_counts) == 3

        workload.demand = 0
        await workload.until(lambda: workload.has_settled_at(1))

        assert max(workload.counts) == 3
        assert not workload.snapshot().is_frozen
        assert workload.snapshot().complaints == ()


async def test_surge_that_serves_for_long_does_not_raise_the_count():
    async with served("Deployment", 2) as workload:
        workload.is_paused = True
        workload.update()
        await workload.run(60)

        assert len(workload.endpoints) == 3
        assert workload.counts == [2]


@pytest.mark.parametrize("sessions", [(2, 0, 0), (0, 2, 0), (0, 0, 2)])
async def test_idle_pods_go_and_the_busy_one_stays(sessions):
    async with served("Deployment", 3) as workload:
        pods = hold_sessions(workload, *sessions)

        await workload.until(lambda: workload.has_settled_at(1))

        assert workload.pods == [pods[sessions.index(2)]]


async def test_drained_victim_goes_while_another_keeps_its_session_through_a_failover():
    async with served("Deployment", 3) as workload:
        draining, idle, busy = hold_sessions(workload, 1, 0, 3)
        await workload.until(lambda: idle not in workload.pods)
        assert (workload.replicas, workload.endpoints) == (2, [busy])
        # Keys belong to the indexes up to the count.
        assert [pod.controller.snapshot().index for pod in (busy, draining)] == [1, 2]

        busy.sessions = []
        await workload.leader.kill_sidecar()
        await workload.run(60)
        assert workload.snapshot().status.victims == (draining.name,)
        assert (workload.replicas, workload.endpoints) == (2, [busy])

        draining.sessions = []
        await workload.until(lambda: workload.pods == [busy])


@pytest.mark.parametrize("event", ["load returns", "other pod crashes"])
async def test_draining_victim_returns_to_service_when_it_is_needed(event):
    async with served("Deployment", 2) as workload:
        victim, other = hold_sessions(workload, 1, 2)
        await workload.until(lambda: not victim.is_endpoint)
        await workload.run(30)
        assert not victim.is_endpoint

        if event == "load returns":
            workload.demand = 8
        else:
            other.crash_server(for_s=600)

        await workload.until(lambda: victim.is_endpoint, timeout_s=15)


@pytest.mark.parametrize(("load_s", "returns"), [(5, False), (600, True)])
async def test_victim_stands_in_for_a_deleted_pod_only_if_the_replacement_is_slow(load_s, returns):
    async with served("Deployment", 3) as workload:
        victim, deleted, _ = hold_sessions(workload, 1, 3, 3)
        await workload.until(lambda: not victim.is_endpoint)

        workload.load_s = load_s
        deleted.delete()
        await workload.run(45)

        assert victim.is_endpoint is returns
        assert len(workload.endpoints) == 2


async def test_victim_whose_sidecar_restarts_stays_until_its_session_ends():
    async with served("Deployment", 2) as workload:
        victim, other = hold_sessions(workload, 1, 2)
        await workload.until(lambda: not victim.is_endpoint)

        await victim.kill_sidecar()
        await workload.run(90)
        assert (workload.replicas, workload.endpoints) == (2, [other])

        victim.sessions = []
        await workload.until(lambda: workload.pods == [other], timeout_s=45)


async def test_drained_victim_leads_and_serves_if_the_other_pod_was_deleted_in_its_place():
    async with served("Deployment", 2) as workload:
        other, victim = hold_sessions(workload, 2, 0)
        await workload.until(lambda: victim.cost < 0)

        other.delete()
        workload.scale(1)
        workload.has_samples = False

        await workload.until(lambda: victim.is_endpoint, timeout_s=10)


async def test_pod_that_stays_down_is_the_victim():
    async with served("Deployment", 3) as workload:
        down, *others = hold_sessions(workload, 0, 3, 3)
        down.crash_server(for_s=math.inf)

        await workload.until(lambda: workload.has_settled_at(2))

        assert set(workload.pods) == set(others)


async def test_forced_override_waits_for_the_end_of_an_update():
    async with served("Deployment", 2) as workload:
        workload.update(crashes=True)
        await workload.run(5)
        await workload.leader.controller.overrides.replicas(1, is_forced=True)
        await workload.run(40)
        assert set(workload.endpoint_counts) == {2}

        workload.roll_back()
        await workload.until(lambda: workload.replicas == 1)


@both_timers
async def test_update_without_a_spare_gpu_gets_one_from_the_scale_down(timers):
    async with served("Deployment", 2, timers=timers) as workload:
        workload.gpus = 2
        workload.update()
        await workload.run(60)
        assert (len(workload.endpoints), workload.snapshot().is_held) == (2, False)

        workload.demand = 1
        await workload.until(lambda: workload.has_settled_at(1), timeout_s=1200)

        assert workload.counts == [2, 1]
        assert min(workload.endpoint_counts) == 1


@pytest.mark.parametrize("crashes", [False, True], ids=["paused", "broken"])
async def test_update_that_never_ends_holds_the_scale_down_only_for_a_while(crashes):
    async with served("Deployment", 3) as workload:
        hold_sessions(workload, 0, 0, 0)
        workload.is_paused = not crashes
        workload.update(crashes=crashes)

        await workload.until(lambda: workload.snapshot().is_held)
        await workload.until(lambda: workload.replicas == 1)

        assert min(workload.endpoint_counts) >= 1


async def test_scale_down_goes_on_after_an_update():
    async with served("Deployment", 3) as workload:
        workload.demand = 1
        await workload.until(lambda: len(workload.endpoints) == 1)
        workload.update()

        while not workload.has_settled_at(1):
            await workload.run(1)
            assert workload.leader is None or workload.snapshot().status.expect == 1
        assert min(workload.endpoint_counts) == 1


@both_timers
@pytest.mark.parametrize("moment", ["drain", "release", "deletion"])
async def test_one_crash_in_a_scale_down_brings_back_one_victim(moment, timers):
    async with served("Deployment", 6, timers=timers) as workload:
        hold_sessions(workload, 0, 0, 0, 0, 0, 0)
        workload.set_minimum(2)
        await workload.until(lambda: len(workload.endpoints) == 2, timeout_s=600)
        if moment != "drain":
            await workload.until(lambda: workload.snapshot().expected == 2)
        if moment == "deletion":
            await workload.run(timers.scale_down.window_s - 1)
        failed = workload.endpoints[0]
        failed.crash_server(for_s=180)
        workload.endpoint_counts.clear()

        await workload.until(lambda: workload.has_settled_at(2), timeout_s=330)
        await workload.run(10)

        assert failed not in workload.pods
        assert max(workload.endpoint_counts) == 2
        assert not workload.snapshot().is_frozen


async def test_step_limit_does_not_turn_a_withdrawn_count_into_a_scale_up():
    limits = ReplicaLimits(replicas_min=2, replicas_max=8, step_down_max=1)
    slow_hpa = SHORT._replace(scale_down=replace(SHORT.scale_down, window_s=300))
    async with served("Deployment", 4, limits=limits, timers=slow_hpa) as workload:
        hold_sessions(workload, 0, 0, 0, 0)
        await workload.until(lambda: workload.snapshot().expected == 2)

        workload.endpoints[0].crash_server(for_s=60)
        await workload.run(20)

        status = workload.snapshot().status
        assert (status.current, status.expect) == (4, 2)


async def test_pod_that_flaps_does_not_hold_the_scale_down():
    async with served("Deployment", 3) as workload:
        _, flapping, _ = hold_sessions(workload, 0, 1, 1)
        workload.set_minimum(2)
        await workload.until(lambda: len(workload.endpoints) == 2)

        for _ in range(8):
            flapping.crash_server(for_s=12)
            await workload.run(20)

        assert workload.has_settled_at(2)


async def test_members_that_are_all_down_keep_no_pod_in_each_others_place():
    async with served("StatefulSet", 3) as workload:
        for pod in hold_sessions(workload, 0, 0, 0):
            pod.crash_server(for_s=math.inf)

        await workload.until(lambda: workload.replicas == 1)


async def test_draining_member_leads_only_while_the_desired_one_has_no_gpu():
    async with served("StatefulSet", 2) as workload:
        first, last = hold_sessions(workload, 0, 1)
        await workload.until(lambda: not last.is_endpoint)

        workload.gpus = 1
        first.delete()
        await workload.until(lambda: workload.leader is last, timeout_s=30)

        workload.gpus = 2
        await workload.until(lambda: workload.leader not in (None, last), timeout_s=30)


async def test_drained_pod_that_the_load_needs_again_is_kept_through_the_round():
    async with served("StatefulSet", 2, knobs=SAFE) as workload:
        pods = hold_sessions(workload, 0, 0)
        await workload.until(lambda: workload.snapshot().expected == 1)

        workload.demand = 8
        await workload.run(60)

        assert (workload.endpoints, workload.counts) == (pods, [2])


async def test_serving_pod_that_drains_after_a_manual_scale_down_freezes_nothing():
    async with served("Deployment", 3) as workload:
        workload.has_samples = False
        workload.scale(2)
        await workload.run(60)

        assert not any(pod.controller.snapshot().tally.wrong_victims for pod in workload.pods)
        workload.has_samples, workload.demand = True, 0
        await workload.until(lambda: workload.has_settled_at(1))


async def test_session_that_a_lower_count_cuts_off_freezes_scale_down_until_it_is_resumed():
    async with served("Deployment", 3, timers=SHORT._replace(grace_s=10)) as workload:
        hold_sessions(workload, 4, 4, 4)
        workload.scale(2)
        workload.has_samples = False
        await workload.run(20)
        hold_sessions(workload, 0, 0)
        workload.has_samples = True
        await workload.run(90)
        assert workload.snapshot().is_frozen
        assert len(workload.endpoints) == 3

        workload.leader.controller.overrides.thaw()
        await workload.run(2)
        assert not any(pod.controller.snapshot().is_frozen for pod in workload.pods)
        await workload.until(lambda: workload.has_settled_at(1))


@both_kinds
async def test_pod_added_by_hand_serves_until_a_scale_down_chooses_it(kind):
    async with served(kind, 1) as workload:
        workload.has_samples = False
        workload.scale(2)
        await workload.until(lambda: workload.has_settled_at(2), timeout_s=10)
        await workload.run(60)
        assert workload.has_settled_at(2)

        workload.has_samples = True
        await workload.until(lambda: workload.has_settled_at(1))


@both_kinds
async def test_no_pod_is_drained_below_the_minimum_of_the_hpa(kind):
    async with served(kind, 1) as workload:
        workload.set_minimum(3)
        await workload.run(120)
        assert workload.has_settled_at(3)
        assert "The HPA's minReplicas sets a floor of 3." in workload.snapshot().why

        workload.set_minimum(1)
        await workload.until(lambda: workload.has_settled_at(1))


@both_kinds
async def test_replacement_of_a_pod_does_not_wait_for_the_round_of_others(kind):
    slow = RoundSchedule(start_delay_ms=120_000, period_ms=120_000)
    async with served(kind, 2, schedule=slow, labels=LabelSettings()) as workload:
        first, _ = hold_sessions(workload, 2, 0)
        await workload.until(lambda: workload.snapshot().status.expect == 1)

        await first.kill_sidecar()

        await workload.until(lambda: first.is_endpoint, timeout_s=15)
