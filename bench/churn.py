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


class Placer(Protocol):
    """Places and removes the pods of a workload."""

    def place(self, pod: int, uid: int) -> bool: ...

    def leave(self, uid: int) -> None: ...


class ChurnResult(NamedTuple):
    """Rejected GPU demand and mean allocation, in percent."""

    refused_pct: float
    allocated_pct: float


class PublishedPlacer:
    """A published policy, extended with pod removal."""

    def __init__(self, found: TraceWorkload, name: str, seed: int) -> None:
        self._shapes = [shape_of(pod) for pod in found.pods]
        self._state = TraceCluster(found.nodes)
        measure, rng = FragmentationMeasure(found.typical), SplitMix64(seed, RandomStream.POLICY)
        self._placing = PUBLISHED[name](
            TraceContext(state=self._state, fragmentation=measure, rng=rng)
        )
        self._tables = ScoreTables(self._state, self._placing)
        self._held: dict[int, tuple[int, int, tuple[int, ...]]] = {}

    def place(self, pod: int, uid: int) -> bool:
        """Place a pod and return whether it fit."""
        shape = self._shapes[pod]
        scores = self._tables.scores(shape)
        row = self._placing.chosen(scores)
        if scores[row] == REJECTED:
            return False
        devices = self._placing.devices(shape, row)
        self._state.take(row, shape, devices)
        self._placing.moved(row)
        self._held[uid] = (pod, row, devices)
        return True

    def leave(self, uid: int) -> None:
        pod, row, devices = self._held.pop(uid)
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
        self._placing.moved(row)


def measure() -> Iterator[Figure]:
    for name in ("prod", *BASELINES):
        found = run_churn("default", name, seed=42, load=LOAD)
        how = f"{found.allocated_pct:.2f} % of all GPUs allocated, at a load of {LOAD:.0%}"
        yield Figure(name, found.refused_pct, "% rejected", how)


def run_churn(trace: str, name: str, *, seed: int, load: float) -> ChurnResult:
    found = seeded_workload(openb_nodes(), openb_pods(trace), seed=seed, tune=0)
    path: Placer
    if name == "prod":
        path = LivePath(found, RECOMMENDED_POLICIES)
    elif name == "default":
        path = LivePath(found, PlacementPolicies())
    else:
        path = PublishedPlacer(found, name, seed)
    return _simulate(found, path, seed=seed, load=load)


def _simulate(found: TraceWorkload, path: Placer, *, seed: int, load: float) -> ChurnResult:
    rng = np.random.default_rng(seed)
    milli = np.array([pod.gpus * pod.gpu_milli for pod in found.pods])
    rate = load * found.capacity.gpu_milli / milli.mean()
    count = int(rate * (WARMUP_LIVES + MEASURED_LIVES))
    comes = np.cumsum(rng.exponential(1 / rate, count)).tolist()
    stays = rng.exponential(1, count).tolist()
    pods = rng.integers(len(milli), size=count).tolist()
    leaving: list[tuple[float, int]] = []
    used = asked = refused = 0
    held, now = 0.0, float(WARMUP_LIVES)
    for uid, (time, stay, pod) in enumerate(zip(comes, stays, pods, strict=True)):
        while leaving and leaving[0][0] <= time:
            left_at, gone = heapq.heappop(leaving)
            held, now = held + used * max(left_at - now, 0), max(now, left_at)
            used -= int(milli[pods[gone]])
            path.leave(gone)
        held, now = held + used * max(time - now, 0), max(now, time)
        is_placed = path.place(pod, uid)
        if is_placed:
            used += int(milli[pod])
            heapq.heappush(leaving, (time + stay, uid))
        if time > WARMUP_LIVES:
            asked += int(milli[pod])
            refused += 0 if is_placed else int(milli[pod])
    lives = max(now - WARMUP_LIVES, 1e-9)
    return ChurnResult(100 * refused / asked, 100 * held / lives / found.capacity.gpu_milli)


def main(words: list[str]) -> None:
    """Print the means of several seeds for one trace and load."""
    defaults = ("default", "0.95", "42-44", ",".join(("prod", "default", *PUBLISHED)))
    trace, load, seeds, names = [*words, *defaults[len(words) :]]
    first, last = map(int, seeds.split("-"))
    for name in names.split(","):
        found = [
            run_churn(trace, name, seed=seed, load=float(load)) for seed in range(first, last + 1)
        ]
        refused, allocated = np.mean(found, axis=0)
        by_seed = " ".join(f"{each.refused_pct:.2f}" for each in found)
        print(f"{name:14s} allocated {allocated:5.2f} % rejected {refused:5.2f} % ({by_seed})")


if __name__ == "__main__":
    main(sys.argv[1:])
