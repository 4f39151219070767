"""Load peaks in a cluster of two teams: `gang run` beside kube-scheduler, both under Kueue.

The method is in docs/development/benchmarks.md, under "Two teams under Kueue".
"""

import random
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from bench.figure import Figure
from bench.size import sized
from springtide.model.gang import GANG_SCHEDULER
from tests.e2e.support.controlplane import MISSING, all_programs
from tests.e2e.support.team_pools import (
    JOB_GPUS,
    NODE_GPUS,
    NODES,
    REPLICA_GPUS,
    TEAMS,
    TeamPool,
    jobs_that_fit,
    team_bed,
)
from tests.support.harness.polling import eventually

SEED = 0
PEAKS = sized(10, tiny=2)
FIRST_REPLICAS = 2
REPLICAS_MAX = NODES * NODE_GPUS // REPLICA_GPUS
JOBS_PER_TEAM = 3
"""More than fit, so that a job always waits."""
PEAK_S = 45
LULL_S = 45
STEP_S = 5
SAMPLE_S = 0.1
LULLS = {"fixed lulls": range(2, 3), "varied lulls": range(1, 7)}
"""The replicas that can stay after a peak, in each series."""


class SetUp(NamedTuple):
    scheduler: str
    is_topology_aware: bool


PEER = "kube-scheduler, TAS"
OURS = "gang run"
SET_UPS = {
    PEER: SetUp("default-scheduler", is_topology_aware=True),
    OURS: SetUp(GANG_SCHEDULER, is_topology_aware=False),
    "gang run, TAS": SetUp(GANG_SCHEDULER, is_topology_aware=True),
}


class Peak(NamedTuple):
    """The replicas at the top, at each step on the way down, and in the lull that follows."""

    top: int
    steps: Sequence[int]
    lull: int


@dataclass
class Tally:
    idle_gpu_s: float = 0
    remainder_gpu_s: float = 0
    """What would be idle if every replica and every job that fits started at once."""
    lacking_gpu_s: float = 0
    """What inference has asked for and does not have."""
    gangs_due: int = 0
    gangs_back: int = 0
    jobs_ended: int = 0


def measure() -> Iterator[Figure]:
    programs = all_programs()
    if programs is None:
        sys.exit(f"team_peaks: {MISSING}.")
    runs: dict[tuple[str, str], Future[Tally]] = {}
    with tempfile.TemporaryDirectory() as folder, team_bed(programs, Path(folder)) as bed:
        pools = {}
        for series in LULLS:
            for name, set_up in SET_UPS.items():
                pool = TeamPool(bed, prefix=f"p{len(pools)}-", scheduler=set_up.scheduler)
                _fill(pool, set_up)
                pools[series, name] = pool
        with ThreadPoolExecutor(len(pools)) as threads:
            for (series, name), pool in pools.items():
                runs[series, name] = threads.submit(_play, pool, peaks(LULLS[series]))
                # Peaks in all pools at once would overload the API server.
                time.sleep((PEAK_S + LULL_S) / len(pools))
        bed.check_log()
    for series in LULLS:
        tallies = {name: runs[series, name].result() for name in SET_UPS}
        yield from _figures(series, tallies)


def peaks(lulls: range) -> list[Peak]:
    """Draw a series. Each peak is higher than the lulls on both of its sides."""
    rng, before, drawn = random.Random(SEED), FIRST_REPLICAS, []
    for _ in range(PEAKS):
        lull = rng.choice(lulls)
        top = rng.randint(max(before, lull) + 1, REPLICAS_MAX)
        between = range(lull + 1, top)
        steps = rng.sample(between, min(rng.randint(0, 2), len(between)))
        drawn.append(Peak(top, sorted(steps, reverse=True), lull))
        before = lull
    return drawn


def _fill(pool: TeamPool, set_up: SetUp) -> None:
    pool.create_queues(is_topology_aware=set_up.is_topology_aware)
    pool.create(pool.read("chat.yaml"))
    eventually(lambda: len(pool.running("serving")), lambda count: count == FIRST_REPLICAS)
    for team in TEAMS:
        pool.submit(team, JOBS_PER_TEAM)
    eventually(lambda: [pool.gpus(team) for team in TEAMS], lambda gpus: gpus == [32, 16])


def _play(pool: TeamPool, series: Sequence[Peak]) -> Tally:
    tally = Tally()
    for peak in series:
        _hold(pool, tally, peak.top, PEAK_S - STEP_S * len(peak.steps))
        gangs_at_top = _gangs(pool)
        for replicas in peak.steps:
            _hold(pool, tally, replicas, STEP_S)
        _hold(pool, tally, peak.lull, LULL_S)
        tally.gangs_due += jobs_that_fit(peak.lull) - gangs_at_top
        tally.gangs_back += _gangs(pool) - gangs_at_top
    tally.jobs_ended = len(pool.outcomes())
    return tally


def _hold(pool: TeamPool, tally: Tally, replicas: int, duration_s: float) -> None:
    """Scale inference, and count the GPUs for that long."""
    total, asked = NODES * NODE_GPUS, replicas * REPLICA_GPUS
    remainder = total - asked - jobs_that_fit(replicas) * JOB_GPUS
    sampled_s = time.monotonic()
    end_s = sampled_s + duration_s
    pool.scale(replicas)
    while sampled_s < end_s:
        time.sleep(SAMPLE_S)
        elapsed_s = time.monotonic() - sampled_s
        sampled_s += elapsed_s
        tally.idle_gpu_s += elapsed_s * (total - pool.held_gpus())
        tally.remainder_gpu_s += elapsed_s * remainder
        tally.lacking_gpu_s += elapsed_s * max(0, asked - pool.gpus("serving"))


def _gangs(pool: TeamPool) -> int:
    return sum(pool.gpus(team) // JOB_GPUS for team in TEAMS)


def _figures(series: str, tallies: dict[str, Tally]) -> Iterator[Figure]:
    for name, tally in tallies.items():
        note = (
            f"{tally.remainder_gpu_s / 60:.0f} fit no job; "
            f"{tally.gangs_back} of {tally.gangs_due} gangs ran again; "
            f"inference lacked {tally.lacking_gpu_s / 60:.0f} GPU min; "
            f"{tally.jobs_ended} jobs ended"
        )
        yield Figure(f"{series}, {name}, idle", tally.idle_gpu_s / 60, "GPU min", note)
    ratio = tallies[OURS].idle_gpu_s / tallies[PEER].idle_gpu_s
    yield Figure(f"{series}, idle vs kube-scheduler", ratio, "times", f"{PEAKS} peaks")
