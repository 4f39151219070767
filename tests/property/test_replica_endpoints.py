"""Whatever happens to a workload, only a scale-down takes a healthy pod out of service."""

import pytest

from tests.support.harness.serving.workload import SESSIONS_PER_POD, served
from tests.support.sampling import sampled

pytestmark = pytest.mark.virtual_time

SEEDS = 250
FIRST_SEED_WITH_KEDA = 200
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
        case "change minReplicas":
            workload.set_minimum(workload.rng.randint(1, 4))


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
        case "sidecar crashes":
            await pod.kill_sidecar()
        case "leader crashes":
            await (workload.leader or pod).kill_sidecar()


OPERATIONS = ("update", "release that crashes", "rollback", "scale by hand", "change minReplicas")
DISTURBANCES = (
    *("load rises", "load falls") * 2,
    "samples come or go",
    "pod is evicted",
    "server crashes",
    "sidecar crashes",
    "leader crashes",
)


@pytest.mark.parametrize("seed", sampled(range(SEEDS), stride=50))
@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
async def test_healthy_pods_serve_and_the_count_returns_to_the_load(kind, seed, request):
    if (kind, seed) == ("Deployment", 240):
        reason = "While a server is down, each victim that returns raises the count by one more."
        request.applymarker(pytest.mark.xfail(reason=reason, strict=True))
    async with served(kind, 1 + seed % 4, seed=seed) as workload:
        workload.has_keda = seed >= FIRST_SEED_WITH_KEDA
        workload.load_s = workload.rng.choice([0, 5, 30])
        steps = workload.rng.choices([*OPERATIONS, *DISTURBANCES], k=STEPS)
        for step in steps:
            if step in OPERATIONS:
                operate(workload, step)
            else:
                await disturb(workload, step)
            await workload.run(workload.rng.choice([3, 15, 40, 60]))

        workload.roll_back()
        workload.set_minimum(1)
        workload.has_samples, workload.demand = True, 2 * SESSIONS_PER_POD

        def has_settled():
            # Only an operator who deleted a serving pod has to resume scale-down.
            if "scale by hand" in steps and workload.leader is not None:
                workload.leader.controller.overrides.thaw()
            return workload.has_settled_at(2)

        await workload.until(has_settled, timeout_s=900)
        assert max(workload.counts) <= 6
