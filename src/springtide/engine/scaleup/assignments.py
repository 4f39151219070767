"""Pod-to-node assignments of one estimate, in placement order."""

from collections import defaultdict
from collections.abc import Sequence
from typing import Final

from springtide.engine.scaleup.batches import PodBatch
from springtide.engine.scaleup.limits import EstimationLimiter
from springtide.model.pod import Pod

NOT_SIMULATED: Final = "(not simulated)"


class PodAssignments:
    """The placements of one estimate. The placed pods of a batch are always a prefix."""

    def __init__(self) -> None:
        self._pods: list[Pod] = []
        self._by_node: dict[int, list[Pod]] = defaultdict(list)
        self._placed_counts: dict[int, int] = defaultdict(int)

    def add(
        self, batch: PodBatch, pods: Sequence[Pod], nodes: Sequence[int], per_node: int = 1
    ) -> None:
        """Assign so many of the pods to each node in turn."""
        self._pods += pods
        self._placed_counts[id(batch)] += len(pods)
        for position, node in enumerate(nodes):
            self._by_node[node] += pods[position * per_node : (position + 1) * per_node]

    def has_pods(self, node: int) -> bool:
        return node in self._by_node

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
        self.add(batch, assigned, range(first, first + granted), per_node)
        return granted, granted == needed

    def pods(self) -> tuple[Pod, ...]:
        """Return all placed pods in order."""
        return tuple(self._pods)

    def unplaced(self, batches: Sequence[PodBatch]) -> tuple[Pod, ...]:
        """Return the pods of these batches that were not placed, in order."""
        return tuple(
            pod for batch in batches for pod in batch.pods[self._placed_counts[id(batch)] :]
        )

    def by_node(self) -> list[tuple[int, tuple[Pod, ...]]]:
        """Return every node that got a pod, ascending, with its pods in order of placement."""
        return [(node, tuple(self._by_node[node])) for node in sorted(self._by_node)]
