"""Kueue's classical preemption: which Workloads a pending one evicts to get quota and room."""

from collections.abc import Callable, Collection, Iterator, Mapping
from functools import partial
from typing import NamedTuple

from springtide.engine.kueue.quota import Holder, QuotaNode, without
from springtide.model.kueue import NEVER, ClusterQueue, FlavorResource, Workload


class _Candidate(NamedTuple):
    """`ancestor` is the lowest node that it shares with the preemptor's queue.

    It `is_owed` if the preemptor fits into the quota below that node. One that `allows_borrowing`
    may be evicted although the preemptor's queue then borrows.
    """

    holder: Holder
    ancestor: QuotaNode
    is_owed: bool
    allows_borrowing: bool


class Preemptor:
    """Finds the victims of one Workload.

    `undecided` collects the quota that it may get by a preemption that is not predicted: by fair
    sharing, or of Workloads that are not in the input. Clear the `known` answers when usage changes.
    """

    def __init__(
        self, workload: Workload, queue: ClusterQueue, node: QuotaNode, *, shares_fairly: bool
    ) -> None:
        self._workload = workload
        self._queue = queue
        self._node = node
        self._shares_fairly = shares_fairly
        self.known: dict[object, tuple[Holder, ...]] = {}
        self.undecided: set[FlavorResource] = set()

    def victims(
        self,
        usage: Mapping[FlavorResource, int],
        contested: Collection[FlavorResource],
        has_room: Callable[[], bool] | None = None,
    ) -> tuple[Holder, ...]:
        """Return the holders of `contested` quota without which `usage` fits, if there are any."""
        if has_room is not None:
            return self._search(usage, contested, has_room)
        # Quota that is plentiful at each level decides nothing. Without it, the search for a whole
        # Workload is mostly that for its devices, which has ranked the flavor.
        scarce = {
            key: amount
            for key, amount in usage.items()
            if key in contested
            or any(item.usage.get(key, 0) + amount > item.total[key] for item in self._node.path)
        }
        question = tuple(scarce.items()), frozenset(contested)
        if question not in self.known:
            self.known[question] = self._search(scarce, contested, None)
        return self.known[question]

    def _search(
        self,
        usage: Mapping[FlavorResource, int],
        contested: Collection[FlavorResource],
        has_room: Callable[[], bool] | None,
    ) -> tuple[Holder, ...]:
        node, queue = self._node, self._queue

        def fits(*, may_borrow: bool) -> bool:
            for key, amount in usage.items():
                is_allowed = may_borrow or node.usage.get(key, 0) + amount <= node.total[key]
                if not is_allowed or amount > node.available(key):
                    return False
            return has_room is None or has_room()

        if self._may_evict_unseen(contested):
            self.undecided.update(contested)
            return ()
        if not (candidates := sorted(self._candidates(usage, contested), key=self._rank)):
            return ()
        others = [item for item in candidates if item.holder.node is not node]
        workloads = (item.holder.workload for item in candidates)
        is_by_usage = queue.orders_by_usage and len({(w.namespace, w.queue) for w in workloads}) > 1
        if is_by_usage or (others and self._shares_fairly):
            with without([item.holder for item in candidates]):
                if fits(may_borrow=True):
                    self.undecided.update(contested)
            return ()
        count = Holder.count if has_room else partial(Holder.count_quota, keys=usage)
        for may_borrow in self._passes(others, contested):
            allowed = (
                item.holder
                for item in candidates
                if item.holder.node is node
                or ((item.allows_borrowing or not may_borrow) and _is_over(item, contested))
            )
            if found := _fewest(allowed, count, partial(fits, may_borrow=may_borrow)):
                return found
        return ()

    def _passes(
        self, others: Collection[_Candidate], contested: Collection[FlavorResource]
    ) -> tuple[bool, ...]:
        """Return, for each try, whether the queue may borrow afterwards."""
        node, preempts_to_borrow = self._node, self._queue.preempts_to_borrow
        is_below_nominal = all(node.usage.get(key, 0) < node.total[key] for key in contested)
        if not others:
            return (True,)
        is_owed = any(item.is_owed for item in others)
        if is_below_nominal and not (preempts_to_borrow or is_owed):
            return (False, True)
        return (True, False)

    def _candidates(
        self, usage: Mapping[FlavorResource, int], contested: Collection[FlavorResource]
    ) -> Iterator[_Candidate]:
        node, queue = self._node, self._queue
        for holder in self._evictable(node, queue.preempts_within, contested):
            yield _Candidate(holder, node, is_owed=False, allows_borrowing=True)
        if queue.reclaims == NEVER:
            return
        is_owed, remaining = False, dict(usage)
        for below, ancestor in zip(node.path, node.path[1:], strict=False):
            for key, amount in remaining.items():
                if below.usage.get(key, 0) + amount > below.total[key]:
                    break
            else:
                is_owed = True
            for key, amount in remaining.items():
                own = max(0, below.kept.get(key, 0) - below.usage.get(key, 0))
                remaining[key] = max(0, amount - own)
            for other in self._borrowers(ancestor, below, contested):
                for holder in self._evictable(other, queue.reclaims, contested):
                    allows_borrowing = is_owed or self._is_below_threshold(holder.workload)
                    yield _Candidate(holder, ancestor, is_owed, allows_borrowing)

    def _borrowers(
        self, cohort: QuotaNode, skipped: QuotaNode, contested: Collection[FlavorResource]
    ) -> Iterator[QuotaNode]:
        """Yield the queues below a cohort that borrow, as do all cohorts on the way to them."""
        for child in cohort.children:
            if child is skipped:
                continue
            if not child.children and child.borrows(contested):
                yield child
            elif child.children and (self._shares_fairly or child.borrows(contested)):
                yield from self._borrowers(child, skipped, contested)

    def _evictable(
        self, node: QuotaNode, policy: str, contested: Collection[FlavorResource]
    ) -> Iterator[Holder]:
        own = self._workload
        for holder in node.holders if policy != NEVER else ():
            other = holder.workload
            if policy == "Any" or other.priority < own.priority:
                is_allowed = True
            elif policy == "LowerPriority" or other.priority > own.priority:
                is_allowed = False
            else:
                is_allowed = bool(own.queued) and (not other.queued or other.queued > own.queued)
            if is_allowed and not holder.usage.keys().isdisjoint(contested):
                yield holder

    def _is_below_threshold(self, victim: Workload) -> bool:
        threshold = self._queue.borrowing_threshold
        return (
            self._queue.preempts_to_borrow
            and victim.priority < self._workload.priority
            and (threshold is None or victim.priority <= threshold)
        )

    def _may_evict_unseen(self, contested: Collection[FlavorResource]) -> bool:
        node, queue = self._node, self._queue
        return any(
            key in contested
            and (
                queue.preempts_within != NEVER
                if other is node
                else queue.reclaims != NEVER and other.borrows(contested)
            )
            for other, key in node.path[-1].unseen
        )

    def _rank(self, candidate: _Candidate) -> tuple[bool, bool, bool, int, float, str]:
        """Those that are leaving go first; then other queues', the lowest and the newest."""
        holder, workload = candidate.holder, candidate.holder.workload
        return (
            not workload.is_evicted,
            holder.node is self._node,
            not candidate.is_owed,
            workload.priority,
            -holder.since_s,
            workload.uid,
        )


def _is_over(candidate: _Candidate, contested: Collection[FlavorResource]) -> bool:
    """Return whether its queue still borrows, and each cohort from there to the shared one."""
    path = candidate.holder.node.path
    return all(node.borrows(contested) for node in path[: path.index(candidate.ancestor)])


def _fewest(
    candidates: Iterator[Holder], count: Callable[[Holder, int], None], fits: Callable[[], bool]
) -> tuple[Holder, ...]:
    """Take candidates away until the Workload fits, and put back those that were not needed."""
    taken: list[Holder] = []
    is_enough = False
    for holder in candidates:
        count(holder, -1)
        taken.append(holder)
        if is_enough := fits():
            break
    for holder in reversed(taken[:-1] if is_enough else ()):
        count(holder, 1)
        if fits():
            taken.remove(holder)
        else:
            count(holder, -1)
    for holder in taken:
        count(holder, 1)
    return tuple(taken) if is_enough else ()
