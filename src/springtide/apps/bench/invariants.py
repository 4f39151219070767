"""Verifies a run from its placements alone, independently of the engine.

The placements are reapplied pod by pod. No resource may be overcommitted, each placed pod gets what
it requested, no rejected pod may fit, and the reported totals must match.
"""

from collections.abc import Iterator

import numpy as np

from springtide.engine.trace import TraceRun, TraceWorkload
from springtide.model.columns import Int64
from springtide.model.trace import GPU_MILLI, TracePod

SLOTS = 1001
"""Maximum pods per node."""
UNLIMITED = 1 << 30
ROUNDING = 1e-6


def first_violation(
    workload: TraceWorkload, run: TraceRun, *, pods_per_gpu: int = UNLIMITED
) -> str | None:
    """Return the first violated invariant, or None."""
    return next(_violations(workload, run, pods_per_gpu), None)


def _violations(workload: TraceWorkload, run: TraceRun, pods_per_gpu: int) -> Iterator[str]:
    pods = [workload.pods[index] for index in workload.arrivals.tolist()]
    if len(pods) != run.arrived:
        yield f"{len(pods):,} pods arrived, but {run.arrived:,} were placed or failed"
        return
    free = _FreeCapacity(workload, pods_per_gpu)
    arrived_milli = used_milli = 0
    for number, (pod, row) in enumerate(zip(pods, run.nodes.tolist(), strict=True)):
        arrived_milli += pod.gpus * pod.gpu_milli
        if row >= 0:
            used_milli += pod.gpus * pod.gpu_milli
            violation = free.place(pod, row, run.devices[number])
        else:
            violation = free.check_rejection(pod)
        if violation:
            yield f"arrival {number:,}, pod {pod.name}: {violation}"
        if (run.arrived_milli[number], run.used_milli[number]) != (arrived_milli, used_milli):
            yield f"arrival {number:,}: the requested or used milli-GPUs are miscounted"
    yield from _check_fragmentation(run)
    yield from _check_totals(run, free, used_milli)


def _check_fragmentation(run: TraceRun) -> Iterator[str]:
    """Check that fragmentation never exceeds idle capacity."""
    slack = ROUNDING * run.capacity.gpu_milli
    idle_milli = run.capacity.gpu_milli - run.used_milli
    is_wrong = (run.frag_milli < -slack) | (run.frag_milli > idle_milli + slack)
    for number in np.flatnonzero(is_wrong).tolist():
        frag, idle = run.frag_milli[number], idle_milli[number]
        yield f"arrival {number:,}: {frag:,.1f} milli-GPUs are fragmented, but {idle:,} are idle"


def _check_totals(run: TraceRun, free: _FreeCapacity, used_milli: int) -> Iterator[str]:
    idle_milli = run.capacity.gpu_milli - used_milli
    if abs(sum(run.labels.values()) - idle_milli) > ROUNDING * run.capacity.gpu_milli:
        yield (
            f"the labels add up to {sum(run.labels.values()):,.1f}, but {idle_milli:,} "
            "milli-GPUs are idle"
        )
    if sum(run.failed_by_class.values()) != run.failed:
        yield f"{run.failed:,} pods failed, but the per-class counts differ"
    if (run.cpu_used_milli, run.memory_used_mib) != free.used():
        yield "the CPU or memory in use is miscounted"
    if run.gpus_touched != free.gpus_in_use():
        yield f"{free.gpus_in_use():,} GPUs are in use, but {run.gpus_touched:,} are reported"


class _FreeCapacity:
    """Free resources per node, as arrays."""

    def __init__(self, workload: TraceWorkload, pods_per_gpu: int) -> None:
        nodes = workload.nodes
        width = max((node.gpus for node in nodes), default=0)
        self.models = np.array([node.model for node in nodes])
        self.cpu_milli = np.array([node.cpu_milli for node in nodes], np.int64)
        self.memory_mib = np.array([node.memory_mib for node in nodes], np.int64)
        self.slots = np.full(len(nodes), SLOTS, np.int64)
        gpus = np.array([node.gpus for node in nodes], np.int64)
        self.has_gpu = np.arange(width) < gpus[:, None]
        self.gpu_milli: Int64 = np.where(self.has_gpu, GPU_MILLI, 0)
        self.gpu_slots: Int64 = np.where(self.has_gpu, pods_per_gpu, 0)
        self._totals = (int(self.cpu_milli.sum()), int(self.memory_mib.sum()))

    def place(self, pod: TracePod, row: int, devices: tuple[int, ...]) -> str:
        """Apply a placement; return the violation, or an empty string."""
        if len(set(devices)) != pod.gpus:
            return f"it requests {pod.gpus} GPUs but has {list(devices)}"
        if any(not self.has_gpu[row, device] for device in devices):
            return f"it has GPUs {list(devices)}, some of which the node lacks"
        if pod.gpus and pod.models and self.models[row] not in pod.models:
            return f"it does not accept model {self.models[row]}"
        self.cpu_milli[row] -= pod.cpu_milli
        self.memory_mib[row] -= pod.memory_mib
        self.slots[row] -= 1
        self.gpu_milli[row, list(devices)] -= pod.gpu_milli
        self.gpu_slots[row, list(devices)] -= 1
        if min(self.cpu_milli[row], self.memory_mib[row], self.slots[row]) < 0:
            return "its node is overcommitted on CPU, memory or pods"
        lowest = min(self.gpu_milli[row].min(initial=0), self.gpu_slots[row].min(initial=0))
        return "" if lowest >= 0 else "its GPU is overcommitted or has too many pods"

    def check_rejection(self, pod: TracePod) -> str:
        """Return a violation if the rejected pod fits a node, or an empty string."""
        fits = (self.cpu_milli >= pod.cpu_milli) & (self.memory_mib >= pod.memory_mib)
        fits &= self.slots > 0
        if pod.gpus:
            is_free = (self.gpu_milli >= pod.gpu_milli) & (self.gpu_slots > 0)
            fits &= is_free.sum(axis=1) >= pod.gpus
            if pod.models:
                fits &= np.isin(self.models, pod.models)
        rows = np.flatnonzero(fits)
        return f"it was rejected but fits the node of rank {rows[0]}" if len(rows) else ""

    def used(self) -> tuple[int, int]:
        """Return how much CPU and memory is in use."""
        cpu_milli, memory_mib = self._totals
        return cpu_milli - int(self.cpu_milli.sum()), memory_mib - int(self.memory_mib.sum())

    def gpus_in_use(self) -> int:
        return int((self.has_gpu & (self.gpu_milli < GPU_MILLI)).sum())
