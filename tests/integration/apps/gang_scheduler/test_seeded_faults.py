"""Seeded faults around `gang run`: failed, lost and late binds, restarts, and pods that are deleted
and return under their names. No chip is given out twice, and every gang runs once the faults stop.
"""

import random
from asyncio import sleep
from collections import Counter
from contextlib import suppress

import pytest

from springtide.edge.cluster import ApiServerError, ClusterError, ClusterTimeoutError
from springtide.model.npu import ASCEND_910
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.gang_service import LiveGangs

pytestmark = pytest.mark.virtual_time

NODES = "abcd"
JOBS = {"wide": (2, 8), "left": (1, 4), "right": (1, 4), "last": (1, 4)}
"""The pods, and the chips of each. They all fit, however they are placed."""
LABELS = {"fault-scheduling": "force", "pod-rescheduling": "on"}


class FaultyGangs(LiveGangs):
    def __init__(self, seed):
        super().__init__(GangCluster(*NODES))
        self.rng, self.fault_rate = random.Random(seed), 0.4
        self.late_binds = []
        self.on_bind = self.bind_with_faults

    async def bind_with_faults(self, name, bind):
        is_unlucky = self.rng.random() < self.fault_rate
        fault = self.rng.choice(["failed", "lost", "late", "replaced"]) if is_unlucky else ""
        if fault == "failed":
            raise ApiServerError("injected")
        if fault == "late":
            self.late_binds.append(bind)
            raise ClusterTimeoutError("no response")
        if fault == "replaced":
            self.replace(name)
        await bind()
        self.check_chips()
        if fault == "lost":
            raise ClusterTimeoutError("no response")

    def replace(self, name):
        if name in self.placement():
            self.remove(name)
        self.create_missing_pods()

    def create_missing_pods(self):
        for job, (size, chips) in JOBS.items():
            self.submit(job, size, chips, labels=LABELS if job != "last" else {})

    async def run(self, seconds):
        await sleep(1)
        while self.late_binds:
            with suppress(ClusterError):
                await self.late_binds.pop()()
        self.check_chips()
        self.create_missing_pods()
        await sleep(seconds)

    def check_chips(self):
        users = Counter(
            (node, chip)
            for name, node in self.placement().items()
            if node
            for chip in self.get(name)["metadata"]["annotations"][ASCEND_910].split(",")
        )
        assert max(users.values(), default=1) == 1, users


@pytest.mark.parametrize(
    "seed", [*range(3), *(pytest.param(seed, marks=pytest.mark.soak) for seed in range(3, 40))]
)
async def test_faults_give_out_no_chip_twice_and_strand_no_gang(seed):
    live = FaultyGangs(seed)
    live.create_missing_pods()
    for _ in range(3):
        async with live.running():
            for _ in range(8):
                live.replace(live.rng.choice(sorted(live.placement())))
                await live.run(live.rng.choice([0, 0, 2, 20]))
            await live.run(0)

    live.fault_rate = 0
    async with live.running():
        for _ in range(4):
            await live.run(30)

    assert len(live.placement()) == sum(size for size, _ in JOBS.values())
    assert all(live.placement().values()), live.placement()
