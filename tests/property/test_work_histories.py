"""No peak and no drain lets a Job succeed with work left, and no drain takes a service down."""

import asyncio
from collections import Counter
from random import Random

import pytest

from springtide.model.npu import ASCEND_910
from tests.support.harness.autoscaler import VirtualWallClock
from tests.support.harness.drained_services import EVERYTHING, DrainedServices, pod_spec
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.gang_service import LiveGangs
from tests.support.reference.played_jobs import PlayedJobs, random_job
from tests.support.sampling import sampled

pytestmark = pytest.mark.virtual_time
NODES = "abcde"


class Peaks(LiveGangs):
    """Two Jobs with a node for each pod, and peaks that take some of the nodes for a while."""

    def __init__(self, seed):
        super().__init__(GangCluster(*NODES))
        self.rng, self.played = Random(seed), PlayedJobs(self.store)
        self.store.is_graceful = True
        chips = {ASCEND_910: 8}
        container = {"name": "main", "image": "a:1", "resources": {"requests": chips}}
        spec = {"schedulerName": "volcano", "containers": [container]}
        for name in ("first", "second"):
            self.played.add(random_job(self.rng, name, spec, (10, 90)))

    async def discover(self, resource):
        return resource if (resource.group, resource.plural) in self.store.objects else None

    async def run(self, seconds):
        for _ in range(seconds):
            self.played.tick(VirtualWallClock().unix_s())
            await asyncio.sleep(1)

    async def peak(self, name):
        pods = [f"{name}-{index}" for index in range(self.rng.randint(2, len(NODES)))]
        objects = GangCluster()
        for pod in pods:
            objects.add_pod(pod, spec={"priority": 9})
        self.create(objects)
        await self.run(15)
        assert all(self.placement()[pod] for pod in pods)
        for pod in pods:
            self.remove(pod)


@pytest.mark.parametrize("seed", sampled(range(60), stride=12))
async def test_a_job_that_peaks_interrupt_completes_its_work_or_fails_with_an_event(seed):
    live = Peaks(seed)
    jobs = live.played.jobs.values()
    for number in range(3):
        async with live.running():
            await live.run(live.rng.randint(5, 45))
            await live.peak(f"peak{number}")
    async with live.running():
        for _ in range(40):
            await live.run(0 if all(job.end for job in jobs) else 10)

    warnings = [f["message"] for _, f in live.logged if f.get("reason") == "EvictionEndsJob"]
    # The reference names this race among the limits.
    assert set(live.played.false_successes()) <= {job.name for job in jobs if job.is_overtaken}
    for job in jobs:
        is_warned = any(f"/{job.name} may end" in text for text in warnings)
        assert job.end == ("Failed" if is_warned else "Complete")
        assert job.is_queue or not is_warned


@pytest.mark.parametrize("seed", sampled(range(60), stride=12))
async def test_drains_end_no_job_and_leave_each_service_a_pod(seed):
    cluster = DrainedServices(6, seed)
    rng = cluster.rng
    for app in ("gateway", "web", "agent"):
        places = rng.choices(cluster.nodes, k=rng.randint(1, 3))
        tolerations = rng.choice(([], EVERYTHING, EVERYTHING))
        cluster.serve(app, places, start_s=rng.choice((0, 20, 90)), tolerations=tolerations)
    for name, is_safe in (("train", False), ("sweep", True)):
        spec = pod_spec(tolerations=rng.choice(([], EVERYTHING)))
        cluster.played.add(random_job(rng, name, spec, (30, 600), is_safe=is_safe))

    cluster.start()
    await cluster.run(2400)

    jobs = cluster.played.jobs
    assert cluster.played.false_successes() == []
    assert "Failed" not in {job.end for job in jobs.values()}
    assert (jobs["train"].end, jobs["train"].evicted) == ("Complete", 0)
    assert (cluster.outages, cluster.unevicted) == (Counter(), [])
    assert len(cluster.nodes) < 6
