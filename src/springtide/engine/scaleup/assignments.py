"""Pod-to-node assignments of one estimate, in placement order.

They are stored as runs, each a slice of a batch with an array of node indices, so large batches
stay cheap until individual pods are needed.
"""

from collections import Counter
from collections.abc import Sequence

import numpy as np
import numpy.typing as npt

from springtide.engine.scaleup.batches import PodBatch
from springtide.engine.scaleup.limits import EstimationLimiter
from springtide.model.pod import Pod

Indices = npt.NDArray[np.intp]


class PodAssignments:
    """The placements of one estimate. The placed pods of a batch are always a prefix."""

    def __init__(self) -> None:
        self._runs: list[tuple[Sequence[Pod], Indices]] = []
        self._taken: Counter[int] = Counter()

    def add(self, batch: PodBatch, pods: Sequence[Pod], nodes: Indices) -> None:
        """Assign each pod to the node at the same position."""
        self._runs.append((pods, nodes))
        self._taken[id(batch)] += len(pods)

    def count(
        self,
        batch: PodBatch,
        pods: Sequence[Pod],
        limiter: EstimationLimiter,
        *,
        each: int,
        first: int,
    ) -> tuple[int, bool]:
        """Assign `each` pods per node to extrapolated nodes, numbered from `first`.

        Return the number of nodes, and whether the limiter granted all that were needed.
        """
        wanted = -(-len(pods) // each)
        granted = limiter.permit(wanted) if wanted else 0
        counted = pods[: granted * each]
        self.add(batch, counted, first + np.arange(len(counted)) // each)
        return granted, granted == wanted

    def pods(self) -> tuple[Pod, ...]:
        """Return all placed pods in order."""
        return tuple(pod for pods, _ in self._runs for pod in pods)

    def left(self, items: Sequence[PodBatch]) -> tuple[Pod, ...]:
        """Return the pods of these batches that were not placed, in order."""
        return tuple(pod for batch in items for pod in batch.pods[self._taken[id(batch)] :])

    def by_node(self) -> list[tuple[int, tuple[Pod, ...]]]:
        """Return every node that got a pod, ascending, with its pods in order of placement."""
        found: dict[int, list[Pod]] = {}
        for pods, nodes in self._runs:
            for node, own in _split_by_node(pods, nodes):
                found.setdefault(node, []).extend(own)
        return [(node, tuple(found[node])) for node in sorted(found)]


def _split_by_node(pods: Sequence[Pod], nodes: Indices) -> list[tuple[int, Sequence[Pod]]]:
    if not len(nodes):
        return []
    steps = np.diff(nodes)
    if (steps < 0).any():
        order = np.argsort(nodes, kind="stable")
        pods = [pods[index] for index in order.tolist()]
        nodes = nodes[order]
        steps = np.diff(nodes)
    cuts = [0, *(np.flatnonzero(steps) + 1).tolist(), len(nodes)]
    firsts = nodes[cuts[:-1]].tolist()
    return [
        (node, pods[start:end])
        for node, start, end in zip(firsts, cuts[:-1], cuts[1:], strict=True)
    ]
