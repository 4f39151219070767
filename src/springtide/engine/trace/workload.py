"""The arrival order and node ranks of a replay, from a seed or a recording.

A seed has separate streams for pod order, load tuning and node ranks (the lowest rank wins ties).
Inputs are sorted by name first, so file order does not matter.
"""

import math
from collections.abc import Iterable, Sequence
from operator import attrgetter
from typing import Final

import msgspec
import numpy as np

from springtide.engine.trace.errors import UnusableTraceError
from springtide.engine.trace.rng import RandomStream, SplitMix64
from springtide.engine.trace.run import TraceCapacity, capacity_of
from springtide.engine.trace.typical_pods import TypicalPod, typical_pods
from springtide.model.columns import Bool, Int32
from springtide.model.trace import TraceNode, TracePod

ARRIVALS_MAX: Final = 10_000_000

_NAME = attrgetter("name")


class TraceWorkload(msgspec.Struct, frozen=True, kw_only=True):
    """The input of a replay.

    `nodes` are in rank order and `pods` in name order. `arrivals` indexes `pods`, and `is_clone` is
    parallel to it.
    """

    nodes: tuple[TraceNode, ...]
    pods: tuple[TracePod, ...]
    arrivals: Int32
    is_clone: Bool
    typical: tuple[TypicalPod, ...]
    capacity: TraceCapacity


def seeded_workload(
    nodes: Sequence[TraceNode], pods: Sequence[TracePod], *, seed: int, tune: float
) -> TraceWorkload:
    """Generate a workload with demand of `tune` times GPU capacity; 0 disables tuning."""
    pods = sorted(pods, key=_NAME)
    ranked = sorted(nodes, key=_NAME)
    SplitMix64(seed, RandomStream.RANKS).shuffle(ranked)
    capacity = _capacity(ranked)
    order = list(range(len(pods)))
    SplitMix64(seed, RandomStream.ORDER).shuffle(order)
    target_milli = tune * capacity.gpu_milli
    arrivals = tune_arrivals(
        order, pods, target_milli=target_milli, rng=SplitMix64(seed, RandomStream.TUNING)
    )
    is_clone = np.arange(len(arrivals)) >= len(pods)
    return _workload(ranked, pods, arrivals=arrivals, is_clone=is_clone.tolist())


def recorded_workload(
    nodes: Sequence[TraceNode],
    pods: Sequence[TracePod],
    *,
    arrivals: Iterable[tuple[str, bool]],
    ranks: Sequence[str],
) -> TraceWorkload:
    """Build a workload from (pod name, is clone) arrivals and ranked node names."""
    pods = sorted(pods, key=_NAME)
    by_name = {node.name: node for node in nodes}
    if unmatched := by_name.keys() ^ set(ranks):
        name = min(unmatched)
        side = "nodes" if name in by_name else "ranks"
        raise UnusableTraceError(
            f"{name} is only in the list of {side}; use the recording's node list."
        )
    indices = {pod.name: index for index, pod in enumerate(pods)}
    named = list(arrivals)
    if unknown := next((name for name, _ in named if name not in indices), None):
        raise UnusableTraceError(
            f"{unknown} is in the recording but not in the pod list; use the recording's pod list."
        )
    return _workload(
        [by_name[name] for name in ranks],
        pods,
        arrivals=[indices[name] for name, _ in named],
        is_clone=[is_clone for _, is_clone in named],
    )


def _workload(
    nodes: Sequence[TraceNode],
    pods: Sequence[TracePod],
    *,
    arrivals: Sequence[int],
    is_clone: Sequence[bool],
) -> TraceWorkload:
    return TraceWorkload(
        nodes=tuple(nodes),
        pods=tuple(pods),
        arrivals=np.array(arrivals, np.int32),
        is_clone=np.array(is_clone, np.bool_),
        typical=typical_pods(pods),
        capacity=_capacity(nodes),
    )


def _capacity(nodes: Sequence[TraceNode]) -> TraceCapacity:
    capacity = capacity_of(tuple(nodes))
    if not capacity.gpus:
        raise UnusableTraceError("The trace has no GPUs to measure; add GPU nodes.")
    return capacity


def tune_arrivals(
    order: Sequence[int],
    pods: Sequence[TracePod],
    *,
    target_milli: float,
    rng: SplitMix64,
    arrivals_max: int = ARRIVALS_MAX,
) -> list[int]:
    """Add or drop random pods until GPU demand meets the target; 0 changes nothing.

    Clones are appended until the next would exceed the target. As in the published experiments,
    that check counts only one GPU of a clone, so a multi-GPU clone may overshoot.
    """
    if not math.isfinite(target_milli) or target_milli < 0:
        raise UnusableTraceError(
            "The target GPU demand (--tune) must be a finite number, 0 or greater."
        )
    total_milli = sum(pod.gpus * pod.gpu_milli for pod in pods)
    if target_milli == 0:
        return list(order)
    if total_milli > target_milli:
        return _drop_pods(order, pods, excess_milli=total_milli - target_milli, rng=rng)
    if not total_milli:
        raise UnusableTraceError("No pod requests a GPU, so demand cannot be scaled; use --tune 0.")
    arrivals = _add_clones(
        order,
        pods,
        remaining_milli=target_milli - total_milli,
        rng=rng,
        arrivals_max=arrivals_max,
    )
    if len(arrivals) >= arrivals_max:
        raise UnusableTraceError(
            f"The target GPU demand needs {arrivals_max:,} pods or more; lower --tune."
        )
    return arrivals


def _add_clones(
    order: Sequence[int],
    pods: Sequence[TracePod],
    *,
    remaining_milli: float,
    rng: SplitMix64,
    arrivals_max: int,
) -> list[int]:
    arrivals = list(order)
    while len(arrivals) < arrivals_max:
        drawn = rng.choice_index(len(pods))
        pod = pods[drawn]
        if pod.gpu_milli > remaining_milli:
            break
        remaining_milli -= pod.gpus * pod.gpu_milli
        arrivals.append(drawn)
    return arrivals


def _drop_pods(
    order: Sequence[int], pods: Sequence[TracePod], *, excess_milli: float, rng: SplitMix64
) -> list[int]:
    arrivals = list(order)
    while excess_milli > 0:
        pod = pods[arrivals.pop(rng.choice_index(len(arrivals)))]
        excess_milli -= pod.gpus * pod.gpu_milli
    return arrivals
