"""Stops later jobs from overtaking a job that has lacked capacity for `starvation-timeout`.

A starved job claims the emptiest nodes on which it would fit once their jobs have ended, and its
request within its queue's limit. Claimed nodes only get emptier, so the choice is stable.

A queue drains the nodes of one job at a time in each pool. The pods of Deployments and StatefulSets
are not expected to end, and jobs of a higher priority in the same queue are not waited for. Older
jobs, the replacements of a running gang and later pods within its `minResources` ignore the claim.
Other jobs that are not barred from the claimed nodes use those nodes last.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cache, partial
from heapq import merge
from math import inf
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.engine.gang_scheduler.min_resources import kept, release_kept, start_job
from springtide.engine.gang_scheduler.min_run_time import duration_s
from springtide.engine.gang_scheduler.queues import (
    QueueShares,
    free_by_row,
    next_tasks,
    share_resource,
    unused_minimum,
)
from springtide.engine.gang_scheduler.services import runs_service
from springtide.engine.gang_scheduler.session import Session
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.gang_job import Job, Task, Waiting, WaitReason
from springtide.model.pod import UNSCHEDULABLE
from springtide.model.room_claim import ClaimReason, RoomClaim

WAITING_TIME: Final = "volcano.sh/sla-waiting-time"
_RECHECK_S: Final = 30.0
_CHECKS_PER_CYCLE_MAX: Final = 8


class StarvedJob(msgspec.Struct, frozen=True):
    """A starved job, the `nodes` that it claims, and the node of each of its pods (`places`).

    The job `is_entitled` if it fits its queue's fair share.
    """

    job: Job
    nodes: frozenset[str]
    is_entitled: bool
    places: Mapping[str, str] = {}

    @property
    def claim(self) -> RoomClaim:
        return RoomClaim(holder=self.job.key, reason=ClaimReason.STARVATION, nodes=self.nodes)


class Starvation:
    """Tracks the starved `jobs` that have a claim, by key, in the order of their precedence."""

    def __init__(self) -> None:
        self.jobs: dict[str, StarvedJob] = {}
        self._blocked_s: dict[str, float] = {}
        self._checked_s: dict[str, float] = {}

    def observe(self, pending: Sequence[Job]) -> None:
        """Drop the claims of the jobs that are no longer pending."""
        jobs = {job.key: job for job in pending} if self.jobs else {}
        self.jobs = {k: replace(s, job=jobs[k]) for k, s in self.jobs.items() if k in jobs}

    def inherit(self, session: Session, shares: QueueShares, jobs: Sequence[Job]) -> None:
        """Take over an earlier leader's claims. `update` chooses their nodes again."""
        for job in jobs:
            nodes = session.inherited_nodes(job, UNSCHEDULABLE)
            if (
                nodes
                and job.key not in session.history.evicted.return_holds
                and _timeout_s(session, job)
            ):
                self.jobs[job.key] = StarvedJob(job, nodes, not shares.order(job)[0])
                self._blocked_s[job.key] = session.now_s - _timeout_s(session, job)

    def claims(self, _: Session) -> list[RoomClaim]:
        return [starved.claim for starved in self.jobs.values()]

    def nominations(self, session: Session) -> dict[str, str]:
        """Return, by the uid of a starved pod, the claimed nodes that have free room.

        A full node needs no protection, and stock autoscalers add no node for a nominated pod.
        Neither does ours, unless it knows the pod's scheduler by its name.
        """
        nominations = {}
        for starved in self.jobs.values():
            job, rows = starved.job, session.ledger.rows
            if job.pending[0].pod.spec.scheduler_name != GANG_SCHEDULER:
                continue
            free = free_by_row(session, share_resource(job), is_accelerator=bool(job.resource))
            for uid, node in starved.places.items():
                if node in rows and free[rows[node]] > 0:
                    nominations[uid] = node
        return nominations

    def against(
        self, session: Session, shares: QueueShares, job: Job
    ) -> tuple[list[StarvedJob], list[StarvedJob]]:
        """Return the starved jobs whose nodes a job must avoid, and those it avoids if it can."""
        binding: list[StarvedJob] = []
        advisory: list[StarvedJob] = []
        # A running gang must get its replacements, and a launcher its workers, or the job never
        # ends.
        is_exempt = job.running and (job.minimum > 1 or unused_minimum(job))
        for key, starved in () if is_exempt else self.jobs.items():
            if key == job.key:
                break
            if starved.job.queue != job.queue or starved.job.sort_key < job.sort_key:
                rest = _without_home(session, starved, job)
                (binding if _binds(shares, starved, job) else advisory).append(rest)
        return binding, advisory

    def update(
        self,
        session: Session,
        shares: QueueShares,
        lacking: Sequence[Job],
        waiting: Mapping[str, Waiting],
    ) -> None:
        """Renew the claims after allocation, which found no room for the `lacking` jobs."""
        now_s, served = session.now_s, {item.job for item in session.assignments.values()}
        blocked = [
            job
            for job in lacking
            if job.key not in served and (job.minimum == 1 or len(job.running) < job.minimum)
        ]
        self._blocked_s = {job.key: self._blocked_s.get(job.key, now_s) for job in blocked}
        before, checked_s, checks = self.jobs, self._checked_s, 0
        self.jobs, self._checked_s = {}, {}
        for job in self._starved(session, blocked):
            binding, _ = self.against(session, shares, job)
            if any(_is_ahead(session, starved, job) for starved in binding):
                continue
            starved, at_s = before.get(job.key), checked_s.get(job.key)
            is_due = at_s is None or now_s - at_s >= min(_RECHECK_S, _timeout_s(session, job))
            if is_due and checks < _CHECKS_PER_CYCLE_MAX:
                starved = _choose(session, shares, job, binding, waiting[job.key].reason)
                at_s, checks = now_s, checks + 1
            if at_s is None:
                session.clock.wake_soon()
            else:
                self._checked_s[job.key] = at_s
            if starved is not None:
                self.jobs[job.key] = starved

    def _starved(self, session: Session, blocked: Sequence[Job]) -> Iterator[Job]:
        """Return the first starved job of each kind. Between queues, the longer wait goes first."""
        starved = []
        for job in blocked:
            timeout_s, since_s = _timeout_s(session, job), self._blocked_s[job.key]
            # A report that lacks the timeout takes an inherited claim to be infinitely old.
            if timeout_s and (since_s == -inf or not session.clock.is_before(since_s + timeout_s)):
                starved.append(job)
        queues: dict[str, dict[Hashable, Job]] = defaultdict(dict)
        for job in sorted(starved, key=lambda job: job.sort_key):
            kind = job.priority, len(next_tasks(job)), session.evaluate(job, job.pending[-1])
            queues[job.queue].setdefault((kind, job.group and job.group.min_resources), job)
        orders = (jobs.values() for jobs in queues.values())
        return iter(merge(*orders, key=lambda job: self._blocked_s[job.key]))


@contextmanager
def behind(shares: QueueShares, job: Job, ahead: Sequence[StarvedJob]) -> Iterator[Job]:
    """Yield the job barred from the starved jobs' nodes, and from their part of queue limits."""
    for starved in ahead:
        shares.promise(starved.job)
    yield barred(job, ahead)
    for starved in ahead:
        shares.promise(starved.job, -1)


def barred(job: Job, ahead: Iterable[StarvedJob]) -> Job:
    """Return the job barred from the nodes that these starved jobs claim."""
    return job.behind([starved.claim for starved in ahead])


def _without_home(session: Session, starved: StarvedJob, job: Job) -> StarvedJob:
    """Return a starved job's claim as it applies to `job`: an evicted gang may use its own home."""
    home = session.history.evicted.homes.get(job.key) if job.minimum > 1 else None
    return (
        replace(starved, nodes=starved.nodes.difference(home.nodes.values())) if home else starved
    )


def _timeout_s(session: Session, job: Job) -> float:
    text = job.annotations.get(WAITING_TIME)
    return session.config.starvation_s if text is None else duration_s(text)


def _binds(shares: QueueShares, starved: StarvedJob, job: Job) -> bool:
    if share_resource(job) != share_resource(starved.job):
        return False
    if job.queue == starved.job.queue:
        return True
    if shares.outranks(job, starved.job):
        return False
    own, other = (shares.by_name[name].queue.priority for name in (job.queue, starved.job.queue))
    return starved.is_entitled and own <= other and not shares.fits_quota(job)


def _is_ahead(session: Session, starved: StarvedJob, job: Job) -> bool:
    """Return whether `job` must wait to claim nodes: a queue drains one job's nodes at a time."""
    if starved.job.queue != job.queue:
        return False
    kind, rows = session.evaluate(job, job.pending[-1]), session.ledger.rows
    return not starved.nodes or any(
        name in rows and not kind.is_excluded(rows[name]) for name in starved.nodes
    )


def _choose(
    session: Session, shares: QueueShares, job: Job, ahead: Sequence[StarvedJob], reason: WaitReason
) -> StarvedJob | None:
    """Return a starved job's claim, or None if the job would not fit even after the others end."""
    job = barred(replace(job, pending=job.pending[:1]) if job.minimum == 1 else job, ahead)
    free = free_by_row(session, share_resource(job), is_accelerator=bool(job.resource)).tolist()
    ending: dict[int, list[Task]] = defaultdict(list)
    with session.trial():
        for item in session.departures:
            session.release(item.uid)
        for other in session.jobs.values():
            if other.key != job.key and _may_end(other, job):
                tasks = [task for task in other.tasks if session.row_of(task) is not None]
                release_kept(session, shares, other)
                shares.charge(other, tasks, -1)
                session.on_revert(partial(shares.charge, other, tasks))
                for task in tasks:
                    ending[session.ledger.holdings[task.pod.uid].row].append(task)
        names = session.ledger.names
        rows = sorted(ending, key=lambda row: (-free[row], names[row]))

        @cache
        def places_after(count: int) -> dict[str, str]:
            return _nodes_after(session, shares, job, ending, rows[:count])

        if not places_after(len(rows)):
            return None
        is_entitled = not shares.order(job)[0]
        if reason is WaitReason.QUEUE:
            return StarvedJob(job, frozenset(), is_entitled)
        count = bisect_left(range(len(rows)), 1, key=lambda n: bool(places_after(n)))
        places = places_after(count)
        return StarvedJob(job, frozenset(places.values()), is_entitled, places)


def _may_end(other: Job, starved: Job) -> bool:
    """Return whether a starved job can expect `other` to end. A service ends only if preempted."""
    if other.queue == starved.queue and other.priority != starved.priority:
        return other.priority < starved.priority
    return not runs_service(other)


def _nodes_after(
    session: Session,
    shares: QueueShares,
    job: Job,
    ending: Mapping[int, Sequence[Task]],
    rows: Sequence[int],
) -> dict[str, str]:
    """Return, by uid, the nodes that a job gets once the pods that end on these rows have left."""
    with session.trial():
        for row in rows:
            for task in ending[row]:
                session.release(task.pod.uid)
        placed, _ = start_job(session, shares, job, explain=False)
        holdings = [*(item.holding for item in placed), *kept(session, job)] if placed else []
        return {holding.uid: session.ledger.names[holding.row] for holding in holdings}
