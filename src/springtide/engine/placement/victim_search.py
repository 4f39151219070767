"""Finds the fewest pods whose eviction makes a pod fit one node, for the extender and for `why`.

The pods on as few cards as possible form a pool. In each pool a greedy pass finds a set from which no
pod can be spared, and subsets up to that size are then enumerated. The work is bounded, so on a very
crowded node the result may be the greedy set.

kube-scheduler's own preemption, in `scheduler/preemption`, sees no shared device, and takes the
least important pods however many they are.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate, combinations, compress, islice
from typing import Final, Self

from springtide.engine.placement.account import Account
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.result import Placement
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.node_resources_fit import NodeResourcesFit
from springtide.engine.scheduler.preemption.budgets import EvictionBudgets
from springtide.engine.scheduler.preemption.node_selection import best_candidate
from springtide.engine.scheduler.preemption.victims import NodeVictims, importance
from springtide.model.device import DeviceShare
from springtide.model.ledger import Holding
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

STEPS_PER_NODE: Final = 256
POOLS_MAX: Final = 16


def is_evictable(pod: Pod) -> bool:
    """Return whether the extender may evict a pod. These would come back, or stop a whole gang."""
    return not (pod.is_daemon or pod.is_mirror or pod.gang_links)


class NodeTrial:
    """One node without the pods that are `leaving` anyway. The ledger is restored on exit."""

    def __init__(
        self, tables: ClassTables, pod_class: PodClass, row: int, leaving: Iterable[str] = ()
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

    def smallest(
        self, pods: Sequence[Pod], budgets: EvictionBudgets, best: NodeVictims | None
    ) -> NodeVictims | None:
        """Return the fewest of these pods that may and must go, or else the `best` of other nodes."""
        if best is not None and len(best.pods) == 1:
            # Only a less important pod can be a better victim.
            rank = importance(best.pods[0])
            pods = [pod for pod in pods if importance(pod) > rank]
        pods = [pod for pod in pods if budgets.permitted([pod])]
        if not pods:
            return best
        pods.sort(key=importance, reverse=True)
        size, holders = self._least_count(pods)
        if size > len(pods) or _better(best, self._victims(pods[:size])) is best:
            return best
        if holders and self.place(holders):
            pools = [holders]
        elif len(holders) < len(pods) and self.place(pods):
            pools = self._pools(pods)
        else:
            return best
        size_max = len(pods) if best is None else len(best.pods)
        for solution in self._solutions(pools, budgets, range(size, size_max + 1)):
            best = _better(best, self._victims(solution))
        return best

    def _solutions(
        self, pools: list[list[Pod]], budgets: EvictionBudgets, sizes: range
    ) -> list[Sequence[Pod]]:
        """Return each pool's greedy set, and the subsets of the least of these sizes that is enough."""
        solutions: list[Sequence[Pod]] = []
        open_pools = []
        for pool in pools:
            is_due = self.steps < STEPS_PER_NODE or not solutions
            victims = self._greedy(pool, budgets) if is_due else ()
            if victims:
                solutions.append(victims)
            # A pool that can spare no pod has no other subset that is enough.
            if len(victims) < len(pool):
                open_pools.append(pool)
        for size in sizes:
            if any(len(solution) < size for solution in solutions):
                break
            solutions += filter(None, (self._first(pool, size, budgets) for pool in open_pools))
        return solutions

    def _victims(self, pods: Sequence[Pod]) -> NodeVictims:
        return NodeVictims(row=self._row, pods=tuple(sorted(pods, key=importance)), broken=0)

    def _least_count(self, pods: list[Pod]) -> tuple[int, list[Pod]]:
        """Return how many pods must go at least, and those that hold the amounts that are missing."""
        count, uids = 1, set[str]()
        for missing, held in self._shortages(pods):
            freed = accumulate(sorted(held, reverse=True))
            count = max(count, 1 + sum(amount < missing for amount in freed))
            uids.update(pod.uid for pod in compress(pods, held))
        return count, [pod for pod in pods if pod.uid in uids]

    def _shortages(self, pods: list[Pod]) -> Iterator[tuple[int, list[int]]]:
        """Yield what the node lacks of each resource, with each pod's part. Shares have no sum."""
        if self._pod_class.device_requests:
            return
        self._remove_only(self._leaving)
        account, row = Account(self._tables, self._pod_class), self._row
        holdings = [self._ledger.holdings[pod.uid] for pod in pods]
        result = self._tables.place(self._pod_class, row)
        if isinstance(result, Rejection) and result.rule == NodeResourcesFit.name:
            free = self._ledger.resources.free(row)
            for name in result.short_resources:
                held = [dict(holding.amounts).get(name, 0) for holding in holdings]
                yield account.requested[name] - free.get(name, 0), held
        shortfall = account.shortfall(row)
        if shortfall and (name := shortfall.resource) in account.requested:
            held = [sum(len(c.allocation.devices) for c in item.device_claims) for item in holdings]
            yield account.requested[name] - int(account.free(name, [row])[0]), held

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


def _better(best: NodeVictims | None, other: NodeVictims) -> NodeVictims:
    """Return the smaller set; kube-scheduler's criteria break ties, and then `best` wins."""
    if best is None or len(other.pods) < len(best.pods):
        return other
    return best if len(best.pods) < len(other.pods) else best_candidate([best, other])
