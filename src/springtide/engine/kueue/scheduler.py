"""Admits pending Workloads in Kueue's order, until no further one fits."""

from bisect import insort
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cached_property
from math import inf
from operator import attrgetter
from typing import Final

from springtide.base.timestamps import parse_timestamp
from springtide.engine.kueue.domains import Domains, Placement, place_pod_sets
from springtide.engine.kueue.flavors import (
    ATTEMPTS_MAX,
    Attempt,
    FlavorAssigner,
    Mode,
    Tried,
    Usage,
)
from springtide.engine.kueue.preemption import Preemptor
from springtide.engine.kueue.quota import Holder, QuotaNode, build_tree, without
from springtide.model.kueue import NEVER, KueueConfig, KueueObjects, PodSet, Workload

SEARCH_WORK: Final = 25
"""A search for flavors, room and victims, in units of a Workload that plainly does not fit."""
EVICTIONS_MAX: Final = 4
"""After so many evictions in one run, a Workload is not tried again. This ends any cycle."""


class Entry:
    """A pending Workload in its ClusterQueue, and what became of it.

    It is admitted if `admitted` is set, but only once its `victims` have been evicted: by itself, or
    by another entry that leaves enough for it. If it is not admitted and `behind` is set, that
    Workload keeps it from being tried or reserves the quota that it would borrow.
    """

    __slots__ = (
        "admitted", "behind", "failures", "order", "preemptor", "queue", "resume", "victims", "workload",
    )  # fmt: skip

    def __init__(self, workload: Workload, queue: QueueState, *, may_preempt: bool = True) -> None:
        self.workload = workload
        self.queue = queue
        self.order = queue_order(workload)
        self.preemptor = (
            Preemptor(workload, queue.spec, queue.node, shares_fairly=queue.shares_fairly)
            if may_preempt and queue.preempts
            else None
        )
        self.admitted: Attempt | None = None
        self.victims: tuple[Holder, ...] = ()
        self.behind: Workload | None = None
        self.resume: Tried = ()
        self.failures = 0

    @property
    def is_whole(self) -> bool:
        """Return whether it is admitted with all its pods."""
        return self.admitted is not None and self.admitted.demand.pod_sets == self.workload.pod_sets


class QueueState:
    """A ClusterQueue with its usage. `tree` has all queues that share its root, itself included."""

    def __init__(
        self, assigner: FlavorAssigner, tree: list[QueueState], config: KueueConfig
    ) -> None:
        self.assigner = assigner
        self.spec = assigner.queue
        self.node = assigner.node
        self.tree = tree
        self.pending: deque[Entry] = deque()
        self.preempts = not self.spec.preempts_within == self.spec.reclaims == NEVER
        self._has_fair_sharing = config.has_fair_sharing or self.spec.has_fair_share
        tree.append(self)

    @property
    def shares_fairly(self) -> bool:
        return self._has_fair_sharing and len(self.tree) > 1

    @cached_property
    def arena(self) -> object:
        """Return what queues that compete have in common: their tree, or nodes in a topology."""
        return Domains if any(other.assigner.domains for other in self.tree) else self.node.path[-1]


def build_queues(
    objects: KueueObjects,
    config: KueueConfig,
    domains: Mapping[str, Domains],
    placements_of: Callable[[Workload], tuple[Placement, ...]],
    *,
    has_all_workloads: bool,
) -> dict[str, QueueState]:
    """Return the usable ClusterQueues with the quota and the room that is reserved in them.

    Unless the input `has_all_workloads`, a queue's status shows the usage of the others.
    """
    usable = [q for q in objects.cluster_queues.values() if q.name not in objects.unusable_queues]
    nodes = build_tree(usable, objects.cohorts)
    trees: dict[QuotaNode, list[QueueState]] = defaultdict(list)
    queues: dict[str, QueueState] = {}
    alike: dict[object, FlavorAssigner] = {}
    for spec in usable:
        node = nodes[spec.name]
        assigner = FlavorAssigner(
            spec, node, objects, config, alike.get(spec.groups), domains=domains
        )
        alike.setdefault(spec.groups, assigner)
        queues[spec.name] = QueueState(assigner, trees[node.path[-1]], config)
    for workload in objects.workloads:
        if workload.cluster_queue:
            usage: Usage = {}
            for key, amount in (item for entry in workload.assignments for item in entry.usage):
                usage[key] = usage.get(key, 0) + amount
            # A Workload of a queue that is not known still takes its room.
            node = nodes.get(workload.cluster_queue) or QuotaNode({})
            since_s = parse_timestamp(workload.reserved_at)
            Holder(workload, node, usage, placements_of(workload), since_s).start()
    for queue in () if has_all_workloads else queues.values():
        for key, amount in (queue.spec.reserved or {}).items():
            if (unseen := amount - queue.node.usage.get(key, 0)) > 0:
                queue.node.add(key, unseen)
                queue.node.path[-1].unseen.append((queue.node, key))
    return queues


def admit(entries: Iterable[Entry], queues: Iterable[QueueState]) -> list[Entry]:
    """Decide the entries, and change the usage of their `queues`. Return all that then wait."""
    by_arena: dict[object, list[Entry]] = defaultdict(list)
    for entry in entries:
        by_arena[entry.queue.arena].append(entry)
    rivals: dict[object, list[QueueState]] = defaultdict(list)
    for queue in queues:
        rivals[queue.arena].append(queue)
    waiting = []
    for arena, members in by_arena.items():
        scheduler = Scheduler(rivals[arena], members)
        scheduler.run()
        waiting += scheduler.waiting
    return waiting


@contextmanager
def reserved_for_heads(queues: Iterable[QueueState]) -> Iterator[None]:
    """After `admit`, count as used what the heads that block their queues keep from a new job."""
    reservations = []
    for queue in queues:
        if queue.pending:
            head = queue.pending[0]
            reservations.append(_reservation(head, queue.assigner.assign(head.workload.pod_sets)))
            reservations[-1].count(1)
    yield
    for reservation in reservations:
        reservation.count(-1)


def queue_order(workload: Workload) -> tuple[int, bool, str, str, int, str]:
    """Return the sort key. Jobs that are not submitted yet are the youngest."""
    name, queued = workload.name, workload.queued
    # worker-2 comes before worker-10.
    stem = f"{workload.namespace}/{name.rstrip('0123456789')}"
    return -workload.priority, not queued, queued, stem, len(name), name


class Scheduler:
    """Kueue's scheduling cycles over queues that compete. Admitted entries hold from `now_s`."""

    def __init__(self, queues: Sequence[QueueState], entries: Iterable[Entry]) -> None:
        self._queues = {queue.node: queue for queue in queues}
        self.waiting = list(entries)
        self._new_jobs = sum(not entry.workload.queued for entry in self.waiting)
        self.started: dict[Holder, Entry] = {}
        self.now_s = inf
        self.work = 0
        self._evicted: list[Holder] = []
        self._returning: list[Entry] = []
        self._evictions: dict[int, int] = defaultdict(int)
        self._unfit: set[tuple[QueueState, tuple[PodSet, ...], bool]] = set()
        self._searched: set[Entry] = set()
        self._has_freed = False

    def run(self) -> None:
        """Admit what fits. What was set aside is tried again only once a preemptor is through.

        It then gets what is left over, but does not search for victims a second time.
        """
        self._searched.clear()
        self._has_freed = True
        while self._has_freed:
            self._has_freed = False
            self._unfit.clear()
            for queue in self._queues.values():
                queue.pending.clear()
            self.waiting.sort(key=attrgetter("order"))
            for entry in self.waiting:
                entry.resume, entry.failures, entry.behind = (), 0, None
                if self._may_try(entry):
                    entry.queue.pending.append(entry)
            self._run_cycles()
            self.waiting = [e for e in dict.fromkeys(self.waiting) if e.admitted is None]
        for queue in self._queues.values():
            for entry in list(queue.pending)[1:]:
                entry.behind = queue.pending[0].workload

    def _run_cycles(self) -> None:
        # A cycle that admits nothing can still move a head on to other flavors. It ends once that repeats.
        seen: set[tuple[tuple[Entry, Tried], ...]] = set()
        while len(seen) < ATTEMPTS_MAX:
            heads = [head for queue in self._queues.values() if (head := self._nominate(queue))]
            state = tuple((entry, entry.resume) for entry, _ in heads)
            if state in seen:
                break
            seen.add(state)
            if self._run_cycle(heads):
                seen.clear()
            # Victims are back in their queue at once, though behind a head that is preempting.
            while self._returning:
                entry = self._returning.pop()
                pending = entry.queue.pending
                if self._may_try(entry):
                    first = int(bool(pending and pending[0].victims))
                    insort(pending, entry, first, key=attrgetter("order"))

    def _may_try(self, entry: Entry) -> bool:
        return self._evictions.get(id(entry.workload), 0) < EVICTIONS_MAX

    def _nominate(self, queue: QueueState) -> tuple[Entry, Attempt] | None:
        """Return the head of a queue. BestEffortFIFO sets aside the Workloads that do not fit."""
        assigner, is_strict = queue.assigner, queue.spec.is_strict_fifo
        while queue.pending:
            entry = queue.pending[0]
            pod_sets = entry.workload.pod_sets
            preemptor = None if entry in self._searched else entry.preemptor
            # Until something is evicted, what did not fit will not. A later Workload of the queue
            # has no victims that an earlier one lacked.
            shape = queue, pod_sets, preemptor is not None
            is_unfit = not is_strict and (
                (not preemptor and assigner.lacks_quota(pod_sets)) or shape in self._unfit
            )
            self.work += 1 if is_unfit else SEARCH_WORK
            if not is_unfit:
                attempt = assigner.assign(pod_sets, entry.resume, preemptor)
                # Jobs that are submitted together can meet in one cycle, in which it keeps its nodes.
                is_first_try = not (entry.workload.queued or entry.failures)
                reserves = attempt.placements and is_first_try and self._new_jobs > 1
                if (
                    attempt.mode > Mode.BLOCKED
                    or is_strict
                    or (attempt.mode is Mode.BLOCKED and reserves)
                ):
                    return entry, attempt
                entry.resume, entry.failures = attempt.resume, entry.failures + 1
                if entry.resume and entry.failures < ATTEMPTS_MAX:
                    continue
                if not (preemptor and preemptor.undecided):
                    self._unfit.add(shape)
                self._searched.add(entry)
            queue.pending.popleft().behind = None
        return None

    def _run_cycle(self, heads: list[tuple[Entry, Attempt]]) -> bool:
        """Serve the heads that still fit when it is their turn, and return whether any did."""
        heads.sort(key=lambda head: (head[1].borrowing, head[0].order))
        reservations: list[Holder] = []
        has_served = False
        for entry, attempt in heads:
            node = entry.queue.node
            entry.behind, entry.resume = None, ()
            if attempt.mode <= Mode.BLOCKED:
                entry.resume, entry.failures = attempt.resume, entry.failures + 1
                has_served |= entry.failures == 1 and not entry.queue.spec.is_strict_fifo
                reservations.append(_reservation(entry, attempt))
                reservations[-1].count(1)
            elif (holder := _still_fitting(entry, attempt)) is None:
                lacking = [key for key, n in attempt.usage.items() if n > node.available(key)]
                reservers = (
                    other.workload
                    for other in reservations
                    if any(map(other.usage.get, lacking)) or (other.placements and not lacking)
                )
                entry.behind = next(reservers, None)
                # A head that has lost its quota to another goes on to the next flavors.
                if lacking and not attempt.victims:
                    entry.resume = attempt.resume
                # Kueue assigns it anew, and sets it aside if the reservations leave it no nodes.
                are_new = entry.behind and not (entry.behind.queued or entry.workload.queued)
                if are_new and not lacking and not entry.queue.spec.is_strict_fifo:
                    anew = entry.queue.assigner.assign(entry.workload.pod_sets, (), entry.preemptor)
                    if anew.mode <= Mode.BLOCKED:
                        entry.queue.pending.popleft()
            elif attempt.victims:
                # It stays the head, and searches anew once its victims have left.
                self._evict(entry, attempt.victims)
                reservations.append(holder)
                holder.count(1)
                has_served = True
            else:
                self._admit(entry, attempt._replace(placements=holder.placements), holder)
                has_served = True
        for reservation in reservations:
            reservation.count(-1)
        return has_served

    def _admit(self, entry: Entry, attempt: Attempt, holder: Holder) -> None:
        entry.victims = entry.victims or self._needed_evictions(holder)
        entry.queue.pending.popleft().admitted = attempt
        holder.since_s = self.now_s
        holder.start()
        self.started[holder] = entry

    def _evict(self, preemptor: Entry, victims: Sequence[Holder]) -> None:
        self._has_freed = True
        self._unfit.clear()
        for victim in victims:
            victim.end()
            workload = victim.workload
            if entry := self.started.pop(victim, None):
                # It has not started yet, so the preemptor needs only what that one needed.
                preemptor.victims += entry.victims
                entry.admitted, entry.victims = None, ()
            else:
                preemptor.victims += (victim,)
                self._evicted.append(victim)
                entry = Entry(workload, self._queues[victim.node])
            self._evictions[id(workload)] += 1
            # Kueue deletes plain pods. A job is suspended, and waits again.
            is_deleted = workload.job_kind == "Workload" and workload.has_quota
            if workload.is_active and not is_deleted:
                self.waiting.append(entry)
                self._returning.append(entry)

    def _needed_evictions(self, holder: Holder) -> tuple[Holder, ...]:
        """Return the victims of other entries whose quota or room a Workload gets."""
        root, needed = holder.node.path[-1], []
        near = [victim for victim in self._evicted if victim.node.path[-1] is root]
        for key, amount in holder.usage.items() if near else ():
            sharing = [victim for victim in near if victim.usage.get(key)]
            if amount > max(0, holder.node.available(key) - sum(v.usage[key] for v in sharing)):
                needed += sharing
        for own in holder.placements:
            for victim in self._evicted:
                others = (item.counts for item in victim.placements if item.domains is own.domains)
                if any(not own.counts.keys().isdisjoint(counts) for counts in others):
                    needed.append(victim)
        return tuple(dict.fromkeys(needed))


def _still_fitting(entry: Entry, attempt: Attempt) -> Holder | None:
    """Return what a head would hold, unless an earlier head of the cycle has taken some of it."""
    node = entry.queue.node
    if any(victim not in victim.node.holders for victim in attempt.victims):
        return None
    with without(attempt.victims):
        placements: tuple[Placement, ...] | None = attempt.placements
        if any(amount > node.available(key) for key, amount in attempt.usage.items()):
            placements = None
        elif attempt.placements:
            placements = (
                attempt.placements if all(map(Placement.fits, attempt.placements)) else None
            )
            placements = placements or place_pod_sets(entry.queue.assigner.confined(attempt))
    return None if placements is None else Holder(entry.workload, node, attempt.usage, placements)


def _reservation(entry: Entry, attempt: Attempt) -> Holder:
    """Return what a blocked head keeps from others, unless it can always take that back."""
    node = entry.queue.node
    if attempt.mode is not Mode.BLOCKED or entry.queue.spec.reclaims == "Any":
        return Holder(entry.workload, node, {})
    reserved = {}
    for key, amount in attempt.usage.items():
        limit = node.quota(key).borrowing_limit if attempt.borrowing else 0
        room = amount if limit is None else node.total[key] + limit - node.usage.get(key, 0)
        reserved[key] = max(0, min(amount, room))
    return Holder(entry.workload, node, reserved, attempt.placements)
