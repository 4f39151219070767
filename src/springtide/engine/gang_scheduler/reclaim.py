"""Decides from which queues a job may reclaim, and for how many of its pods.

A queue's quota, from `guarantee` and `deserved`, applies to the whole cluster. Shares by weight
apply to a *pool*: the nodes that a job can use. Idle devices elsewhere therefore hide no borrower.
Where pools overlap, a victim is spared if its own pool's shares would let it take the devices back.

A service reclaims by priority instead, from every queue that exceeds its quota. So the other jobs
share only what the services leave.

Running pods are evicted only for what their queue's bound pods use: a placement or a reservation
may never be bound, and `minResources` may never be used. These count only when they are taken.
"""

from collections import Counter
from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from functools import partial
from math import inf
from typing import Final

import msgspec
import numpy as np

from springtide.engine.gang_scheduler.candidates import Candidates
from springtide.engine.gang_scheduler.policy import InvalidJobError
from springtide.engine.gang_scheduler.queue_tree import Demand
from springtide.engine.gang_scheduler.queues import (
    ROUNDING,
    QueueShares,
    cap,
    free_by_row,
    requested,
    share_resource,
    unbound,
    uncreated,
)
from springtide.engine.gang_scheduler.services import runs_service
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.gang_scheduler.victims import Victim
from springtide.model.columns import Bool
from springtide.model.gang_job import Job, Task
from springtide.model.queue import ROOT_QUEUE

_NO_QUEUE: Final = ""


class Loss(msgspec.Struct, frozen=True):
    """What a queue loses, by resource: placed `pods`, the `bound` ones of them, and `kept` room."""

    pods: Counter[str] = msgspec.field(default_factory=Counter)
    bound: Counter[str] = msgspec.field(default_factory=Counter)
    kept: Counter[str] = msgspec.field(default_factory=Counter)


class Entitlement(msgspec.Struct, frozen=True):
    """What a preemptor may evict: victims in these `queues`, until `count` pods of the `job` fit.

    `permits` tells whether a victim may be taken, given what the victim's queue has already lost.
    """

    job: Job
    count: int
    queues: frozenset[str]
    permits: Callable[[Victim, Loss], bool]


def may_be_preempted(victim: Victim, _: Loss) -> bool:
    """Return whether a job of the same queue may take a victim: any but kept `minResources`."""
    # No quota protects a job within its queue, so a launcher would be left without its workers.
    return bool(victim.tasks) or not victim.cost.is_running


class _Pool(msgspec.Struct, frozen=True, eq=False):
    """A resource on the nodes that a job can use. `shares` caches the results of `_pool_shares`."""

    resource: str
    rows: Bool
    shares: dict[Hashable, Mapping[str, float]] = {}


class _Usage:
    """What each queue, with its child queues, uses of one resource on each node.

    `bound` is the part that bound pods use, on all nodes together.
    """

    def __init__(self, session: Session, shares: QueueShares, resource: str) -> None:
        self._session, self._resource = session, resource
        self._names = list(shares.by_name)
        index = {name: position for position, name in enumerate(self._names)}
        self._paths = {
            name: [index[queue.name] for queue in path] for name, path in shares.tree.paths.items()
        }
        self._amounts = np.zeros((len(index), session.ledger.count), np.int64)
        self._rows: dict[str, int | None] = {}
        self.bound: Counter[str] = Counter()
        for job in session.jobs.values():
            self.update(job, job.tasks)
        is_accelerator = any(job.resource == resource for job in session.jobs.values())
        free = free_by_row(session, resource, is_accelerator=is_accelerator)
        self.capacity = self._amounts[0] + free

    def update(self, job: Job, tasks: Sequence[Task]) -> None:
        """Count these pods on the nodes where the session has them now, if on any."""
        for task in tasks:
            before, row = self._rows.get(task.pod.uid), self._session.row_of(task)
            if row != before and (amount := requested((task,), self._resource)):
                self._rows[task.pod.uid] = row
                for index in self._paths.get(job.queue, (0,)):
                    if task.pod.node_name:
                        self.bound[self._names[index]] += -amount if row is None else amount
                    if before is not None:
                        self._amounts[index, before] -= amount
                    if row is not None:
                        self._amounts[index, row] += amount

    def within(self, rows: Bool) -> dict[str, int]:
        """Return each queue's usage of these rows."""
        return dict(zip(self._names, (self._amounts @ rows).tolist(), strict=True))


class ReclaimRules:
    """Decides what jobs may reclaim in one cycle. `waiting` are the jobs that lack capacity."""

    def __init__(self, session: Session, shares: QueueShares, waiting: Sequence[Job]) -> None:
        self._session = session
        self._shares = shares
        self._waiting = waiting
        self._usages: dict[str, _Usage] = {}
        self._by_kind: dict[tuple[str, Candidates, Candidates], _Pool] = {}
        self._by_victim: dict[str, _Pool] = {}
        self._by_rows: dict[tuple[str, bytes], _Pool] = {}

    def update(self, job: Job, tasks: Sequence[Task]) -> None:
        """Note that tasks were placed or released for the rest of the cycle."""
        for usage in self._usages.values():
            usage.update(job, tasks)

    def entitlements(
        self, job: Job, count: int, queues: frozenset[str], *, also_preempts: bool
    ) -> Iterator[Entitlement]:
        """Yield what a job may reclaim from these queues, the fairest entitlement first.

        Only a quota is reclaimed for more than `count` pods. A service that `also_preempts` chooses
        among the jobs of its own queue too.
        """
        accounts, resource = self._shares.by_name, share_resource(job)
        queues = frozenset(
            name
            for name in queues
            if name != job.queue and name in accounts and accounts[name].queue.is_reclaimable
        )
        if not queues:
            return
        if runs_service(job):
            anywhere = queues | {job.queue} if also_preempts else queues
            yield Entitlement(job, count, anywhere, partial(self._is_outranked, job))
        pool, later = self._pool(job, job.pending), uncreated(job, resource)
        used, tried = self._usage(resource).within(pool.rows), None
        # 1. Queues above their fair share of the pool.
        # 2. The idle devices of the pool may be scattered, or lack CPU. Since the job cannot use
        #    them, they must not count as its queue's share: divide as if it wanted everything.
        for unlimited in (_NO_QUEUE, job.queue) if count else ():
            shares = self._pool_shares(pool, job, unlimited)
            borrowed = {name: used[name] - shares[name] - ROUNDING for name in queues}
            if borrowed != tried:
                tried = borrowed
                room = shares[job.queue] - used[job.queue] + ROUNDING
                entitled = cap(job, resource, room - later)
                permits = partial(self._is_above_share, entitled, pool, borrowed)
                borrowers = frozenset(name for name in queues if borrowed[name] > 0)
                yield Entitlement(entitled, min(count, len(entitled.pending)), borrowers, permits)
        # 3. Within its quota, a queue takes from any that is above its own.
        entitled = cap(job, resource, self._shares.unused_quota(job.queue, resource) - later)
        yield Entitlement(
            entitled, len(entitled.pending), queues, partial(self._is_above_quota, resource)
        )

    def _is_outranked(self, service: Job, victim: Victim, lost: Loss) -> bool:
        if not self._shares.outranks(service, victim.job):
            return False
        if victim.job.queue == service.queue:
            return may_be_preempted(victim, lost)
        return self._is_above_quota(share_resource(service), victim, lost)

    def _is_above_quota(self, resource: str, victim: Victim, lost: Loss) -> bool:
        """Return whether a victim's queue still exceeds its quota after what it has `lost`."""
        # The victim's own resource counts too, or a job that needs CPU could take deserved GPUs.
        job, account = victim.job, self._shares.by_name[victim.job.queue]
        contested = {share_resource(job)}
        if resource not in contested and (
            requested(job.tasks[-1:], resource) or uncreated(job, resource)
        ):
            contested.add(resource)
        for name in contested:
            if victim.tasks and victim.cost.is_running:
                left = self._usage(name).bound[job.queue] - lost.bound[name]
            else:
                left = account.used[name] - lost.pods[name] - lost.kept[name]
            if left <= account.quota[name] + ROUNDING:
                return False
        return True

    def _is_above_share(
        self, job: Job, pool: _Pool, borrowed: Mapping[str, float], victim: Victim, lost: Loss
    ) -> bool:
        owner, queue, resource = victim.job, victim.job.queue, pool.resource
        if self._shares.outranks(owner, job):
            return False
        if lost.pods[resource] >= borrowed[queue] or not self._is_above_quota(
            resource, victim, lost
        ):
            return False
        try:
            other = self._by_victim.get(owner.key) or self._pool(owner, owner.tasks)
        except InvalidJobError:
            return True
        self._by_victim[owner.key] = other
        if other is pool:
            return True
        # Pools overlap. Spare a victim that could take the capacity back by the shares of its own.
        resource, shares = other.resource, self._pool_shares(other, owner, queue)
        used, needed = self._usage(resource).within(other.rows), requested(job.pending, resource)
        return (
            used[queue] - lost.pods[resource] > shares[queue] + ROUNDING
            or used[job.queue] + needed <= shares[job.queue] + ROUNDING
            or needed <= self._shares.unused_quota(job.queue, resource)
        )

    def _usage(self, resource: str) -> _Usage:
        if resource not in self._usages:
            self._usages[resource] = _Usage(self._session, self._shares, resource)
        return self._usages[resource]

    def _pool(self, job: Job, tasks: Sequence[Task]) -> _Pool:
        session, resource = self._session, share_resource(job)
        first, last = next((task for task in tasks if task.count), tasks[0]), tasks[-1]
        kind = session.evaluate(job, unbound(last))
        key = resource, kind, kind if first is last else session.evaluate(job, unbound(first))
        if key not in self._by_kind:
            rows = (key[1].usable() | key[2].usable()) & (self._usage(resource).capacity > 0)
            pool = self._by_rows.setdefault((resource, rows.tobytes()), _Pool(resource, rows))
            self._by_kind[key] = pool
        return self._by_kind[key]

    def _pool_shares(self, pool: _Pool, job: Job, unlimited: str) -> Mapping[str, float]:
        """Return each queue's share of a pool, as if the queue `unlimited` wanted everything.

        What a queue uses elsewhere counts against its quota and its limit.
        """
        key = unlimited, job.priority, self._shares.by_name[job.queue].queue.priority
        if key in pool.shares:
            return pool.shares[key]
        resource, tree, usage = pool.resource, self._shares.tree, self._usage(pool.resource)
        used, capacity = usage.within(pool.rows), int(usage.capacity @ pool.rows)
        wanted: dict[str, float] = dict(used)
        for name, amount in (*self._pending(pool).items(), (unlimited, inf)):
            for queue in tree.paths.get(name, ()):
                wanted[queue.name] += amount
        other_capacity, demands, limits = int(usage.capacity.sum()) - capacity, {}, {}
        for name, account in self._shares.by_name.items():
            elsewhere = max(account.used[resource] - used[name], 0)
            limit = max(account.limit.get(resource, inf) - elsewhere, 0)
            total = min(wanted[name], limit, capacity)
            whole = account.queue.guarantee.get(resource, 0)
            # An unused guarantee takes from the pool only what the other nodes cannot provide.
            guarantee = max(min(whole - elsewhere, total), whole - other_capacity, 0)
            deserved = account.queue.deserved.get(resource, 0) - elsewhere
            demands[name] = Demand(guarantee, deserved, total)
            limits[name] = min(limit, capacity)
        floors = self._out_of_reach(pool, job)
        pool.shares[key] = tree.fair_shares_above(limits[ROOT_QUEUE], demands, floors)
        return pool.shares[key]

    def _out_of_reach(self, pool: _Pool, job: Job) -> Counter[str]:
        """Return what the services that outrank a job hold of a pool, by queue."""
        amounts: Counter[str] = Counter()
        for service in self._session.jobs.values():
            if not self._shares.outranks(service, job):
                continue
            for task in service.tasks:
                if (row := self._session.row_of(task)) is not None and pool.rows[row]:
                    for queue in self._shares.tree.paths[service.queue][:-1]:
                        amounts[queue.name] += requested((task,), pool.resource)
        return amounts

    def _pending(self, pool: _Pool) -> Counter[str]:
        """Return the requests of the jobs that still wait and could use a pool, by queue."""
        amounts: Counter[str] = Counter()
        overlaps: dict[_Pool, bool] = {}
        for job in self._waiting:
            tasks = [task for task in job.pending if self._session.row_of(task) is None]
            if amount := requested(tasks, pool.resource):
                if (own := self._pool(job, job.pending)) not in overlaps:
                    overlaps[own] = bool((own.rows & pool.rows).any())
                amounts[job.queue] += overlaps[own] * (amount + uncreated(job, pool.resource))
        return amounts
