"""Reserves the room that evictions free for the preemptor, the job that caused them.

A reservation is checked against the cluster in every cycle. It ends when its pods are bound or
gone, or when they would no longer fit, which includes a victim that outstays its grace period and
the timeout. A victim has left only once Kubernetes has deallocated its ResourceClaims.

An eviction should start a job. So a reservation is final in the cycle in which it can be bound, and
until then it yields only to a job that puts its evictions to use.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from copy import copy
from math import inf
from typing import Final, NamedTuple, Self

from msgspec.structs import replace

from springtide.base.timestamps import parse_timestamp
from springtide.engine.gang_scheduler.allocate import allocate_job, missing_pods
from springtide.engine.gang_scheduler.queues import QueueShares
from springtide.engine.gang_scheduler.result import CycleResult
from springtide.engine.gang_scheduler.services import is_replica, runs_service
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.gang_scheduler.victims import Victim, tasks_of
from springtide.model.gang_job import (
    EVICTED_PODS_OF,
    Assignment,
    Eviction,
    EvictionReason,
    Job,
    Task,
    Waiting,
    WaitReason,
)
from springtide.model.pod import Pod
from springtide.model.room_claim import ClaimReason, RoomClaim

NEAR_S: Final = 120
"""A pod whose grace period ends this soon is waited for: a victim would need one too."""
PROMPT_EXIT_S: Final = 15
"""Most pods exit long before their deadline, so even one with a long grace period gets this time."""
_CLEANUP_S: Final = 60
"""After its deadline, a pod is killed and its volumes are unmounted. Clocks may differ too."""


class _Evicted(NamedTuple):
    """Where a pod ran that was evicted for a reservation."""

    queue: str
    node: str


class _Leaving(NamedTuple):
    node: str
    until_s: float


class Reservations:
    """Tracks the preemptors' reserved placements (`plans`, by job) and their victims (`evictions`).

    `leaving` has, by uid, the pods that are expected to free their room. `since_s` also has pods
    that are overdue or may stay long. Kueue or an earlier leader evicted the `inherited_victims`.
    """

    def __init__(self) -> None:
        self.plans: dict[str, tuple[Assignment, ...]] = {}
        self.evictions: dict[str, Eviction] = {}
        self.leaving: dict[str, _Leaving] = {}
        self.since_s: dict[str, float] = {}
        self._broken: set[str] = set()
        self.inherited_victims: set[str] = set()
        self._evicted_for: dict[str, set[_Evicted]] = {}

    def copy(self) -> Self:
        """Return a copy on which `reserve` can be tried."""
        other = copy(self)
        other.plans = dict(self.plans)
        other._evicted_for = {key: set(items) for key, items in self._evicted_for.items()}  # noqa: SLF001
        return other

    def observe(self, session: Session, result: CycleResult) -> None:
        """Find the leaving pods, and repeat evictions that had no effect yet."""
        clock, now_s, timeout_s = session.clock, session.now_s, session.config.reservation_s
        self._inherit_evictions(session)
        self._cancel_needless(session)
        before, self.since_s, self.leaving = self.since_s, {}, {}
        self._inherit_victims(session)
        self._yield_to_lost_ranks(session)
        updated = _updated_jobs(session)
        is_calm = bool(updated) and not _lacks_replicas(session)
        for job in session.jobs.values():
            for task in job.terminating:
                uid = task.pod.uid
                self.since_s[uid] = before[uid] if uid in before else _deleted_s(task.pod, now_s)
                until_s = self._awaited_until_s(
                    session, task.pod, is_updated=job.key in updated, is_calm=is_calm
                )
                if clock.is_before(until_s):
                    self.leaving[uid] = _Leaving(task.pod.node_name, until_s)
            for task in job.running if self.evictions else ():
                uid = task.pod.uid
                # A pod that could not be evicted is left alone for another timeout.
                if uid not in self.evictions or not clock.is_before(before[uid] + 2 * timeout_s):
                    continue
                self.since_s[uid] = before[uid]
                if clock.is_before(before[uid] + timeout_s):
                    self.evict(
                        session, replace(self.evictions[uid], job=job.key, task=task), result
                    )
        for gone in session.input.gone_pods:
            # Kubernetes deallocates ResourceClaims at once, unless its controller is restarting.
            ended_s = session.history.ended_s[gone.uid]
            self.since_s.setdefault(gone.uid, before.get(gone.uid, ended_s))
            if clock.is_before(ended_s + timeout_s):
                self.leaving[gone.uid] = _Leaving(gone.node, ended_s + timeout_s)
        self.evictions = {uid: e for uid, e in self.evictions.items() if uid in self.since_s}
        self.inherited_victims.intersection_update(self.since_s)

    def _awaited_until_s(
        self, session: Session, pod: Pod, *, is_updated: bool, is_calm: bool
    ) -> float:
        """Return until when jobs wait for a terminating pod, instead of evicting or scaling up."""
        since_s, timeout_s = self.since_s[pod.uid], session.config.reservation_s
        deadline_s = parse_timestamp(pod.deleted)
        is_victim = pod.uid in self.evictions or pod.uid in self.inherited_victims
        # An update stops an old pod to make room for a new one, which should evict no gang instead.
        is_awaited = is_victim or (is_updated and is_calm)
        if is_awaited or not session.clock.is_before(deadline_s - NEAR_S):
            return max(since_s + timeout_s, deadline_s + min(_CLEANUP_S, timeout_s))
        # A service that lacks replicas may be given this room too, and cannot wait for a long drain.
        if is_updated:
            return since_s + timeout_s
        return since_s + min(PROMPT_EXIT_S, timeout_s)

    def _inherit_evictions(self, session: Session) -> None:
        """Evict the rest of a gang that an earlier leader evicted in part, and that cannot work."""
        message = "an earlier leader has evicted the rest of the gang"
        for job in session.jobs.values():
            if job.error or not (job.running and session.history.evicted.is_half_evicted(job)):
                continue
            self._broken.add(job.key)
            for task in job.running:
                if task.pod.uid not in self.evictions:
                    self.since_s[task.pod.uid] = session.now_s
                    self.evictions[task.pod.uid] = Eviction(
                        job=job.key, task=task, reason=EvictionReason.PARTIAL_GANG, message=message
                    )

    def _inherit_victims(self, session: Session) -> None:
        """Find the terminating pods that Kueue or an earlier leader has evicted."""
        # Kueue admits the preemptor at once, while its victim may still be saving a checkpoint.
        self.inherited_victims |= session.input.kueue.evicted
        nominations, awaited = session.input.nominations, set()
        for job in session.jobs.values():
            for task in job.pending:
                if task.pod.uid in nominations and EVICTED_PODS_OF in task.pod.scheduled_message:
                    awaited.add(nominations[task.pod.uid])
        for job in session.jobs.values():
            if not job.terminating:
                continue
            record = session.history.evicted.preemption(job)
            is_awaited = any(task.pod.node_name in awaited for task in job.terminating)
            if is_awaited or (record and record.is_inherited):
                self.inherited_victims.update(task.pod.uid for task in job.terminating)

    def evict(self, session: Session, eviction: Eviction, result: CycleResult) -> None:
        """Evict a pod. Its job starts no new pods meanwhile, since this pod still looks running."""
        uid = eviction.task.pod.uid
        self.evictions[uid] = eviction
        until_s = self.since_s.setdefault(uid, session.now_s) + session.config.reservation_s
        self.leaving[uid] = _Leaving(eviction.task.pod.node_name, until_s)
        result.evictions.append(eviction)
        job = session.jobs[eviction.job]
        preemptor = session.jobs.get(eviction.preemptor) or Job(key=eviction.preemptor)
        session.history.evicted.note(job, preemptor, session.now_s)
        if job.pending:
            result.waiting[eviction.job] = Waiting(WaitReason.RESTARTING, eviction.message)

    def reserve(
        self, job: Job, plan: Sequence[Assignment], released: Sequence[tuple[Job, Task]]
    ) -> None:
        """Reserve placements for a job, for which pods were evicted or lost their placements."""
        self.plans[job.key] = (*self.plans.get(job.key, ()), *plan)
        evicted = self._evicted_for.setdefault(job.key, set())
        withdrawn: dict[str, set[str]] = defaultdict(set)
        for owner, task in released:
            if task.pod.node_name:
                evicted.add(_Evicted(owner.queue, task.pod.node_name))
            elif owner.key in self.plans:
                withdrawn[owner.key].add(task.pod.uid)
        for key, uids in withdrawn.items():
            self.plans[key] = tuple(a for a in self.plans[key] if a.task.pod.uid not in uids)
            if self.plans[key]:
                evicted |= self._hand_over(key, plan)
            else:
                evicted |= self._evicted_for[key]
                self.cancel(key)

    def _hand_over(self, key: str, plan: Sequence[Assignment]) -> set[_Evicted]:
        """Return the evictions that a plan inherits by taking part of another reservation."""
        taken, left = {item.node for item in plan}, {item.node for item in self.plans[key]}
        used = {item for item in self._evicted_for[key] if item.node in taken}
        # Whoever takes the rest of the reservation need not use these nodes as well.
        self._evicted_for[key] -= {item for item in used if item.node not in left}
        return used

    def evicted_for(self, victim: Victim) -> Collection[_Evicted]:
        """Return the evictions that were made for a victim, if the victim has a reservation."""
        evicted = self._evicted_for.get(victim.job.key)
        if evicted and not all(task.pod.node_name for task in victim.tasks):
            return evicted
        return ()

    def goes_back(self, victim: Victim, job: Job) -> bool:
        """Return whether a job would reclaim a reservation for which its own queue lost pods."""
        if job.queue == victim.job.queue:
            return False  # It outranks the holder, and so any job that the holder has preempted.
        return any(item.queue == job.queue for item in self.evicted_for(victim))

    def wastes_evictions(self, victims: Sequence[Victim], plan: Sequence[Assignment]) -> bool:
        """Return whether a plan ends a reservation without using every node freed for it."""
        holders = {victim.job.key for victim in victims if self.evicted_for(victim)}
        if not holders:
            return False
        taken, nodes = tasks_of(victims), {item.node for item in plan}
        for key in holders:
            is_ended = all(item.task.pod.uid in taken for item in self.plans[key])
            if is_ended and any(item.node not in nodes for item in self._evicted_for[key]):
                return True
        return False

    @property
    def preemptors(self) -> set[str]:
        """Return the keys of the jobs whose victims have yet to leave."""
        return {eviction.preemptor for eviction in self.evictions.values()}

    def victims_by_node(self, jobs: Iterable[Job]) -> dict[str, set[str]]:
        """Return the keys of the jobs whose evicted pods are leaving each node."""
        victims = defaultdict(set)
        for eviction in self.evictions.values():
            victims[eviction.task.pod.node_name].add(eviction.job)
        for job in jobs if self.inherited_victims else ():
            for task in job.terminating:
                if task.pod.uid in self.inherited_victims:
                    victims[task.pod.node_name].add(job.key)
        return victims

    def claims(self, _: Session) -> Iterator[RoomClaim]:
        """Yield a claim for each reservation, which lasts while pods on its nodes are awaited."""
        last_s = dict(sorted(self.leaving.values()))
        for key, plan in self.plans.items():
            nodes = frozenset(item.node for item in plan)
            until_s = max((last_s[node] for node in nodes if node in last_s), default=inf)
            yield RoomClaim(holder=key, reason=ClaimReason.PREEMPTION, nodes=nodes, until_s=until_s)

    def cancel(self, key: str) -> None:
        del self.plans[key], self._evicted_for[key]

    def _yield_to_lost_ranks(self, session: Session) -> None:
        """Cancel reservations without victims, if a gang ahead in their queue has lost ranks."""
        for gang in map(session.jobs.__getitem__, session.history.lost_ranks.losses):
            for key in list(self.plans):
                job = session.jobs.get(key)
                is_behind = job and job.queue == gang.queue and job.priority <= gang.priority
                if is_behind and not self._evicted_for[key]:
                    self.cancel(key)

    def _cancel_needless(self, session: Session) -> None:
        """Spare the victims of a job that no longer waits, unless their gang is already broken."""
        if not self.evictions:
            self._broken.clear()
            return
        jobs = session.jobs
        running = {task.pod.uid for job in jobs.values() for task in job.running}
        self._broken &= {entry.job for entry in self.evictions.values()}
        self._broken |= {entry.job for uid, entry in self.evictions.items() if uid not in running}
        for uid, entry in list(self.evictions.items()):
            if uid in running and not (entry.preemptor in jobs and jobs[entry.preemptor].pending):
                victim = jobs.get(entry.job)
                if not (victim and _stops_together(victim) and entry.job in self._broken):
                    del self.evictions[uid]

    def inherit(self, session: Session, jobs: Sequence[Job]) -> None:
        """Take over an earlier leader's reservations, as far as they need no further victim."""
        with session.trial():
            for uid in self.leaving:
                session.release(uid)
            for job in jobs:
                if nodes := session.inherited_nodes(job, WaitReason.PREEMPTION):
                    others = frozenset(session.ledger.names) - nodes, "not reserved"
                    tasks = tuple(t for t in job.pending if t.pod.uid in session.input.nominations)
                    confined = replace(job, pending=tasks, excluded=(*job.excluded, others))
                    plan = allocate_job(session, confined, explain=False)
                    if not isinstance(plan, Waiting):
                        self.reserve(job, plan, ())

    def restore(self, session: Session, shares: QueueShares, jobs: Sequence[Job]) -> None:
        """Assign the reserved pods whose room is free, and occupy the room of the others.

        Their queues pay for these pods, and for those that are being bound.
        """
        self._replay_plans(session, jobs)
        for job in jobs:
            if job.key in self.plans:
                self._start_early(session, job)
            if (rest := unplaced(session, job)) is not job:
                shares.charge(job, rest.running[len(job.running) :])

    def _start_early(self, session: Session, job: Job) -> None:
        """Trade a reservation for room that is free now, unless fewer ranks would return."""
        plan = self.plans[job.key]
        session.fork()
        for item in plan:
            session.release(item.task.pod.uid)
        tasks = sorted((item.task for item in plan), key=lambda task: task.rank)
        reserved = replace(unplaced(session, job), pending=tuple(tasks))
        immediate = allocate_job(session, reserved, explain=False)
        if isinstance(immediate, Waiting) or quality(immediate) < quality(plan):
            session.revert()
        else:
            session.commit()
            self.cancel(job.key)

    def _replay_plans(self, session: Session, jobs: Sequence[Job]) -> None:
        by_key = {job.key: job for job in jobs}
        plans = [(by_key[key], plan) for key, plan in self.plans.items() if key in by_key]
        evicted_for, self._evicted_for, self.plans = self._evicted_for, {}, {}
        if not plans:
            return
        for job, plan in plans:
            replay(session, unplaced(session, job), plan)
        with session.trial():
            for uid in self.leaving:
                session.release(uid)
            for job, plan in plans:
                if reserved := replay(session, unplaced(session, job), plan):
                    self.plans[job.key] = reserved
                    self._evicted_for[job.key] = evicted_for[job.key]
        for plan in self.plans.values():
            for assignment in plan:
                session.assume(assignment)


def quality(placed: Sequence[Assignment]) -> tuple[int, int]:
    """Return a key that is greater for more pods, then for more ranks that return."""
    return len(placed), -sum(item.miss is not None for item in placed)


def _stops_together(job: Job) -> bool:
    return job.minimum > 1 or bool(job.group and job.group.is_evicted_whole)


def _deleted_s(pod: Pod, now_s: float) -> float:
    """Return when a pod was told to stop. The pod shows that, so a new leader restarts no timer."""
    deadline_s = parse_timestamp(pod.deleted) or now_s
    return min(deadline_s - (pod.grace_s or 0), now_s)


def _updated_jobs(session: Session) -> set[str]:
    """Return the ReplicaSets with terminating pods, if another of their Deployment is growing."""
    shrinking = [job for job in session.jobs.values() if job.terminating and job.owner]
    if not shrinking:
        return set()
    growing = {job.owner: job.key for job in session.jobs.values() if job.pending}
    return {job.key for job in shrinking if growing.get(job.owner, job.key) != job.key}


def _lacks_replicas(session: Session) -> bool:
    """Return whether a service has pending pods, except in an update within `maxUnavailable`."""
    jobs = session.jobs.values()
    placed = {job.workload: 0 for job in jobs if job.pending and runs_service(job)}
    for job in jobs:
        if job.workload in placed:
            placed[job.workload] += len(job.running)
    for workload, count in placed.items():
        bounds = session.input.update_bounds.get(workload)
        if bounds is None or count < max(bounds.replicas - bounds.max_unavailable, 1):
            return True
    return False


def unplaced(session: Session, job: Job) -> Job:
    """Return the job as if its assigned and reserved pods were running."""
    holdings = session.ledger.holdings
    placed = [task for task in job.pending if task.pod.uid in holdings]
    if not placed:
        return job
    pending = tuple([task for task in job.pending if task.pod.uid not in holdings])
    return replace(job, pending=pending, running=(*job.running, *placed))


def replay(session: Session, job: Job, plan: Sequence[Assignment]) -> tuple[Assignment, ...]:
    """Allocate pending pods on the nodes of an earlier plan: for a gang, all of them or none."""
    tasks = {task.pod.uid: task for task in job.pending}
    plan = [entry for entry in plan if entry.task.pod.uid in tasks]
    placed = []
    session.fork()
    for entry in plan:
        task, row = tasks[entry.task.pod.uid], session.ledger.rows.get(entry.node)
        task = replace(task, rank=entry.task.rank) if is_replica(task.pod) else task
        if row is not None and (assignment := session.allocate(job, task, row, block=entry.block)):
            placed.append(assignment)
    is_partial = len(placed) < len(plan) and job.minimum > 1
    if is_partial or missing_pods(job, [entry.task for entry in placed]):
        session.revert()
        return ()
    session.commit()
    return tuple(placed)
