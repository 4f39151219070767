"""`gang run`, `gang plan`, `plan` and `why` agree on whether a gang starts, and are right.

The reference tries every assignment of pods to nodes, and shares no code with the product.
"""

import itertools
import random
from asyncio import sleep
from collections import Counter

import pytest

from springtide.apps.why.report import Verdict
from springtide.apps.why.request import WhyRequest
from springtide.apps.why.run import run as run_why
from springtide.apps.why.selection.pod_names import PodSelection
from tests.support.builders import gang_objects as objects
from tests.support.fakes.clock import FixedClock
from tests.support.harness.gang_commands import VOLCANO_GROUP, gpu_cluster, read, reports
from tests.support.harness.gang_service import RESOURCES, LiveGangs

pytestmark = pytest.mark.virtual_time
SCHEDULER = "springtide-gang"
NEEDS = ("volume", "device")


class Case:
    """Up to four nodes in two zones, and one gang of up to five pods."""

    def __init__(self, seed):
        rng = random.Random(seed)
        nodes = "abcd"[: rng.randint(2, 4)]
        self.cluster = cluster = gpu_cluster(nodes, 8)
        self.zones = {node: rng.choice("xy") for node in nodes}
        self.free = {
            node: {"gpus": rng.choice([8, 8, 8, 6, 3]), **{n: rng.randint(0, 3) for n in NEEDS}}
            for node in nodes
        }
        objects.add_objects(cluster, objects.storage_class("local"), objects.device_class())
        for node, free in self.free.items():
            cluster.nodes[node]["metadata"]["labels"]["zone"] = self.zones[node]
            busy = cluster.add_pod(f"on-{node}", 8 - free["gpus"], spec={"nodeName": node})
            busy["status"]["phase"] = "Running"
            volumes = (objects.local_volume(f"{node}{i}", node) for i in range(free["volume"]))
            objects.add_objects(cluster, objects.resource_slice(node, free["device"]), *volumes)
        self.is_colocated = rng.random() < 0.4
        self.pods, self.roles, self.role_minimums = {}, {}, {}
        count = rng.randint(2, 5)
        if rng.random() < 0.3:
            self._add_workload(rng, count)
        else:
            self._add_group(rng, count)
        needs = [need for need in NEEDS if rng.random() < 0.35]
        for name in self.pods:
            self._constrain(name, [need for need in needs if rng.random() < 0.8])

    def _add_workload(self, rng, count):
        kind = rng.choice(["Job", "JobSet", "LeaderWorkerSet", "PyTorchJob"])
        gpus = rng.choice([2, 3, 4, 8])
        workload, pods = objects.operator_workload(kind, count - 1, gpus)
        objects.add_objects(self.cluster, workload)
        self.cluster.pods |= pods
        self.workload = f"{kind}/{workload['metadata']['name']}"
        self.pods, self.minimum = {name: Counter(gpus=gpus) for name in pods}, count

    def _add_group(self, rng, count):
        for index in range(count):
            name, gpus = f"g-{index}", rng.choice([0, 1, 2, 2, 3, 4, 5, 6, 8])
            self.pods[name], self.roles[name] = Counter(gpus=gpus), rng.choice(["p", "d"])
            annotations = {VOLCANO_GROUP: "g", "volcano.sh/task-spec": self.roles[name]}
            self.cluster.add_pod(name, gpus, annotations=annotations, labels={})
        self.minimum = rng.choice([count, rng.randint(1, count)])
        tasks = {role: rng.randint(0, size) for role, size in Counter(self.roles.values()).items()}
        self.cluster.add_job("g", 0, minMember=self.minimum, minTaskMember=tasks)
        self.role_minimums = tasks if sum(tasks.values()) <= self.minimum else {}

    def _constrain(self, name, needs):
        pod = self.cluster.pods[name]
        pod["metadata"]["labels"]["job"], pod["spec"]["schedulerName"] = "g", SCHEDULER
        self.pods[name].update(needs)
        if "volume" in needs:
            pod["spec"] |= objects.mounts(name)
            objects.add_objects(self.cluster, objects.volume_claim(name))
        if "device" in needs:
            pod["spec"] |= objects.claims(name)
            objects.add_objects(self.cluster, objects.resource_claim(name))
        if self.is_colocated:
            terms = [{"labelSelector": {"matchLabels": {"job": "g"}}, "topologyKey": "zone"}]
            required = {"requiredDuringSchedulingIgnoredDuringExecution": terms}
            pod["spec"]["affinity"] = {"podAffinity": required}

    def is_valid(self, nodes):
        """Return whether the gang may start with these nodes, by pod."""
        used = {node: Counter() for node in self.free}
        for name, node in nodes.items():
            used[node] += self.pods[name]
        roles = Counter(map(self.roles.get, nodes))
        return (
            len(nodes) >= self.minimum
            and all(roles[role] >= minimum for role, minimum in self.role_minimums.items())
            and all(used[node] <= Counter(free) for node, free in self.free.items())
            and not (self.is_colocated and len({self.zones[node] for node in nodes.values()}) > 1)
        )

    def verdict(self):
        """Return whether the gang can start, and whether all its pods can."""
        choices = itertools.product([*self.free, None], repeat=len(self.pods))
        options = ({p: n for p, n in zip(self.pods, nodes, strict=True) if n} for nodes in choices)
        sizes = set()
        for nodes in options:
            if len(nodes) not in sizes and self.is_valid(nodes):
                sizes.add(len(nodes))
        return bool(sizes), len(self.pods) in sizes


async def run_scheduler(case):
    live = LiveGangs(case.cluster)
    async with live.running(name=SCHEDULER):
        for _ in range(2):
            for volume in live.store.list_objects(RESOURCES["PersistentVolume"]):
                if reference := volume["spec"].get("claimRef"):
                    live.bind_volume(volume["metadata"]["name"], reference["name"])
            await sleep(0.5)
    return {name: node for name, node in live.placement().items() if node and name in case.pods}


async def check(seed):
    case = Case(seed)
    starts, is_whole = case.verdict()

    plan, gang_plan, why = reports(case.cluster)
    placements = {
        "plan": {entry.pod.removeprefix("default/"): entry.node for entry in plan.fitting},
        "gang plan": {rank.pod: rank.node for job in gang_plan.jobs for rank in job.ranks},
        "gang run": await run_scheduler(case),
    }

    for command, nodes in placements.items():
        assert (bool(nodes), len(nodes) == len(case.pods)) == (starts, is_whole), command
        assert not nodes or case.is_valid(nodes), command
    assert (plan.is_satisfied, gang_plan.fits) == (is_whole, is_whole)
    assert {not entry.gang.short_by for entry in why.pods} == {starts}
    # `why` evaluates the pods beyond the minimum one by one.
    assert why.fits == is_whole or (starts and not is_whole)
    name = "podgroup/g" if "g" in case.cluster.groups else case.workload
    request = WhyRequest(names=PodSelection(pods=(name,)))
    (job,) = run_why(read(case.cluster), request, clock=FixedClock()).jobs
    assert (job.verdict is Verdict.STARTS_NOW, job.starting) == (is_whole, len(plan.fitting))


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", range(12))
async def test_all_commands_give_the_verdict_of_an_exhaustive_search(seed):
    await check(seed)


@pytest.mark.soak
@pytest.mark.parametrize("seed", range(12, 100))
async def test_all_commands_give_that_verdict_on_many_more_gangs(seed):
    await check(seed)


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(24))
def test_the_reports_agree_on_capabilities_and_min_resources(seed):
    rng = random.Random(seed)
    cluster = gpu_cluster("abc"[: rng.randint(1, 3)], 8)
    count, gpus, capability = rng.randint(1, 3), rng.choice([2, 4, 8]), rng.choice([8, 16, 99])
    minimum = rng.randint(1, count)
    wanted = gpus * rng.randint(minimum, count + 1)
    cluster.add_queue("team", capability={cluster.resource: capability})
    spec = {"minMember": minimum, "minResources": {cluster.resource: wanted}, "queue": "team"}
    cluster.add_job("g", count, gpus, **spec)
    room = min(8 * len(cluster.nodes), capability)
    expected = min(count, room // gpus) if wanted <= room else 0

    plan, gang_plan, why = reports(cluster)

    assert (len(plan.fitting), len(gang_plan.jobs[0].ranks)) == (expected, expected)
    assert (plan.is_satisfied, gang_plan.fits) == (expected == count,) * 2
    assert any(entry.fits for entry in why.pods) == bool(expected)
