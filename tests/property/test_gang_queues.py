"""Generated jobs, queues and mixed clusters over time, judged by an independent checker."""

import json

import pytest

from bench.dra_forms import Form
from springtide.engine.gang_scheduler.cycle import Purpose
from springtide.model.gang_config import GangConfig
from springtide.policies.gang.registry import build_scheduler
from springtide.state.cluster_state import build_cluster_state
from springtide.state.gang_policies.gang_input import build_gang_input
from springtide.wire.documents import decode
from springtide.wire.source import InputSource
from tests.support.harness.dra_gangs import DRA_FORMS, twin_of
from tests.support.reference.gang_run import STARVATION_S, STEP_S, Checker, World
from tests.support.sampling import exhaustive

SEEDS = [
    0,
    *map(exhaustive, range(1, 6)),
    *(pytest.param(seed, marks=pytest.mark.soak) for seed in range(6, 100)),
]


class Run:
    def __init__(self, seed, form=Form.PLUGIN, *, allows_holds=False):
        self._form, self.decisions = form, []
        self.world = World.generate(seed)
        self.checker = Checker(self.world, allows_holds=allows_holds)
        self.scheduler = build_scheduler(Purpose.LIVE)
        self.config = GangConfig(starvation_s=STARVATION_S, min_run_s=self.world.min_run_s)

    def step(self):
        """Run a cycle, and return whether it decided anything."""
        world = self.world
        world.step += 1
        world.reconcile()
        dump = json.dumps(
            {"apiVersion": "v1", "kind": "List", "items": twin_of(world.objects(), self._form)}
        )
        decoded = decode([InputSource("cluster.json", dump.encode())], with_preferences=True)
        state = build_cluster_state(decoded, with_preferences=True)
        gang_input = build_gang_input(decoded, state, config=self.config)
        self.result = result = self.scheduler.run_cycle(
            gang_input, state.tables, state.classifier, now_s=world.step * STEP_S
        )
        binds = {item.task.pod.name: item.node for item in result.assignments}
        evictions = {e.task.pod.name: e.preemptor.partition("/")[2] for e in result.evictions}
        self.decisions.append((binds, evictions))
        self.checker.check(binds, evictions)
        return bool(result.assignments or result.evictions)

    def settle(self):
        """Step while no job arrives or ends, until nothing has changed for a while."""
        quiet = 0
        for _ in range(40):
            quiet = 0 if self.step() else quiet + 1
            if quiet == 5:
                return
        pytest.fail(f"evictions never end: {self.result.evictions}")


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", SEEDS)
def test_a_busy_cluster_settles_and_then_finishes_every_feasible_job(seed):
    run = Run(seed)
    world = run.world
    for _ in range(20):
        for _ in range(world.rng.choice([0, 1, 1, 3])):
            world.submit()
        run.step()
        world.work()

    run.settle()

    for job in [job for job in world.jobs if job.steps is None]:
        world.end(job)
    for _ in range(300):
        if not (feasible := [job for job in world.jobs if run.checker.fits(job, [])]):
            break
        run.step()
        world.work()
    assert not feasible, run.result.waiting
    assert not any(job.has_started for job in world.jobs)


@pytest.mark.parametrize("form", DRA_FORMS)
@pytest.mark.parametrize("seed", SEEDS[:30])
def test_a_busy_cluster_with_dra_has_the_binds_and_evictions_of_a_device_plugin(seed, form):
    run, twin = Run(seed, form), Run(seed)
    for each in (run, twin):
        for _ in range(25):
            for _ in range(each.world.rng.choice([0, 1, 1, 3])):
                each.world.submit()
            each.step()
            each.world.work()

    assert run.decisions == twin.decisions


@pytest.mark.parametrize("seed", SEEDS)
def test_an_endless_stream_of_small_jobs_does_not_starve_a_large_one(seed):
    run = Run(seed, allows_holds=True)
    world, queue = run.world, run.world.queues[0]
    large = None
    for step in range(60):
        for _ in range(2):
            # Jobs of other queues may rightly keep a job waiting that exceeds its queue's quota.
            is_in_quota = large is None or large.minimum * large.gpus <= queue.quota
            rivals = [q for q in world.queues if is_in_quota and not (q.quota or q.priority)]
            small = {"size": 1, "minimum": 1, "gpus": world.rng.choice([1, 2]), "cpu": 1}
            chosen = world.rng.choice([queue, *rivals])
            if len(world.jobs) < 30:
                world.submit(queue=chosen, priority=0, steps=world.rng.randint(3, 6), **small)
        while step >= 6 and large is None:
            large = world.submit(queue=queue, priority=0, gpus=world.rng.choice([4, 8]), steps=1)
            if not run.checker.fits(large, []):
                world.end(large)
                large = None
                break
        run.step()
        world.work()
        if large is not None and large not in world.jobs:
            return
    assert large is None, run.result.waiting[f"default/{large.name}"]
