"""HAMi's binpack and spread scores, applied to a trace.

A device has ten slots and a pod uses one per device. Cores and memory both equal the trace's GPU
fraction. Binpack prefers the fullest node or device, spread the emptiest. Pods without GPUs use the
same node score, although HAMi leaves them to kube-scheduler. NUMA is ignored.
"""

from collections.abc import Sequence
from typing import Final

from springtide.engine.trace.policy import ScoreBuffer, TraceContext
from springtide.engine.trace.shape import PodShape
from springtide.model.trace import GPU_MILLI
from springtide.policies.published.scoring import HighestScore

SLOTS: Final = 10


class HamiPolicy(HighestScore):
    """HAMi's scheduler with a policy for nodes and one for devices."""

    def __init__(self, context: TraceContext, *, packs_nodes: bool, packs_devices: bool) -> None:
        super().__init__(context)
        self._packs_nodes = packs_nodes
        self._packs_devices = packs_devices

    def score(self, shape: PodShape, rows: Sequence[int], scores: ScoreBuffer) -> None:
        """Score by usage, rejecting nodes without enough devices with a free slot."""
        sign = 1 if self._packs_nodes else -1
        for row in rows:
            if len(self._fitting(shape, row)) >= shape.gpus:
                scores[row] = sign * self._node_usage(row)

    def devices(self, shape: PodShape, row: int) -> tuple[int, ...]:
        """Return the fullest or emptiest devices that fit."""
        sign = -1 if self._packs_devices else 1
        ordered = sorted(
            self._fitting(shape, row),
            key=lambda index: sign * self._device_usage(shape, row, index),
        )
        return tuple(sorted(ordered[: shape.gpus]))

    def _fitting(self, shape: PodShape, row: int) -> list[int]:
        free, pods = self.state.gpus_free[row], self.state.pods_on[row]
        milli = shape.gpu_milli
        return [
            index for index, amount in enumerate(free) if amount >= milli and pods[index] < SLOTS
        ]

    def _node_usage(self, row: int) -> float:
        gpus = len(self.state.gpus_free[row])
        if not gpus:
            return 0
        used_milli = gpus * GPU_MILLI - self.state.total_free[row]
        return _total_usage(sum(self.state.pods_on[row]), used_milli) / gpus

    def _device_usage(self, shape: PodShape, row: int, index: int) -> int:
        used_milli = GPU_MILLI - self.state.gpus_free[row][index] + shape.gpu_milli
        return _total_usage(self.state.pods_on[row][index] + 1, used_milli)


def _total_usage(slots: int, used_milli: int) -> int:
    """Sum the usage of slots, cores and memory, in thousandths of a device.

    Integers keep ties exact. HAMi's factor of ten does not affect the order.
    """
    return slots * GPU_MILLI // SLOTS + 2 * used_milli


def hami_binpack(context: TraceContext) -> HamiPolicy:
    return HamiPolicy(context, packs_nodes=True, packs_devices=True)


def hami_default(context: TraceContext) -> HamiPolicy:
    """Return HAMi's default policy: binpack nodes, spread devices."""
    return HamiPolicy(context, packs_nodes=True, packs_devices=False)


def hami_spread(context: TraceContext) -> HamiPolicy:
    return HamiPolicy(context, packs_nodes=False, packs_devices=False)
