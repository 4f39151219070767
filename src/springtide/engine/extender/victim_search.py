"""Finds the smallest set of pods whose eviction makes a pod's devices fit on one node.

The pods on as few cards as possible form a pool. In each pool a greedy pass finds a set from which no
pod can be spared, and subsets up to that size are then enumerated. The work is bounded, so on a very
crowded node the result may be the greedy set.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import combinations, islice
from typing import Final, Self

from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.result import Placement
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.preemption.budgets import EvictionBudgets
from springtide.engine.scheduler.preemption.node_selection import best_candidate
from springtide.engine.scheduler.preemption.victims import NodeVictims, importance
from springtide.model.device import DeviceShare
from springtide.model.ledger import Holding
from springtide.model.pod import Pod

STEPS_PER_NODE: Final = 256
POOLS_MAX: Final = 16


class NodeTrial:
    """One node without the pods that are `leaving` anyway. The ledger is restored on exit."""

    def __init__(
        self, tables: ClassTables, pod_class: PodClass, row: int, leaving: Iterable[str]
    ) -> None:
        self._tables = tables
        self._ledger = tables.ledger
        self._pod_class = pod_class
        self._row = row
        self._leaving = frozenset(leaving)
        self._removed: dict[str, Holding] = {}
        self._has_devices = False
        self.steps = 0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._remove_only(frozenset())

    def place(self, victims: Iterable[Pod] = ()) -> Placement | None:
        """Return the pod's placement once these victims are gone."""
        self.steps += 1
        self._remove_only(self._leaving.union(pod.uid for pod in victims))
        # Most trials fail, and `allocate` shows that without refreshing the class's table.
        if self._has_devices and not isinstance(
            self._tables.allocate(self._pod_class, self._row), Placement
        ):
            return None
        placement = self._tables.place(self._pod_class, self._row)
        if not isinstance(placement, Placement):
            return None
        self._has_devices = True
        return placement

    def smallest(self, pods: Sequence[Pod], budgets: EvictionBudgets) -> NodeVictims | None:
        """Return the fewest of these pods that must go, or None if no permitted set is found."""
        pods = [pod for pod in pods if budgets.permitted([pod])]
        if not pods or not self.place(pods):
            return None
        pools = self._pools(sorted(pods, key=importance, reverse=True))
        solutions: list[Sequence[Pod]] = []
        for pool in pools:
            if (self.steps < STEPS_PER_NODE or not solutions) and (
                victims := self._greedy(pool, budgets)
            ):
                solutions.append(victims)
        size = 1
        while size <= min(map(len, solutions), default=len(pods)):
            solutions += [subset for pool in pools if (subset := self._first(pool, size, budgets))]
            size += 1
        return fewest(
            [
                NodeVictims(row=self._row, pods=tuple(sorted(subset, key=importance)), broken=0)
                for subset in solutions
            ]
        )

    def _pools(self, pods: list[Pod]) -> list[list[Pod]]:
        """Return the pods of each smallest combination of cards that is enough."""
        cards = sorted(self._by_card(pods), key=len)
        for count in range(1, len(cards)):
            chosen = islice(combinations(cards, count), POOLS_MAX)
            uids = ({pod.uid for card in combo for pod in card} for combo in chosen)
            pools = ([pod for pod in pods if pod.uid in pool_uids] for pool_uids in uids)
            if enough := [pool for pool in pools if self.place(pool)]:
                return enough
        return [pods]

    def _greedy(self, pool: list[Pod], budgets: EvictionBudgets) -> Sequence[Pod]:
        """Spare whole cards, the most crowded first, and then single pods, the smallest first."""
        victims = budgets.permitted(sorted(pool, key=self._size, reverse=True))
        if not self.place(victims):
            return ()
        cards = sorted(self._by_card(victims), key=len, reverse=True)
        for group in (*cards, *([pod] for pod in reversed(victims))):
            spared = {pod.uid for pod in group}
            rest = [pod for pod in victims if pod.uid not in spared]
            if 0 < len(rest) < len(victims) and self.place(rest):
                victims = rest
        return victims

    def _first(self, pool: list[Pod], size: int, budgets: EvictionBudgets) -> Sequence[Pod]:
        """Return the first subset of this size that is enough; pools start with the least important."""
        for end in range(size, len(pool) + 1):
            for others in combinations(pool[: end - 1], size - 1):
                if self.steps >= STEPS_PER_NODE:
                    return ()
                victims = (*others, pool[end - 1])
                if len(budgets.permitted(victims)) < size:
                    self.steps += 1
                elif self.place(victims):
                    return victims
        return ()

    def _by_card(self, pods: Iterable[Pod]) -> Iterable[list[Pod]]:
        cards: dict[tuple[str, int], list[Pod]] = {}
        for pod in pods:
            for card in sorted({(family, share.position) for family, share in self._shares(pod)}):
                cards.setdefault(card, []).append(pod)
        return cards.values()

    def _size(self, pod: Pod) -> int:
        return sum(share.memory_mib for _, share in self._shares(pod))

    def _shares(self, pod: Pod) -> Iterator[tuple[str, DeviceShare]]:
        holding = self._removed.get(pod.uid) or self._ledger.holdings[pod.uid]
        return ((family, share) for family, shares in holding.shares for share in shares)

    def _remove_only(self, uids: frozenset[str]) -> None:
        for uid in self._removed.keys() - uids:
            self._ledger.hold(self._removed.pop(uid))
        for uid in uids - self._removed.keys():
            self._removed[uid] = self._ledger.release(uid)


def fewest(candidates: Sequence[NodeVictims]) -> NodeVictims | None:
    """Return the smallest set; kube-scheduler's criteria break ties."""
    size = min((len(item.pods) for item in candidates), default=0)
    return best_candidate(item for item in candidates if len(item.pods) == size) if size else None
