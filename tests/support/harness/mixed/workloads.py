"""Seeded bursts and days. Run them with `virtual_time.run`; `settings` override the defaults."""

import csv
import math
import random
from pathlib import Path
from typing import NamedTuple

from tests.support.harness.autoscaler import TICK_S
from tests.support.harness.mixed.autoscaler_alone import AutoscalerAloneCluster
from tests.support.harness.mixed.cluster import MixedCluster
from tests.support.harness.mixed.optimum import optimum_usd_per_hour
from tests.support.harness.mixed.pools import A10, A100, SMALL_T4, T4, Shape
from tests.support.harness.mixed.records import Machine, Pod

TRACE = Path(__file__).parents[3] / "recorded" / "openb" / "openb_pod_list_default.csv"
SHAPES = (
    Shape(2000, 500, 2048),
    Shape(4000, 1000, 4096),
    Shape(7000, 1000, 8192),
    Shape(10000, 2000, 8192),
    Shape(12150, 3152, 5600),
    Shape(20000, 4000, 16384),
    Shape(36000, 4000, 32768),
    Shape(60000, 8000, 65536),
)
BURST_POOLS, DAY_POOLS = (SMALL_T4, A10, A100), (SMALL_T4, T4, A100)
BURST_MAX_S = 2550
PEAK_REPLICAS = {SHAPES[1]: 14, SHAPES[2]: 12, SHAPES[3]: 6, SHAPES[6]: 4}
DAY_MINUTES, STEP_MINUTES = 720, 15
FIRST_TRACE_DAY = 120


class Outcome(NamedTuple):
    """Prices are in USD: for an hour of a burst's nodes, or for the whole of a day."""

    price: float
    optimum: float
    machines: list[Machine]
    pods: list[Pod]
    evictions: int


async def burst(seed, **settings):
    """Three services arrive at an empty cluster at once."""
    rng, cluster = random.Random(seed), MixedCluster(BURST_POOLS, seed)
    cluster.start(**settings)
    await cluster.run(10)
    for index, shape in enumerate(rng.sample(SHAPES, 3)):
        replicas = rng.randint(1, 3) if shape.card_mib > T4.card_mib else rng.randint(2, 8)
        cluster.services[f"app{index}"] = replicas, shape
    await cluster.run(TICK_S)
    while cluster.pending and cluster.elapsed_s < BURST_MAX_S:
        await cluster.run(TICK_S)
    price = sum(machine.pool.usd_per_hour for machine in cluster.cloud.bought)
    _stop_companion(cluster)
    return _outcome(cluster, price, _optimum(cluster, BURST_POOLS))


async def day(seed, **settings):
    """The companion and Cluster Autoscaler serve the load of a day."""
    cluster = MixedCluster(DAY_POOLS, seed)
    cluster.start(**settings)
    outcome = await _run_day(cluster, seed)
    _stop_companion(cluster)
    return outcome


async def alone_day(seed):
    """The model of Cluster Autoscaler alone serves the same load as in `day`."""
    return await _run_day(AutoscalerAloneCluster(DAY_POOLS, seed), seed)


async def _run_day(cluster, seed):
    """Four services follow a load curve, and the pods of one day of the trace arrive as Jobs."""
    rng = random.Random(seed)
    jobs = list(_trace_jobs((FIRST_TRACE_DAY + seed) * 86400))
    shifts = [rng.uniform(-0.08, 0.08) for _ in PEAK_REPLICAS]
    optimum = 0
    for minute in range(DAY_MINUTES):
        if minute % STEP_MINUTES == 0:
            for index, (shape, peak) in enumerate(PEAK_REPLICAS.items()):
                load = _load(minute / DAY_MINUTES + shifts[index], rng)
                cluster.services[f"app{index}"] = max(1, round(peak * load)), shape
        while jobs and jobs[0][0] <= minute * 60:
            _, shape, duration_s = jobs.pop(0)
            cluster.add_pod(f"job{len(jobs)}", shape, duration_s)
        await cluster.run(60)
        if minute % STEP_MINUTES == STEP_MINUTES // 2:
            optimum += _optimum(cluster, DAY_POOLS) * STEP_MINUTES / 60
    price = 0
    for machine in cluster.cloud.bought:
        hours = ((machine.removed_s or cluster.elapsed_s) - machine.bought_s) / 3600
        price += hours * machine.pool.usd_per_hour
    return _outcome(cluster, price, optimum)


def _load(part_of_day, rng):
    """Return the share of the peak: a fifth, with a noisy half wave from 5 to 65% of the day."""
    wave = math.sin(math.pi * (part_of_day - 0.05) / 0.6) if 0.05 < part_of_day < 0.65 else 0
    return 0.2 + 0.8 * wave * rng.uniform(0.85, 1)


def _trace_jobs(start_s):
    """Yield the arrival, shape and duration of the pods that fit a T4's node. A share is of a T4."""
    for row in csv.DictReader(TRACE.read_text().splitlines()):
        arrival_s, share = int(row["creation_time"]) - start_s, int(row["gpu_milli"])
        card_mib = 0 if share == 1000 else 15 * share
        shape = Shape(card_mib, int(row["cpu_milli"]), int(row["memory_mib"]))
        fits = row["num_gpu"] == "1" and shape.millicores <= 15000 and shape.memory_mib < 90000
        if fits and row["scheduled_time"] and 0 <= arrival_s < DAY_MINUTES * 60:
            yield arrival_s, shape, max(60, int(row["deletion_time"]) - int(row["scheduled_time"]))


def _optimum(cluster, pools):
    return optimum_usd_per_hour([pod.shape for pod in cluster.pods.values()], pools)


def _stop_companion(cluster):
    assert not cluster.process.done(), cluster.process.exception()
    cluster.process.cancel()


def _outcome(cluster, price, optimum):
    pods = [*cluster.ended, *cluster.pods.values()]
    return Outcome(price, optimum, cluster.cloud.bought, pods, len(cluster.cluster.evicted))
