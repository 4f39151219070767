"""Seeded runs with faults: no limit or budget is broken, no pod stranded, no node left over.

Pods return under their names, as in a StatefulSet. Two groups are another cluster's, whose own
autoscaler resizes them: none of the machines that it has launched may be deleted.
The fake cloud asserts the group limits, and the harness that no node is deleted under a pod.
"""

import asyncio
import random
from math import inf

import pytest

from springtide.edge.cluster import ApiServerError
from springtide.edge.providers.port import ProviderError
from springtide.engine.autoscaler.registry import RegistryOptions
from springtide.engine.scaledown.inputs import ScaleDownOptions
from springtide.engine.scaleup.inputs import ScaleUpLimits
from springtide.wire.k8s.gang_links import GANG_ANNOTATION, GANG_SIZE_ANNOTATION
from tests.support.fakes.cloud import Pool
from tests.support.harness.autoscaler import AutoscaledCluster

NODES_MAX = 12
SETTINGS = {
    "limits": ScaleUpLimits(nodes_total_max=NODES_MAX),
    "registry": RegistryOptions(
        provision_s=150, startup_s=150, backoff_s_initial=60, backoff_s_max=120
    ),
    "scale_down": ScaleDownOptions(unneeded_s=20, recheck_s=30, drain_parallelism_max=2),
    "delay_after_add_s": 20,
    "delay_after_failure_s": 20,
}
HEALTHY = {"boot_s": 15, "driver_s": 15, "available": inf, "cards": 2}
POOL_FAULTS = [
    {"boot_s": inf},
    {"boot_s": 170},
    {"driver_s": inf},
    {"driver_s": 170},
    {"cards": 1},
    *({"available": 1, "stock_out": how} for how in ("error", "instance", "silent")),
]


class FaultInjector:
    """Fails provider and API calls, or kills the autoscaler, before or after they take effect."""

    def __init__(self, cluster, other, rng):
        self.cluster, self.other, self.rng, self.rate = cluster, other, rng, 0.04
        cluster.cloud.around_call = lambda: self.inject(ProviderError)
        for name in ("taint", "untaint", "evict", "patch_data"):
            setattr(cluster.cluster, name, self.wrap(getattr(cluster.cluster, name)))

    def wrap(self, method):
        async def call(*args, **options):
            await self.inject(ApiServerError)
            result = await method(*args, **options)
            await self.inject(ApiServerError)
            return result

        return call

    async def inject(self, error):
        theirs = sum(map(len, self.other.machines.values()))
        assert sum(self.cluster.targets.values()) - theirs <= NODES_MAX
        if self.rng.random() < self.rate / 3:
            self.cluster.process.cancel()
            self.cluster.start(**SETTINGS)
            await asyncio.Event().wait()
        if self.rng.random() < self.rate:
            raise error("injected")


class OtherCluster:
    """The owner of the foreign pools. `machines` are those that it has launched and still wants."""

    def __init__(self, cluster, rng):
        self.cluster, self.rng, self.machines = cluster, rng, {"x": set(), "y": set()}
        self.add("x", 3)

    def add(self, name, count):
        pool = self.cluster.cloud.pools[name]
        self.cluster.cloud.tick()
        before = set(pool.machines)
        pool.target += count
        self.cluster.cloud.tick()
        self.machines[name] |= pool.machines.keys() - before

    def step(self):
        self.check()
        name = self.rng.choice("xy")
        pool, own = self.cluster.cloud.pools[name], self.machines[name]
        if own and self.rng.random() < 0.5:
            for key in sorted(own)[: self.rng.choice([1, 9])]:
                own.remove(key)
                del pool.machines[key]
                pool.target -= 1
        elif pool.target < pool.max_size and self.rng.random() < 0.5:
            self.add(name, 1)

    def check(self):
        for name, own in self.machines.items():
            assert own <= self.cluster.cloud.pools[name].machines.keys(), (
                "a foreign machine is gone"
            )


@pytest.mark.parametrize(
    "seed", [*range(8), *(pytest.param(seed, marks=pytest.mark.soak) for seed in range(8, 100))]
)
@pytest.mark.virtual_time
@pytest.mark.exhaustive
async def test_faults_break_no_limit_and_strand_no_pod(seed):
    rng = random.Random(seed)
    pools = {"a": Pool(max_size=5, **HEALTHY), "b": Pool(min_size=1, target=1, **HEALTHY)}
    foreign = {name: Pool(max_size=5, is_foreign=True, **HEALTHY) for name in "xy"}
    cluster = AutoscaledCluster(**pools, **foreign)
    other = OtherCluster(cluster, random.Random(-seed))
    cluster.reuses_names = True
    await cluster.run(35)
    injector = FaultInjector(cluster, other, rng)
    cluster.forbid_disruption("guarded")
    cluster.start(**SETTINGS)

    for step in range(12):
        app = rng.choice(["web", "batch"])
        cluster.deploy(app, rng.choice([0, 0, 2, 5, 22]), rng.choice([4000, 9000, 20000]))
        cluster.deploy("guarded", step // 4, 6000)
        cluster.deploy(
            "gang", 2 * (step > 2), 6000, {GANG_ANNOTATION: "g", GANG_SIZE_ANNOTATION: "2"}
        )
        vars(pools[rng.choice("ab")]).update(HEALTHY | rng.choice([{}, rng.choice(POOL_FAULTS)]))
        await cluster.cluster.connect(is_up=rng.random() > 0.1)
        other.step()
        await cluster.run(rng.choice([10, 60, 150]))

    injector.rate = 0
    await cluster.cluster.connect(is_up=True)
    for pool in pools.values():
        vars(pool).update(HEALTHY)
    for app in ("web", "batch"):
        cluster.deploy(app, 4, 20000)
    await cluster.run(700)
    assert not cluster.pending
    assert not [name for name in cluster.cluster.evicted if name.startswith(("guarded", "gang"))]

    for app in ("web", "batch", "guarded", "gang"):
        cluster.deploy(app, 0)
    await cluster.run(200)
    other.check()
    theirs = {name: len(own) for name, own in other.machines.items()}
    assert (cluster.targets, cluster.tainted) == ({"a": 0, "b": 1, **theirs}, set())
