"""Typical pods: the most common requests, against which fragmentation is measured.

Pods are grouped by CPU, GPUs and accepted models; memory and clones are ignored. Groups are sorted,
descending, by count, CPU, GPU fraction, GPU count and model string, and kept until they cover 95%
of pods. Order and arithmetic match the published experiments exactly, because some scores depend on
rounding.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Final

import msgspec

from springtide.model.trace import TracePod

COVERED_PCT: Final = 95

_RequestKey = tuple[int, int, int, tuple[str, ...]]


class TypicalPod(msgspec.Struct, frozen=True, kw_only=True):
    """A request and its share of the typical pods; shares sum to 1."""

    cpu_milli: int
    gpus: int
    gpu_milli: int
    models: tuple[str, ...]
    share: float


def typical_pods(pods: Sequence[TracePod]) -> tuple[TypicalPod, ...]:
    """Return the typical pods, most common first."""
    counts = Counter((pod.cpu_milli, pod.gpu_milli, pod.gpus, pod.models) for pod in pods)
    ordered = sorted(counts.items(), key=_rank, reverse=True)
    group_count, covered = 0, 0
    while covered * 100 < COVERED_PCT * len(pods):
        covered += ordered[group_count][1]
        group_count += 1
    return tuple(
        TypicalPod(
            cpu_milli=cpu_milli,
            gpus=gpus,
            gpu_milli=gpu_milli,
            models=models,
            # Not count / covered, whose last digit differs.
            share=(count / len(pods)) / (covered / len(pods)),
        )
        for (cpu_milli, gpu_milli, gpus, models), count in ordered[:group_count]
    )


def _rank(counted: tuple[_RequestKey, int]) -> tuple[int, int, int, int, str]:
    (cpu_milli, gpu_milli, gpus, models), count = counted
    return count, cpu_milli, gpu_milli, gpus, "|".join(models)
