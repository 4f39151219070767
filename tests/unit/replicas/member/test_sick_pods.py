"""A sick pod delays a scale-down by at most `unavailableTimeout`, and the waits overlap."""

import math

import pytest
from msgspec.structs import replace

from tests.support.harness.serving.timers import LEADER_SHORT, SHORT
from tests.support.harness.serving.workload import SESSIONS_PER_POD, served

pytestmark = pytest.mark.virtual_time

KINDS = pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
TIMEOUT_S = 60
WINDOW_S = 20
STEP_S = 20
"""For the readings around a window, the round and the deletion."""
LONG_WINDOW_S = 120
LONG = LEADER_SHORT._replace(
    settings=replace(
        LEADER_SHORT.settings,
        windows=replace(LEADER_SHORT.settings.windows, down_ms=LONG_WINDOW_S * 1000),
    )
)


def end_all_sessions(workload):
    workload.demand = 0
    for pod in workload.pods:
        pod.sessions = []


def last_follower(workload):
    followers = [pod for pod in workload.pods if pod is not workload.leader]
    return max(followers, key=lambda pod: pod.index or 0)


def hang_whole_pod(pod):
    pod.hang_server()
    pod.api_cut_until_s = pod.peers_cut_until_s = math.inf


def hang_without_a_health_check(pod):
    """Only the kubelet's probe fails. The sidecar takes a late page for a busy server."""
    pod.gauge, pod.is_unready_on_purpose = math.nan, True


SICKNESSES = {
    "no health check": hang_without_a_health_check,
    "hung server": lambda pod: pod.hang_server(),
    "dead engine": lambda pod: pod.hang_server(gauge=1),
    "hung pod": hang_whole_pod,
}


@KINDS
@pytest.mark.parametrize("sicken", SICKNESSES.values(), ids=SICKNESSES)
async def test_a_pod_that_cannot_serve_goes_after_the_timeout_and_no_sooner(kind, sicken):
    async with served(kind, 4, timers=LEADER_SHORT) as workload:
        sick = last_follower(workload)
        end_all_sessions(workload)
        sicken(sick)

        await workload.run(TIMEOUT_S - 1)
        assert not sick.is_terminating
        await workload.until(lambda: workload.replicas == 1, timeout_s=STEP_S)

        assert sick.is_terminating
        assert not workload.snapshot().is_frozen
        messages = " ".join(event["message"] for event in workload.events("ScaledDown"))
        assert f"{sick.name} could not serve for all of unavailableTimeout." in messages


@pytest.mark.parametrize(("index", "count"), [(1, 2), (3, 1)])
async def test_a_stateful_set_waits_only_for_a_restarting_pod_that_it_keeps(index, count):
    async with served("StatefulSet", 4, timers=LEADER_SHORT) as workload:
        end_all_sessions(workload)
        next(pod for pod in workload.pods if pod.index == index).crash_server(for_s=50)

        await workload.run(WINDOW_S + STEP_S)

        assert (workload.replicas, len(workload.endpoints)) == (count, 1)
        await workload.until(lambda: workload.has_settled_at(1), timeout_s=10 + STEP_S)


async def test_a_hung_server_goes_under_an_hpa_too():
    async with served("Deployment", 4, timers=SHORT) as workload:
        sick = last_follower(workload)
        end_all_sessions(workload)
        sick.hang_server()

        await workload.until(lambda: workload.replicas == 1, timeout_s=TIMEOUT_S + WINDOW_S + 60)

        assert sick.is_terminating


@KINDS
async def test_a_pod_that_is_unready_on_purpose_keeps_its_session(kind):
    async with served(kind, 3, timers=LEADER_SHORT) as workload:
        busy = last_follower(workload)
        end_all_sessions(workload)
        busy.sessions, busy.is_unready_on_purpose = [math.inf], True

        await workload.run(4 * TIMEOUT_S)

        assert not busy.is_terminating
        busy.sessions = []
        await workload.until(lambda: workload.replicas == 1, timeout_s=STEP_S)


async def test_an_unhealthy_application_that_claims_state_keeps_it():
    async with served("Deployment", 3, timers=LEADER_SHORT, has_only_requests=False) as workload:
        busy = last_follower(workload)
        end_all_sessions(workload)
        busy.crash_server(for_s=math.inf)
        busy.sessions = [math.inf]

        await workload.run(4 * TIMEOUT_S)

        assert not busy.is_terminating


async def test_a_stateful_set_keeps_a_hung_pod_that_may_have_state_on_its_volume():
    async with served("StatefulSet", 3, timers=LEADER_SHORT, has_only_requests=False) as workload:
        end_all_sessions(workload)
        last_follower(workload).hang_server()

        await workload.run(4 * TIMEOUT_S)

        assert workload.counts == [3]


@pytest.mark.parametrize("is_server_down", [False, True])
async def test_a_pod_without_its_sidecar_goes_only_if_its_server_is_down_too(is_server_down):
    async with served("Deployment", 3, timers=LEADER_SHORT) as workload:
        pod = last_follower(workload)
        end_all_sessions(workload)
        pod.sessions = [math.inf]
        if is_server_down:
            pod.hang_server()
        await pod.kill_sidecar(for_s=math.inf)

        await workload.run(3 * TIMEOUT_S)

        assert pod.is_terminating is is_server_down


@pytest.mark.parametrize(
    ("timers", "limit_s"),
    [(LEADER_SHORT, WINDOW_S + STEP_S), (SHORT, TIMEOUT_S + WINDOW_S + 60)],
    ids=["leader", "hpa"],
)
async def test_a_serving_pod_of_unknown_load_counts_as_full_and_empty_pods_go(timers, limit_s):
    async with served("Deployment", 5, timers=timers) as workload:
        unknown = last_follower(workload)
        end_all_sessions(workload)
        unknown.gauge = math.nan
        next(pod for pod in workload.pods if pod is not unknown).sessions = [math.inf]

        await workload.until(lambda: workload.replicas == 2, timeout_s=limit_s)
        await workload.run(3 * TIMEOUT_S)

        assert workload.replicas == 2
        assert unknown.is_endpoint


@KINDS
async def test_unknown_loads_neither_add_nor_remove_a_serving_pod(kind):
    async with served(kind, 3, timers=LEADER_SHORT) as workload:
        workload.has_samples = False

        await workload.run(3 * TIMEOUT_S)

        assert (workload.counts, set(workload.endpoint_counts)) == ([3], {3})


async def test_a_silent_pod_that_stays_ready_counts_as_full_after_the_timeout():
    async with served("Deployment", 4, timers=LEADER_SHORT) as workload:
        silent = last_follower(workload)
        end_all_sessions(workload)
        workload.leader.sessions, silent.peers_cut_until_s = [math.inf], math.inf

        await workload.run(TIMEOUT_S - 1)
        assert workload.has_settled_at(4)
        await workload.until(lambda: workload.replicas == 2, timeout_s=STEP_S + 10)

        assert silent.is_endpoint


async def lose_leader(workload):
    workload.leader.delete()


async def kill_leader(workload):
    await workload.leader.kill_sidecar()


async def lose_samples(workload):
    workload.has_samples = False
    await workload.run(30)
    workload.has_samples = True


async def lose_api_server(workload):
    for pod in workload.pods:
        pod.api_cut_until_s = workload.now_s + 45


async def crash_server(workload):
    last_follower(workload).crash_server(for_s=30)


@KINDS
@pytest.mark.parametrize(
    "fault", [lose_leader, kill_leader, lose_samples, lose_api_server, crash_server]
)
async def test_a_fault_neither_restarts_nor_shortens_the_window(kind, fault):
    async with served(kind, 4, timers=LONG, skews_s=(-3600, 0, 3600)) as workload:
        end_all_sessions(workload)
        fell_s = workload.now_s
        await workload.run(50)

        await fault(workload)

        await workload.until(lambda: workload.replicas == 1)
        assert LONG_WINDOW_S - 5 <= workload.now_s - fell_s <= LONG_WINDOW_S + STEP_S + 5


@KINDS
async def test_the_count_rises_soon_after_an_outage_of_the_api_server(kind):
    async with served(kind, 2, timers=LEADER_SHORT) as workload:
        for pod in workload.pods:
            pod.api_cut_until_s = workload.now_s + 120
        workload.demand = 4 * SESSIONS_PER_POD
        await workload.run(120)

        await workload.until(lambda: workload.replicas == 4, timeout_s=20)


async def test_a_rise_under_the_former_leader_restarts_the_window_of_the_next():
    async with served("Deployment", 3, timers=LONG) as workload:
        end_all_sessions(workload)
        await workload.run(80)
        workload.demand = 3 * SESSIONS_PER_POD
        await workload.run(10)
        end_all_sessions(workload)
        await workload.run(10)

        await kill_leader(workload)
        await workload.run(LONG_WINDOW_S - 20)

        assert workload.has_settled_at(3)
