"""Share of GPU demand that each policy rejects under pod churn.

Pods of the public trace arrive at random, at an offered load of 95% of all GPUs, with exponentially
distributed lifetimes. A pod that does not fit on arrival is rejected. The warm-up is excluded.
`prod` and `default` (HAMi's default policies) use the production placement path; the others are
in `springtide.policies.published`.

`python bench/churn.py [TRACE [LOAD [SEEDS [POLICIES]]]]` prints means over several seeds.
"""

import heapq
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple, Protocol

import numpy as np

if __name__ == "__main__":
    sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

from bench.figure import Figure
from bench.size import sized
from springtide.apps.bench.live import LivePath
from springtide.engine.trace import (
    FragmentationMeasure,
    RandomStream,
    SplitMix64,
    TraceCluster,
    TraceContext,
    TraceWorkload,
    seeded_workload,
    shape_of,
)
from springtide.engine.trace.replay import REJECTED, ScoreTables
from springtide.model.trace import GPU_MILLI
from springtide.policies.published import PUBLISHED
from springtide.state.registry import RECOMMENDED_POLICIES, PlacementPolicies
from tests.support.builders.traces import openb_nodes, openb_pods

LOAD = 0.95
WARMUP_LIVES = 2
MEASURED_LIVES = 3
BASELINES = ("fgd", "bestfit", "first-fit")
NODE_STEP = sized(1, tiny=30)
"""The cluster has every nth node of the trace."""


class Placer(Protocol):
    """Places and removes the pods of a workload."""

    def place(self, pod: int, uid: int) -> bool: ...

    def release(self, uid: int) -> None: ...


class ChurnResult(NamedTuple):
    """Rejected GPU demand and mean allocation, in percent."""

    rejected_pct: float
    allocated_pct: float


class PublishedPlacer:
    """A published policy, extended with pod removal."""

    def __init__(self, workload: TraceWorkload, name: str, seed: int) -> None:
        self._shapes = [shape_of(pod) for pod in workload.pods]
        self._state = TraceCluster(workload.nodes)
        measure, rng = FragmentationMeasure(workload.typical), SplitMix64(seed, RandomStream.POLICY)
        self._policy = PUBLISHED[name](
            TraceContext(state=self._state, fragmentation=measure, rng=rng)
        )
        self._tables = ScoreTables(self._state, self._policy)
        self._placements: dict[int, tuple[int, int, tuple[int, ...]]] = {}

    def place(self, pod: int, uid: int) -> bool:
        """Place a pod and return whether it fit."""
        shape = self._shapes[pod]
        scores = self._tables.scores(shape)
        row = self._policy.chosen(scores)
        if scores[row] == REJECTED:
            return False
        devices = self._policy.devices(shape, row)
        self._state.take(row, shape, devices)
        self._policy.moved(row)
        self._placements[uid] = (pod, row, devices)
        return True

    def release(self, uid: int) -> None:
        pod, row, devices = self._placements.pop(uid)
        shape, state = self._shapes[pod], self._state
        state.cpu_free[row] += shape.cpu_milli
        state.memory_free[row] += shape.memory_mib
        state.slots_free[row] += 1
        for device in devices:
            state.gpus_free[row][device] += shape.gpu_milli
            state.pods_on[row][device] -= 1
        state.largest_free[row] = max(state.gpus_free[row], default=0)
        state.idle[row] = state.gpus_free[row].count(GPU_MILLI)
        state.total_free[row] += shape.total_milli
        state.log.append(row)
        self._policy.moved(row)


def measure() -> Iterator[Figure]:
    for name in ("prod", *BASELINES):
        result = run_churn("default", name, seed=42, load=LOAD)
        note = f"{result.allocated_pct:.2f} % of all GPUs allocated, at a load of {LOAD:.0%}"
        yield Figure(name, result.rejected_pct, "% rejected", note)


def run_churn(trace: str, name: str, *, seed: int, load: float) -> ChurnResult:
    workload = seeded_workload(openb_nodes()[::NODE_STEP], openb_pods(trace), seed=seed, tune=0)
    placer: Placer
    if name == "prod":
        placer = LivePath(workload, RECOMMENDED_POLICIES)
    elif name == "default":
        placer = LivePath(workload, PlacementPolicies())
    else:
        placer = PublishedPlacer(workload, name, seed)
    return _simulate(workload, placer, seed=seed, load=load)


def _simulate(workload: TraceWorkload, placer: Placer, *, seed: int, load: float) -> ChurnResult:
    rng = np.random.default_rng(seed)
    milli = np.array([pod.gpus * pod.gpu_milli for pod in workload.pods])
    rate = load * workload.capacity.gpu_milli / milli.mean()
    count = int(rate * (WARMUP_LIVES + MEASURED_LIVES))
    arrivals = np.cumsum(rng.exponential(1 / rate, count)).tolist()
    lifetimes = rng.exponential(1, count).tolist()
    pods = rng.integers(len(milli), size=count).tolist()
    departures: list[tuple[float, int]] = []
    used = requested = rejected = 0
    area, now = 0.0, float(WARMUP_LIVES)
    for uid, (time, lifetime, pod) in enumerate(zip(arrivals, lifetimes, pods, strict=True)):
        while departures and departures[0][0] <= time:
            end, ended = heapq.heappop(departures)
            area, now = area + used * max(end - now, 0), max(now, end)
            used -= int(milli[pods[ended]])
            placer.release(ended)
        area, now = area + used * max(time - now, 0), max(now, time)
        is_placed = placer.place(pod, uid)
        if is_placed:
            used += int(milli[pod])
            heapq.heappush(departures, (time + lifetime, uid))
        if time > WARMUP_LIVES:
            requested += int(milli[pod])
            rejected += 0 if is_placed else int(milli[pod])
    lives = max(now - WARMUP_LIVES, 1e-9)
    return ChurnResult(100 * rejected / requested, 100 * area / lives / workload.capacity.gpu_milli)


def main(args: list[str]) -> None:
    """Print the means of several seeds for one trace and load."""
    defaults = ("default", "0.95", "42-44", ",".join(("prod", "default", *PUBLISHED)))
    trace, load, seeds, names = [*args, *defaults[len(args) :]]
    first, last = map(int, seeds.split("-"))
    for name in names.split(","):
        results = [
            run_churn(trace, name, seed=seed, load=float(load)) for seed in range(first, last + 1)
        ]
        rejected, allocated = np.mean(results, axis=0)
        by_seed = " ".join(f"{run.rejected_pct:.2f}" for run in results)
        print(f"{name:14s} allocated {allocated:5.2f} % rejected {rejected:5.2f} % ({by_seed})")


if __name__ == "__main__":
    main(sys.argv[1:])
