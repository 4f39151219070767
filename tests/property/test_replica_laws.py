"""Whatever happens to a workload, it keeps the laws on endpoints, sessions, surplus and endings."""

import math

import pytest

from tests.support.harness.serving.pod import RESTART_S
from tests.support.harness.serving.timers import GUIDE, LEADER, LEADER_SHORT, SHORT
from tests.support.harness.serving.workload import RESET_S, SESSIONS_PER_POD, served
from tests.support.sampling import sampled

pytestmark = pytest.mark.virtual_time

SEEDS = 200
STEPS = 10


def operate(workload, step):
    match step:
        case "update":
            workload.update()
        case "release that crashes":
            workload.update(crashes=True)
        case "rollback":
            workload.roll_back()
        case "scale by hand":
            workload.scale(workload.rng.randint(1, 6))
        case "count is reset again and again":
            workload.resets_until_s = workload.now_s + 3 * RESET_S
        case "change minReplicas":
            workload.set_minimum(workload.rng.randint(1, 4))
        case "GPUs come or go":
            workload.gpus = workload.rng.randint(2, 6)


async def disturb(workload, step):
    pod = workload.rng.choice(workload.pods)
    match step:
        case "load rises":
            workload.demand = min(workload.demand + 6, 5 * SESSIONS_PER_POD)
        case "load falls":
            workload.demand //= 3
        case "samples come or go":
            workload.has_samples = not workload.has_samples
        case "pod is evicted":
            pod.delete()
        case "server crashes":
            pod.crash_server(for_s=workload.rng.choice([10, 90]))
        case "server hangs":
            pod.hang_server()
        case "engine dies":
            pod.hang_server(gauge=1)
        case "gauge is not a number":
            pod.gauge = math.nan
        case "liveness probe fails":
            await pod.fail_liveness_probe(for_s=RESTART_S + workload.load_s)
        case "sidecar crashes":
            await pod.kill_sidecar()
        case "leader crashes":
            await (workload.leader or pod).kill_sidecar()


async def disturb_network(workload, step):
    rng = workload.rng
    pod = rng.choice([rng.choice(workload.pods), workload.leader or workload.pods[0]])
    until_s = workload.now_s + rng.choice([8, 25, 100])
    match step:
        case "pod loses the API server":
            pod.api_cut_until_s = until_s
        case "pod loses its peers":
            pod.peers_cut_until_s = until_s
        case "pod is isolated":
            pod.api_cut_until_s = pod.peers_cut_until_s = until_s
        case "a lower count is held back":
            await workload.deliver_held_requests()
            workload.holds_next_scale_down = True


NETWORK_FAULTS = (
    "pod loses the API server",
    "pod loses its peers",
    "pod is isolated",
    "a lower count is held back",
)
SKEWS_S = (0, 0, -40, 40, -3600, 3600)
OPERATIONS = (
    "update",
    "release that crashes",
    "rollback",
    "scale by hand",
    "count is reset again and again",
    "change minReplicas",
    "GPUs come or go",
)
DISTURBANCES = (
    *("load rises", "load falls") * 2,
    "samples come or go",
    "pod is evicted",
    "server crashes",
    "server hangs",
    "engine dies",
    "gauge is not a number",
    "liveness probe fails",
    "sidecar crashes",
    "leader crashes",
)


async def take_step(workload, step):
    workload.surplus_law.restart()
    workload.ending_law.restart()
    if step in OPERATIONS:
        operate(workload, step)
    elif step in NETWORK_FAULTS:
        await disturb_network(workload, step)
    else:
        await disturb(workload, step)


def is_frozen_by_a_loss(workload):
    return workload.has_lost_state and workload.leader is not None and workload.snapshot().is_frozen


async def play(workload, steps):
    rng, count, is_slow = workload.rng, workload.replicas, workload.timers in (GUIDE, LEADER)
    pauses_s = [3, 30, 90, 180] if is_slow else [3, 15, 40, 60]
    workload.load_s = rng.choice([60, 180] if is_slow else [0, 5, 30])
    workload.gpus = rng.choice([count, count + 1, math.inf])

    # The history starts in a scale-down, since random steps seldom leave time for one. Some
    # sessions outlast its round.
    workload.demand = 2
    for pod in workload.pods:
        pod.sessions = [math.inf]
    await workload.until(lambda: len(workload.endpoints) < count, timeout_s=600)
    for pod in workload.pods:
        pod.sessions = [workload.now_s + rng.randint(0, 2 * pauses_s[-1])]
    for step in rng.choices(steps, k=STEPS):
        await workload.run(rng.choice(pauses_s))
        await take_step(workload, step)

    # The load falls. Sick pods stay, and so do a broken release and a shortage of GPUs.
    workload.set_minimum(1)
    workload.has_samples, workload.demand, workload.resets_until_s = True, SESSIONS_PER_POD, 0
    await workload.until(lambda: workload.ending_law.has_ended, timeout_s=6000)

    for pod in workload.pods:
        if pod.gauge is not None:
            await pod.fail_liveness_probe(for_s=RESTART_S)
    await take_step(workload, "rollback")
    workload.gpus, workload.demand = math.inf, 2 * SESSIONS_PER_POD
    await workload.until(
        lambda: workload.has_settled_at(2) or is_frozen_by_a_loss(workload), timeout_s=6000
    )
    await workload.deliver_held_requests()
    assert max(workload.counts) <= 6


async def play_without_an_hpa(kind, seed, *, checks_state=True):
    timers = LEADER if seed % 5 == 1 else LEADER_SHORT
    operations = [step for step in OPERATIONS if step != "change minReplicas"]
    async with served(kind, 2 + seed % 4, seed=seed, timers=timers, skews_s=SKEWS_S) as workload:
        workload.checks_state = checks_state
        workload.routing_lag_s = workload.rng.choice([0, 3])
        await play(workload, [*operations, *DISTURBANCES, *NETWORK_FAULTS])


@pytest.mark.parametrize("seed", sampled(range(SEEDS), stride=51))
@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
async def test_laws_hold_through_a_history_without_an_operator(kind, seed):
    timers = GUIDE if seed % 5 == 1 else SHORT
    async with served(kind, 2 + seed % 4, seed=seed, timers=timers) as workload:
        workload.has_keda = workload.rng.random() < 0.25
        await play(workload, [*OPERATIONS, *DISTURBANCES])


@pytest.mark.parametrize("seed", sampled(range(SEEDS), stride=51))
@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
async def test_laws_hold_when_the_leader_sets_the_count(kind, seed):
    await play_without_an_hpa(kind, seed)


@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
async def test_the_histories_lose_a_session_without_the_stateful_check(kind):
    async def play_all():
        for seed in range(SEEDS):
            await play_without_an_hpa(kind, seed, checks_state=False)

    with pytest.raises(AssertionError, match="is deleted with a session"):
        await play_all()
