"""Says when a waiting Workload starts, by running the admission again as other Workloads end."""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import cache, cached_property
from math import inf
from typing import Final

from msgspec.structs import replace

from springtide.engine.kueue.quota import Holder
from springtide.engine.kueue.scheduler import Entry, QueueState, Scheduler
from springtide.model.kueue import FlavorResource, Workload

WORK_MAX: Final = 100_000
"""The limit on the scheduler's `work`, for the times and again for the jobs that must end."""

STAGGERED_MAX: Final = 16
"""With more victims than this, the order in which they leave is not examined."""

EndOf = Callable[[Workload, float | None], float]
"""Returns when a Workload ends at the latest, given its start if that is yet to come."""


class Forecast:
    """Answers for the `waiting` entries of queues that compete. It leaves the queues as they are."""

    def __init__(self, queues: Sequence[QueueState], waiting: Iterable[Entry]) -> None:
        self._queues = queues
        self._waiting = sorted(waiting, key=lambda entry: entry.order)
        self._starts: dict[int, float] = {}
        self._is_replayed = False
        self._work = 0
        self._largest_first = cache(self._by_share)

    def ahead(self, entry: Entry) -> list[Workload]:
        """Return the Workloads before an entry in its ClusterQueue."""
        return [other.workload for other in self._before(entry) if other.queue is entry.queue]

    def rivals(self, entry: Entry) -> list[Entry]:
        """Return those that may be served first. Another queue's is if it need not borrow."""
        later = self._waiting[self._positions[entry] + 1 :]
        return [*self._before(entry), *(item for item in later if item.queue is not entry.queue)]

    def latest_start_s(self, entry: Entry, now_s: float, end_of: EndOf) -> float | None:
        """Return when it is admitted if every Workload runs up to its limit, and no other comes."""
        if not self._is_replayed and id(entry.workload) not in self._starts:
            # One question needs only the beginning; a second one gets the whole replay.
            until = None if self._starts else entry.workload
            with self._trial():
                self._is_replayed = self._replay(until, now_s, end_of)
        return self._starts.get(id(entry.workload))

    def must_end(self, entry: Entry) -> list[Workload]:
        """Return few running Workloads whose end lets it start, beside its `rivals`.

        None of them could be left out. There are none if one that is ahead has to end too.
        """
        rivals = [*self.rivals(entry), entry]

        def starts(ended: Collection[Holder]) -> bool:
            if self._work > WORK_MAX:
                return False
            entries = [Entry(item.workload, item.queue) for item in rivals]
            with self._trial():
                for holder in ended:
                    holder.end()
                scheduler = Scheduler(self._queues, entries)
                scheduler.run()
            self._work += scheduler.work + len(ended) + len(rivals)
            return entries[-1].admitted is not None

        fewest: list[Holder] = []
        for order in self._orders(entry) if self._work <= WORK_MAX else ():
            # The first is usually enough, and ending many is slow.
            if (enough := next((n for n in (1, len(order)) if starts(order[:n])), None)) is None:
                break
            ended = order[: bisect_left(range(enough), 1, key=lambda n: starts(order[:n]))]
            for holder in reversed(ended[:-1]):
                if starts(rest := [other for other in ended if other is not holder]):
                    ended = rest
            fewest = ended if not fewest or len(ended) < len(fewest) else fewest
            if len(fewest) == 1:
                break
        return [holder.workload for holder in fewest] if self._work <= WORK_MAX else []

    def admitted_without(self, ended: Collection[Workload]) -> list[Entry]:
        """Return the entries that are admitted without preemption once these Workloads have ended."""
        gone = set(map(id, ended))
        entries = [Entry(item.workload, item.queue, may_preempt=False) for item in self._waiting]
        with self._trial():
            for holder in self._holders():
                if id(holder.workload) in gone:
                    holder.end()
            Scheduler(self._queues, entries).run()
        return [entry for entry in entries if entry.admitted]

    def race(self, preemptor: Entry) -> tuple[list[Workload], Workload | None]:
        """Return whom a preemptor may have to evict too, and who may leave it waiting after all."""
        victims, more = preemptor.victims, list[Holder]()
        # 1. Kueue tries the Workloads that it has set aside up to a second after quota is freed.
        # Those of other queues can be ahead of the preemptor, unless it has been admitted by then.
        rivals = [item for item in self._waiting if item.queue is not preemptor.queue]
        entries = [Entry(item.workload, item.queue, may_preempt=False) for item in rivals]
        again = Entry(preemptor.workload, preemptor.queue)
        with self._trial():
            next(h for h in preemptor.queue.node.holders if h.workload is again.workload).end()
            Scheduler(self._queues, [*entries, again]).run()
        if not again.admitted:
            return [], next((item.workload for item in entries if item.admitted), None)
        more += again.victims
        # 2. It searches anew when the first victim has left. The queue of the others may then be
        # within its quota, so that they no longer count.
        for first in victims if 1 < len(victims) <= STAGGERED_MAX else ():
            again = Entry(preemptor.workload, preemptor.queue)
            with self._trial():
                for holder in self._holders():
                    if holder.since_s == inf:
                        holder.end()
                for other in set(victims) - {first}:
                    leaving = replace(other.workload, is_evicted=True)
                    Holder(
                        leaving, other.node, other.usage, other.placements, other.since_s
                    ).start()
                more += again.queue.assigner.assign(
                    again.workload.pod_sets, (), again.preemptor
                ).victims
        by_label = {holder.workload.full_label: holder.workload for holder in more}
        known = {holder.workload.full_label for holder in victims}
        return [workload for label, workload in by_label.items() if label not in known], None

    def _before(self, entry: Entry) -> list[Entry]:
        return self._waiting[: self._positions[entry]]

    @cached_property
    def _positions(self) -> dict[Entry, int]:
        return {entry: position for position, entry in enumerate(self._waiting)}

    def _orders(self, entry: Entry) -> Iterator[list[Holder]]:
        """Yield orders in which to try the holders: for each flavor, by size and by domain."""
        assigner = entry.queue.assigner
        demand = assigner.smallest_demand(entry.workload.pod_sets)
        for needs in (n for choice in demand.choices for n in choice.candidates.values()):
            lacking = {key: n for key, n in needs.items() if n > assigner.node.available(key)}
            largest = self._largest_first(tuple((lacking or needs).items()))
            yield largest
            if domains := next((assigner.domains.get(flavor) for flavor, _ in needs), None):
                required = (item.topology.required for item in demand.pod_sets)
                level = next((label for label in required if label in domains.levels), None)
                owners = domains.owners[domains.levels.index(level) if level else -1]
                by_domain: dict[int, dict[Holder, None]] = defaultdict(dict)
                for holder in largest:
                    for placement in holder.placements:
                        for leaf in placement.counts if placement.domains is domains else ():
                            by_domain[owners[leaf]][holder] = None
                emptiest = (h for group in sorted(by_domain.values(), key=len) for h in group)
                yield list(dict.fromkeys((*emptiest, *largest)))

    def _by_share(self, needs: tuple[tuple[FlavorResource, int], ...]) -> list[Holder]:
        """Return the holders, first those that have the most of what is needed."""

        def rank(holder: Holder) -> tuple[float, str]:
            share = sum(holder.usage.get(key, 0) / n for key, n in needs if n)
            return -share, holder.workload.label

        return sorted(self._holders(), key=rank)

    def _replay(self, until: Workload | None, now_s: float, end_of: EndOf) -> bool:
        """Note the start of each Workload. Return False if that stopped early, with `until`."""
        scheduler = Scheduler(self._queues, (Entry(e.workload, e.queue) for e in self._waiting))
        ends = {
            holder: end_of(holder.workload, now_s if holder.since_s == inf else None)
            for holder in self._holders()
        }
        while scheduler.waiting and scheduler.work < WORK_MAX:
            first = min(ends, key=ends.__getitem__, default=None)
            if first is None or ends[first] == inf:
                break
            now_s = max(now_s, ends.pop(first))
            if first not in first.node.holders:
                continue  # It was preempted.
            first.end()
            scheduler.started.pop(first, None)
            scheduler.now_s = now_s
            scheduler.run()
            for holder in scheduler.started:
                if holder not in ends:
                    ends[holder] = end_of(holder.workload, now_s)
                    self._starts.setdefault(id(holder.workload), now_s)
            if id(until) in self._starts:
                return False
        return True

    def _holders(self) -> list[Holder]:
        return [holder for queue in self._queues for holder in queue.node.holders]

    @contextmanager
    def _trial(self) -> Iterator[None]:
        before = [(queue, dict(queue.node.holders), queue.pending.copy()) for queue in self._queues]
        yield
        for queue, holders, pending in before:
            for holder in queue.node.holders.keys() - holders.keys():
                holder.count(-1)
            for holder in holders.keys() - queue.node.holders.keys():
                holder.count(1)
            queue.node.holders, queue.pending = holders, pending
