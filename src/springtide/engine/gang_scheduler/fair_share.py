"""The scheduling action for shared clusters: allocate by queue, then reclaim and preempt.

Allocation uses the capacity that is free now. Evictions are planned on the cluster as it will be
once terminating pods have left, so that capacity which is already being freed costs no victims.
"""

import heapq
from collections import defaultdict, deque
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from springtide.base.formatting import join_truncated
from springtide.engine.gang_scheduler.allocate import (
    allocate_job,
    missing_pods,
    pending_jobs,
)
from springtide.engine.gang_scheduler.min_resources import Started, keep, start_job
from springtide.engine.gang_scheduler.min_run_time import MinRunTime
from springtide.engine.gang_scheduler.node_wait import NodeWait
from springtide.engine.gang_scheduler.preemption import PreemptionPlan, VictimSearch, required_count
from springtide.engine.gang_scheduler.pull_wait import wait_instead_of_pulling
from springtide.engine.gang_scheduler.queues import QueueAccount, QueueShares
from springtide.engine.gang_scheduler.reclaim import ReclaimRules
from springtide.engine.gang_scheduler.reservations import Reservations, unplaced
from springtide.engine.gang_scheduler.return_hold import nominate_previous_nodes
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.gang_scheduler.starvation import Hold, Starvation, barred, behind
from springtide.engine.gang_scheduler.victims import collect_victims
from springtide.model.gang_job import (
    NODE_SHORTAGES,
    Assignment,
    Eviction,
    EvictionReason,
    Job,
    MissReason,
    Waiting,
    WaitReason,
)

EvictionPolicy = Callable[[Job], Sequence[EvictionReason]]

SHORTAGES: Final = {*NODE_SHORTAGES, WaitReason.QUEUE}


class FairShare:
    """An action that keeps reservations between cycles. `accounts` are those of the last one.

    `evicts_for` returns the kinds of eviction that a job may cause. Pending pods that hold capacity
    when the action begins are being bound, and are left alone.
    """

    def __init__(self, *, preempts: bool = True, reclaims: bool = True) -> None:
        enabled = {EvictionReason.RECLAIM: reclaims, EvictionReason.PREEMPT: preempts}
        reasons = [reason for reason, is_enabled in enabled.items() if is_enabled]
        self.evicts_for: EvictionPolicy = lambda _: reasons
        self.reservations = Reservations()
        self.starvation = Starvation()
        self._min_run_time = MinRunTime()
        self._node_wait = NodeWait()
        self.accounts: Sequence[QueueAccount] = ()

    def __call__(self, session: Session) -> None:
        """Add this cycle's assignments, evictions and reasons for waiting to the session."""
        self.reservations.observe(session)
        self._min_run_time.observe(session)
        cycle = _Cycle(
            session, self.reservations, self.starvation, self._node_wait, self.evicts_for
        )
        cycle.allocate()
        cycle.free_capacity(self._min_run_time.protected)
        cycle.nominate()
        self.accounts = cycle.shares.accounts[1:]


class _Cycle:
    def __init__(
        self,
        session: Session,
        reservations: Reservations,
        starvation: Starvation,
        node_wait: NodeWait,
        evicts_for: EvictionPolicy,
    ) -> None:
        self._session = session
        self._reservations = reservations
        self._starvation = starvation
        self._node_wait = node_wait
        self._evicts_for = evicts_for
        pending = pending_jobs(session)
        self.shares = QueueShares(session, pending)
        uids = {task.pod.uid for job in pending for task in job.pending}
        self._binding = uids & session.ledger.holdings.keys()
        self._jobs = []
        for job in pending:
            if problem := self.shares.problem(job):
                session.waiting[job.key] = Waiting(WaitReason.QUEUE, problem)
            else:
                self._jobs.append(job)
        if session.input.nominations:
            reservations.inherit(session, self._jobs)
            starvation.inherit(session, self.shares, self._jobs)
        starvation.observe([job for job in self._jobs if job.key not in reservations.plans])
        self._withdrawn: list[str] = []
        self._displaced: set[str] = set()
        self._victims_on: dict[str, set[str]] = defaultdict(set)
        for eviction in reservations.evictions.values():
            self._victims_on[eviction.task.pod.node_name].add(eviction.job)
        for job in session.jobs.values():
            record = session.history.preempted.get(job.owner) if job.terminating else None
            for task in job.terminating if record and record.is_inherited else ():
                self._victims_on[task.pod.node_name].add(job.key)
        for eviction in session.evictions:
            if eviction.preemptor:
                self.shares.charge(session.jobs[eviction.job], (eviction.task,), -1)

    def allocate(self) -> None:
        session, shares = self._session, self.shares
        self._reservations.restore(session, self._jobs)
        jobs = []
        for job in self._jobs:
            if job.key in self._reservations.plans:
                self._start_early(job)
            if (rest := unplaced(session, job)) is not job:
                shares.charge(job, rest.running[len(job.running) :])
            if rest.pending:
                jobs.append(rest)
        # Whoever took these placements would bind only in the next cycle, and could lose them too.
        self._binding |= session.assignments.keys()
        self._keep_min_resources()
        for job in self._in_order(jobs):
            if waiting := self._allocate(job):
                session.waiting[job.key] = waiting
                if job.minimum > 1 and session.preference(job).rows:
                    lost = sum(not session.can_return(job, t) for t in job.pending if t.count)
                    session.contention.claim_substitutes(
                        session.candidates(job, job.pending[-1]), lost
                    )

    def free_capacity(self, protected: set[str]) -> None:
        session, reservations = self._session, self._reservations
        jobs = [
            unplaced(session, job)
            for job in self._jobs
            if job.key in session.waiting and session.waiting[job.key].reason in SHORTAGES
        ]
        self._starvation.update(session, self.shares, jobs)
        self._node_wait.update(session, list(filter(self._evicts_for, jobs)))
        if any(map(self._evicts_for, jobs)):
            with session.trial():
                for uid in reservations.leaving:
                    session.release(uid)
                if reservations.leaving:
                    self._keep_min_resources()
                self._plan_evictions(jobs, protected)
            for uid in self._withdrawn:
                session.release(uid)
        for key, plan in reservations.plans.items():
            self._wait_for(key, plan)

    def nominate(self) -> None:
        session = self._session
        for key, waiting in session.waiting.items():
            is_held = key in session.history.holding and waiting.reason is not WaitReason.PREEMPTION
            is_returning = is_held or waiting.reason is WaitReason.RETURN_WAIT
            if is_returning and (job := unplaced(session, session.jobs[key])).pending:
                nominate_previous_nodes(session, job)
        self._starvation.nominate(session)

    def _in_order(self, jobs: Iterable[Job]) -> Iterator[Job]:
        """Yield the next job of the neediest queue, given what was charged for earlier jobs."""
        queues: dict[str, deque[Job]] = defaultdict(deque)
        for job in jobs:
            if job.running and missing_pods(job, ()):
                yield job  # A partial gang holds devices that it cannot use yet.
            else:
                queues[job.queue].append(job)
        heap = sorted((self.shares.order(queue[0]), name) for name, queue in queues.items())
        while heap:
            _, name = heapq.heappop(heap)
            yield queues[name].popleft()
            if queues[name]:
                heapq.heappush(heap, (self.shares.order(queues[name][0]), name))

    def _allocate(self, job: Job) -> Waiting | None:
        if job.minimum > 1 and job.key in self._reservations.plans:
            return None  # Surplus pods must not start before the reserved minimum.
        if self._starvation.holds:
            binding, advisory = self._starvation.against(self.shares, job)
            placed, waiting = self._start_behind(job, binding, advisory)
            job = barred(job, binding)
        else:
            placed, waiting = start_job(self._session, self.shares, job)
        if placed:
            placed, delay = wait_instead_of_pulling(self._session, self.shares, job, placed)
            waiting = delay or waiting
            self.shares.charge(job, [item.task for item in placed])
            self._starvation.holds.pop(job.key, None)
        return waiting

    def _start_behind(self, job: Job, binding: Sequence[Hold], advisory: Sequence[Hold]) -> Started:
        session = self._session
        with behind(self.shares, job, binding) as later:
            # A rank that returns to its node does not make way.
            if advisory and not session.preference(job).rows:
                session.fork()
                placed, waiting = start_job(
                    session, self.shares, barred(later, advisory), explain=False
                )
                if waiting is None:
                    session.commit()
                    return placed, None
                session.revert()
            placed, waiting = start_job(session, self.shares, later)
        if waiting and waiting.reason is WaitReason.QUEUE and binding:
            starved = join_truncated([hold.job.key for hold in binding])
            waiting = replace(
                waiting, message=f"{waiting.message}, after the starved job {starved}"
            )
        return placed, waiting

    def _keep_min_resources(self) -> None:
        preemptors = {eviction.preemptor for eviction in self._reservations.evictions.values()}
        for job in self._session.jobs.values():
            if job.group and job.group.min_resources and job.queue in self.shares.by_name:
                keep(self._session, self.shares, job, is_partial=job.key in preemptors)

    def _start_early(self, job: Job) -> None:
        """Trade a reservation for capacity that is free now, unless fewer ranks would return."""
        session, plan = self._session, self._reservations.plans[job.key]
        session.fork()
        for item in plan:
            session.release(item.task.pod.uid)
        tasks = sorted((item.task for item in plan), key=lambda task: task.rank)
        reserved = replace(unplaced(session, job), pending=tuple(tasks))
        immediate = allocate_job(session, reserved, explain=False)
        if (
            isinstance(immediate, Waiting)
            or PreemptionPlan(immediate).quality < PreemptionPlan(plan).quality
        ):
            session.revert()
        else:
            session.commit()
            self._reservations.cancel(job.key)

    def _plan_evictions(self, jobs: Sequence[Job], protected: set[str]) -> None:
        session = self._session
        rules = ReclaimRules(session, self.shares, jobs)
        excluded = {*self._reservations.since_s, *(e.task.pod.uid for e in session.evictions)}
        excluded |= self._binding
        search_among = partial(VictimSearch, session, self.shares, rules, self._reservations)
        search = search_among(collect_victims(session, excluded | protected))
        infeasible: dict[Hashable, list[Job]] = {}
        for job in self._in_order(jobs):
            if job.key in self._displaced:
                continue
            binding, _ = self._starvation.against(self.shares, job)
            if (shape := (self._shape(job), *(hold.job.key for hold in binding))) in infeasible:
                infeasible[shape].append(job)
                continue
            with behind(self.shares, job, binding) as later:
                if (plan := self._plan(later, search)).assignments:
                    self._reserve(later, self._with_displaced(later, plan, search), search)
                else:
                    infeasible[shape] = [job]
        if protected and infeasible:
            search = search_among(collect_victims(session, excluded))
            for alike in infeasible.values():
                self._explain_protection(alike, self._plan(alike[0], search), protected)

    def _plan(self, job: Job, search: VictimSearch) -> PreemptionPlan:
        is_freeing = self._reservations.leaving or self._displaced
        best = search.attempt(job) if is_freeing else PreemptionPlan()
        if waiting := self._node_wait.waiting:
            job = replace(job, pending=tuple(t for t in job.pending if t.pod.uid not in waiting))
        may_evict = all(task.pod.spec.may_preempt for task in job.pending)
        for reason in self._evicts_for(job) if may_evict else ():
            if len(best.assignments) < len(job.pending):
                best = max(best, search.plan(job, reason), key=lambda p: len(p.assignments))
        return best

    def _explain_protection(
        self, jobs: Iterable[Job], plan: PreemptionPlan, protected: set[str]
    ) -> None:
        young = set()
        for victim in plan.victims:
            if any(task.pod.uid in protected for task in victim.tasks or victim.job.running):
                young.add(victim.job.key)
        for job in jobs if young else ():
            waiting = self._session.waiting[job.key]
            note = f"evictions wait for the minimum run time of {join_truncated(sorted(young))}"
            self._session.waiting[job.key] = replace(waiting, message=f"{waiting.message}; {note}")

    def _with_displaced(
        self, job: Job, plan: PreemptionPlan, search: VictimSearch
    ) -> PreemptionPlan:
        """Add the pods just placed elsewhere, if the same evictions let more of them return."""
        session = self._session
        assigned = filter(None, (session.assignments.get(task.pod.uid) for task in job.running))
        displaced = [item for item in assigned if item.miss is MissReason.NODE_BUSY]
        # The pods that still start now must reach the minimum by themselves.
        if (
            not (displaced and plan.victims)
            or job.minimum > 1
            or session.policy(job).block_size > 1
        ):
            return plan
        tasks = [item.task for item in displaced]
        session.fork()
        for task in tasks:
            session.release(task.pod.uid)
        self.shares.charge(job, tasks, -1)
        whole = replace(unplaced(session, session.jobs[job.key]), excluded=job.excluded)
        joint = search.attempt(whole, plan.victims)
        if joint.quality > PreemptionPlan((*plan.assignments, *displaced)).quality:
            session.commit()
            self._withdrawn += [task.pod.uid for task in tasks]
            return joint
        session.revert()
        self.shares.charge(job, tasks)
        return plan

    def _shape(self, job: Job) -> Hashable:
        """Return a key that is equal for jobs which the same evictions would help."""
        if job.running or job.role_minimums:
            return job.key
        kinds = tuple([self._session.evaluate(job, task) for task in job.pending])
        policy = repr(self._session.policy(job)), *self._evicts_for(job)
        size = job.minimum, job.pending[0].pod.spec, job.group and job.group.min_resources
        waits = sum(task.pod.uid in self._node_wait.waiting for task in job.pending)
        return job.queue, job.priority, size, required_count(job), kinds, policy, waits

    def _reserve(self, job: Job, plan: PreemptionPlan, search: VictimSearch) -> None:
        session, released = self._session, search.apply(job, plan)
        # A victim may have no tasks, and later jobs must still try the room that it leaves.
        self._displaced.update(victim.job.key for victim in plan.victims)
        for victim, task in released:
            reason, message = EvictionReason.PREEMPT, f"preempted by {job.key}"
            if victim.queue != job.queue:
                reason = EvictionReason.RECLAIM
                message = f"reclaimed by queue {job.queue} for {job.key}"
            if task.pod.node_name:
                self._victims_on[task.pod.node_name].add(victim.key)
                eviction = Eviction(
                    job=victim.key, task=task, reason=reason, message=message, preemptor=job.key
                )
                self._reservations.evict(session, eviction)
            else:
                self._withdrawn.append(task.pod.uid)
                session.nominations.pop(task.pod.uid, None)
                session.waiting[victim.key] = Waiting(WaitReason.RESOURCES, message)
        # Capacity that frees up by itself is not reserved: a restarting job may want it back.
        if plan.victims or any(item.node in self._victims_on for item in plan.assignments):
            self._starvation.holds.pop(job.key, None)
            self._reservations.reserve(job, plan.assignments, released)
        else:
            self._wait_for(job.key, plan.assignments)

    def _wait_for(self, key: str, plan: Sequence[Assignment]) -> None:
        nodes = sorted({item.node for item in plan})
        victims = sorted({key for node in nodes for key in self._victims_on.get(node, ())})
        pods = f"the evicted pods of {join_truncated(victims)}" if victims else "other pods"
        message = f"waiting for {pods} to leave {join_truncated(nodes)}"
        is_held = key in self._session.history.holding and key not in self._reservations.plans
        is_return = is_held and not any(item.miss for item in plan)
        reason = WaitReason.RETURN_WAIT if is_return else WaitReason.PREEMPTION
        self._session.waiting[key] = Waiting(reason, message)
        self._session.nominate(plan)
