"""The victims of small random peaks, against an exhaustive search."""

from itertools import combinations
from random import Random
from statistics import mean

import pytest

from springtide.engine.gang_scheduler.lost_work import RESTART_S
from springtide.model.gang_job import CHECKPOINT_ANNOTATION
from tests.support.harness.peak_cluster import HOUR_S, PeakCluster, evicted_jobs

NEVER_SAVES = {CHECKPOINT_ANNOTATION: "2000-01-01T00:00:00Z"}


def fits(pods, free):
    """Sizes are powers of two, so the largest pod may take any node."""
    free = list(free)
    for gpus in sorted(pods, reverse=True):
        free[free.index(max(free))] -= gpus
    return min(free) >= 0


def excess(seed):
    """Return by what share the victims' cost exceeds the least possible."""
    rng = Random(seed)
    free, gangs, costs = [8] * rng.randint(6, 14), {}, {}
    cluster, sizes = PeakCluster(len(free)), rng.choice([[8], [8, 8, 4, 2]])
    while len(gangs) < 10 and any(free):
        gpus, hours = rng.choice(sizes), rng.choice([0, rng.randint(1, 48), rng.randint(1, 4)])
        rows = [row for row, room in enumerate(free) if room >= gpus]
        if rows := rng.sample(rows, min(rng.randint(1, 5), len(rows))):
            name = f"job{len(gangs)}"
            cluster.train(name, rows, hours=hours, gpus=gpus, annotations=NEVER_SAVES)
            gangs[name] = [gpus * (row in rows) for row in range(len(free))]
            costs[name] = gpus * len(rows) * (hours * HOUR_S + RESTART_S)
            free = [room - used for room, used in zip(free, gangs[name], strict=True)]
    pods = []
    for index in range(rng.randint(1, 3)):
        replicas, gpus = rng.randint(1, len(free) // 3), rng.choice(sizes)
        cluster.serve(f"service{index}", replicas, gpus=gpus)
        pods += [gpus] * replicas
    least = min(
        sum(costs[name] for name in names)
        for count in range(len(gangs) + 1)
        for names in combinations(gangs, count)
        if fits(pods, map(sum, zip(free, *map(gangs.get, names), strict=True)))
    )

    cost = sum(costs[name] for name in evicted_jobs(cluster.cycle()))

    after = cluster.decide()
    assert (after.waiting, after.evictions) == ({}, []), seed
    assert cost >= least, seed
    return cost / least - 1 if least else float(cost > 0)


@pytest.mark.parametrize("count", [40, pytest.param(1000, marks=pytest.mark.exhaustive)])
def test_victims_cost_within_five_percent_of_an_exhaustive_search_on_average(count):
    assert mean(map(excess, range(count))) < 0.05
