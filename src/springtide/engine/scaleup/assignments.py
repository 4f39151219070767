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
        self._placed_counts: Counter[int] = Counter()

    def add(self, batch: PodBatch, pods: Sequence[Pod], nodes: Indices) -> None:
        """Assign each pod to the node at the same position."""
        self._runs.append((pods, nodes))
        self._placed_counts[id(batch)] += len(pods)

    def extrapolate(
        self,
        batch: PodBatch,
        pods: Sequence[Pod],
        limiter: EstimationLimiter,
        *,
        per_node: int,
        first: int,
    ) -> tuple[int, bool]:
        """Assign `per_node` pods per node to extrapolated nodes, numbered from `first`.

        Return the number of nodes, and whether the limiter granted all that were needed.
        """
        needed = -(-len(pods) // per_node)
        granted = limiter.permit(needed) if needed else 0
        assigned = pods[: granted * per_node]
        self.add(batch, assigned, first + np.arange(len(assigned)) // per_node)
        return granted, granted == needed

    def pods(self) -> tuple[Pod, ...]:
        """Return all placed pods in order."""
        return tuple(pod for pods, _ in self._runs for pod in pods)

    def unplaced(self, batches: Sequence[PodBatch]) -> tuple[Pod, ...]:
        """Return the pods of these batches that were not placed, in order."""
        return tuple(
            pod for batch in batches for pod in batch.pods[self._placed_counts[id(batch)] :]
        )

    def by_node(self) -> list[tuple[int, tuple[Pod, ...]]]:
        """Return every node that got a pod, ascending, with its pods in order of placement."""
        pods_by_node: dict[int, list[Pod]] = {}
        for pods, nodes in self._runs:
            for node, node_pods in _split_by_node(pods, nodes):
                pods_by_node.setdefault(node, []).extend(node_pods)
        return [(node, tuple(pods_by_node[node])) for node in sorted(pods_by_node)]


def _split_by_node(pods: Sequence[Pod], nodes: Indices) -> list[tuple[int, Sequence[Pod]]]:
    if len(nodes) <= 1:
        return [(node, pods) for node in nodes.tolist()]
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
