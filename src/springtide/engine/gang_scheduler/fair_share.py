"""The scheduling action for shared clusters: allocate by queue, then reclaim and preempt.

Allocation uses the capacity that is free now. Evictions are planned on the cluster as it will be
once terminating pods have left, so that capacity which is already being freed costs no victims.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from springtide.base.formatting import join_truncated
from springtide.engine.gang_scheduler.allocate import (
    allocate_job,
    pending_jobs,
)
from springtide.engine.gang_scheduler.arrivals import WAITING_FOR_PODS, Arrivals
from springtide.engine.gang_scheduler.back_off import behind_turns, keep_turns
from springtide.engine.gang_scheduler.cheapest_victims import cheapest_plan
from springtide.engine.gang_scheduler.joint_plan import (
    EvictionPlanner,
    EvictionPolicy,
    JointPlan,
    Step,
    note_choices,
)
from springtide.engine.gang_scheduler.lost_rank_places import describe_lost_ranks, may_take_room
from springtide.engine.gang_scheduler.min_resources import (
    Started,
    keep,
    kept,
    release_kept,
    start_job,
)
from springtide.engine.gang_scheduler.min_run_time import MinRunTime
from springtide.engine.gang_scheduler.node_wait import NodeWait
from springtide.engine.gang_scheduler.preemption import PreemptionPlan
from springtide.engine.gang_scheduler.pull_wait import wait_instead_of_pulling
from springtide.engine.gang_scheduler.queues import QueueShares
from springtide.engine.gang_scheduler.reservations import Reservations, unplaced
from springtide.engine.gang_scheduler.return_hold import UnusableHolds, nominate_previous_nodes
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.gang_scheduler.starvation import Hold, Starvation, barred, behind
from springtide.engine.gang_scheduler.teams import neediest_first, team_usage
from springtide.engine.gang_scheduler.updates import SURPLUS, UNDECIDED, Updates
from springtide.engine.gang_scheduler.victims import collect_victims
from springtide.model.gang import VOLCANO_GENERATED_PREFIX
from springtide.model.gang_job import (
    EVICTED_PODS_OF,
    NODE_SHORTAGES,
    Assignment,
    Blocker,
    Eviction,
    EvictionReason,
    Job,
    Task,
    Waiting,
    WaitReason,
)
from springtide.model.workload_record import Home

SHORTAGES: Final = {*NODE_SHORTAGES, WaitReason.QUEUE}


class FairShare:
    """An action that keeps reservations between cycles. `shares` are those of the last one.

    `evicts_for` returns the kinds of eviction that a job may cause. Pending pods that hold capacity
    when the action begins are being bound, and are left alone. A report runs a single cycle, so it
    turns off `waits_for_pods`.
    """

    shares: QueueShares

    def __init__(
        self, *, preempts: bool = True, reclaims: bool = True, waits_for_pods: bool = True
    ) -> None:
        enabled = {EvictionReason.RECLAIM: reclaims, EvictionReason.PREEMPT: preempts}
        reasons = [reason for reason, is_enabled in enabled.items() if is_enabled]
        self.evicts_for: EvictionPolicy = lambda _: reasons
        self.reservations = Reservations()
        self.starvation = Starvation()
        self.updates = Updates()
        self._min_run_time = MinRunTime()
        self._node_wait = NodeWait()
        self._arrivals = Arrivals()
        self._unusable_holds = UnusableHolds()
        self._waits_for_pods = waits_for_pods

    def __call__(self, session: Session) -> None:
        """Add this cycle's assignments, evictions and reasons for waiting to the session."""
        self.reservations.observe(session)
        self._min_run_time.observe(session)
        self.updates.observe(session, self.reservations)
        if self._waits_for_pods:
            self._arrivals.observe(session, self.updates.surplus_uids)
        cycle = _Cycle(
            session,
            self.reservations,
            self.starvation,
            self._node_wait,
            self.evicts_for,
            arrivals=self._arrivals,
            updates=self.updates,
        )
        cycle.allocate()
        cycle.allocate_surplus()
        cycle.free_capacity(self._min_run_time.protected)
        cycle.nominate()
        cycle.explain_lost_ranks()
        self._unusable_holds.update(session, cycle.shares)
        self.shares = cycle.shares


class _Cycle:
    def __init__(
        self,
        session: Session,
        reservations: Reservations,
        starvation: Starvation,
        node_wait: NodeWait,
        evicts_for: EvictionPolicy,
        *,
        arrivals: Arrivals,
        updates: Updates,
    ) -> None:
        self._session = session
        self._reservations = reservations
        self._starvation = starvation
        self._node_wait = node_wait
        self._arrivals = arrivals
        self._updates = updates
        self._evicts_for = evicts_for
        pending = pending_jobs(session)
        self.shares = QueueShares(session, pending)
        uids = {task.pod.uid for job in pending for task in job.pending}
        self._binding = uids & session.ledger.holdings.keys()
        self._jobs = []
        for job in neediest_first(session, self.shares, pending):
            if problem := self.shares.problem(job):
                session.waiting[job.key] = Waiting(WaitReason.QUEUE, problem)
            else:
                self._jobs.append(job)
        if session.input.nominations:
            reservations.inherit(session, self._jobs)
            starvation.inherit(session, self.shares, self._jobs)
        starvation.observe([job for job in self._jobs if job.key not in reservations.plans])
        self._withdrawn: list[str] = []
        self._ahead: list[Home] = []  # The evicted gangs that keep their turn.
        self._keeping: list[Job] = []  # The gangs that have room for lost ranks.
        self._victims_on: dict[str, set[str]] = defaultdict(set)
        for eviction in reservations.evictions.values():
            self._victims_on[eviction.task.pod.node_name].add(eviction.job)
        for job in session.jobs.values():
            for task in job.terminating:
                if task.pod.uid in reservations.inherited_victims:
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
        self._keep_lost_ranks()
        self._ahead = ahead = keep_turns(session, shares)
        if ahead:
            jobs = [behind_turns(session, job, ahead) for job in jobs]
            self._jobs = [behind_turns(session, job, ahead) for job in self._jobs]
            session.jobs |= {job.key: job for job in self._jobs}
        for job in self.shares.in_order(jobs):
            waiting = self._allocate(job)
            if waiting and waiting.reason in SHORTAGES and self._keeping:
                waiting = self._allocate_on_kept_room(unplaced(session, job), waiting)
            if waiting:
                session.waiting[job.key] = waiting
                if job.minimum > 1 and session.preference(job).rows:
                    lost = sum(not session.can_return(job, t) for t in job.pending if t.count)
                    session.contention.claim_substitutes(
                        session.candidates(job, job.pending[-1]), lost
                    )

    def allocate_surplus(self) -> None:
        """Give the pods that an update can do without the room that no job has taken or holds."""
        session = self._session
        for key, tasks in self._updates.surplus.items():
            if key in session.waiting or key in self._reservations.plans:
                continue
            job = replace(unplaced(session, session.jobs[key]), pending=tasks)
            if problem := self.shares.problem(job):
                session.waiting[key] = Waiting(WaitReason.QUEUE, problem)
                continue
            job = behind_turns(session, job, self._ahead)
            job = barred(job, list(self._starvation.holds.values()))
            placed, waiting = start_job(session, self.shares, job)
            self.shares.charge(job, [item.task for item in placed])
            if waiting:
                session.waiting[key] = waiting
                if waiting.reason in SHORTAGES:
                    session.blockers[key] = SURPLUS
                    self._add_note(key, SURPLUS.text)

    def free_capacity(self, protected: set[str]) -> None:
        session, reservations = self._session, self._reservations
        jobs = [
            unplaced(session, job)
            for job in self._jobs
            if job.key in session.waiting and session.waiting[job.key].reason in SHORTAGES
        ]
        # Only the surplus pods of a job may be left.
        jobs = [job for job in jobs if job.pending]
        self._starvation.update(session, self.shares, jobs)
        if self._updates.undecided:
            self._explain_undecided(jobs)
        self._node_wait.update(session, list(filter(self._evicts_for, jobs)))
        if any(map(self._evicts_for, jobs)):
            with session.trial():
                for uid in reservations.leaving:
                    session.release(uid)
                if reservations.leaving:
                    self._keep_min_resources()
                    self._keep_lost_ranks()
                self._evict(jobs, protected)
            for uid in self._withdrawn:
                session.release(uid)
        for key, plan in reservations.plans.items():
            self._wait_for(key, plan)

    def nominate(self) -> None:
        session = self._session
        for key, waiting in session.waiting.items():
            is_held = (
                key in session.history.evicted.holding
                and waiting.reason is not WaitReason.PREEMPTION
            )
            is_returning = is_held or waiting.reason is WaitReason.RETURN_WAIT
            if is_returning and (job := unplaced(session, session.jobs[key])).pending:
                nominate_previous_nodes(session, job)
        self._starvation.nominate(session)

    def explain_lost_ranks(self) -> None:
        """Tell the jobs that lack room of placeholders, which look like pods to the filters."""
        session, names = self._session, self._session.ledger.names
        rows = {gang.key: {item.row for item in kept(session, gang)} for gang in self._keeping}
        for job in self._jobs:
            waiting = session.waiting.get(job.key)
            if not rows or waiting is None or waiting.reason not in NODE_SHORTAGES:
                continue
            kind = session.evaluate(job, job.pending[-1])
            for gang in self._keeping:
                if gang.key == job.key or may_take_room(session, self.shares, job, gang):
                    continue
                if nodes := [names[row] for row in rows[gang.key] if not kind.is_excluded(row)]:
                    self._add_note(job.key, describe_lost_ranks(session, gang.key, nodes))
                    break

    def _explain_undecided(self, jobs: Iterable[Job]) -> None:
        for job in jobs:
            if any(task.pod.uid in self._updates.undecided for task in job.pending):
                self._add_note(job.key, UNDECIDED)

    def _add_note(self, key: str, note: str) -> None:
        waiting = self._session.waiting[key]
        self._session.waiting[key] = replace(waiting, message=f"{waiting.message}; {note}")

    def _allocate(self, job: Job) -> Waiting | None:
        if job.minimum > 1 and job.key in self._reservations.plans:
            return None  # Surplus pods must not start before the reserved minimum.
        if self._starvation.holds:
            binding, advisory = self._starvation.against(self._session, self.shares, job)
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
            if job.key in self._session.history.lost_ranks.losses:
                continue
            if job.group and job.group.min_resources and job.queue in self.shares.by_name:
                keep(self._session, self.shares, job, is_partial=job.key in preemptors)

    def _keep_lost_ranks(self) -> None:
        session = self._session
        gangs = [session.jobs[key] for key in session.history.lost_ranks.losses]
        gangs.sort(key=lambda gang: gang.sort_key)
        for gang in gangs:
            if not self.shares.problem(gang):
                keep(session, self.shares, gang)
        self._keeping = [gang for gang in gangs if kept(session, gang)]

    def _allocate_on_kept_room(self, job: Job, waiting: Waiting) -> Waiting | None:
        """Try again with the room of the lost ranks that the job goes before. That evicts nothing."""
        session = self._session
        gangs = [gang for gang in self._keeping if may_take_room(session, self.shares, job, gang)]
        if not (gangs and job.pending):
            return waiting
        session.fork()
        for gang in gangs:
            release_kept(session, self.shares, gang)
        still_waiting = self._allocate(job)
        if unplaced(session, job) is job:
            session.revert()
            return waiting
        session.commit()
        self._keep_lost_ranks()
        return still_waiting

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

    def _evict(self, jobs: Sequence[Job], protected: set[str]) -> None:
        session, reservations = self._session, self._reservations
        excluded = {*reservations.since_s, *(e.task.pod.uid for e in session.evictions)}
        excluded |= self._binding
        planner = EvictionPlanner(
            session=session,
            shares=self.shares,
            reservations=reservations,
            starvation=self._starvation,
            teams=team_usage(session, self.shares, jobs),
            jobs=jobs,
            evicts_for=self._evicts_for,
            patient=self._node_wait.waiting | self._updates.undecided,
            vacated=self._victims_on.keys(),
        )
        victims = collect_victims(session, excluded | protected)
        unprotected = partial(collect_victims, session, excluded) if protected else None
        plan = planner.plan(victims, unprotected, names_budgets=True)
        for key, budgets in plan.budgets.items():
            self._explain_budgets(key, budgets)
        for alike, blocked in plan.blocked:
            self._explain_protection(alike, blocked, protected)
        if self._arrivals.delays(session, plan):
            self._postpone(plan)
            return
        plan = cheapest_plan(planner, plan, victims)
        self.shares.restore(plan.usage)
        for step in plan.steps:
            self._carry_out(step)
        note_choices(session, plan)

    def _postpone(self, plan: JointPlan) -> None:
        """Evict nobody yet, but start no job on the free room that the preemptors need."""
        session, is_certain = self._session, True
        for step in plan.steps:
            if is_certain := is_certain and not step.evicts:
                self._carry_out(step)
                continue
            if step.claimed:
                session.waiting[step.job.key] = WAITING_FOR_PODS
            self._withdrawn += step.moved
            for victim, task in step.released:
                if task.pod.uid in session.assignments:
                    self._withdraw(victim, task, _cause(victim, step.job)[1])

    def _explain_protection(
        self, jobs: Iterable[Job], plan: PreemptionPlan, protected: set[str]
    ) -> None:
        young = set()
        for victim in plan.victims:
            if any(task.pod.uid in protected for task in victim.tasks or victim.job.running):
                young.add(victim.job.key)
        for job in jobs if young else ():
            note = f"evictions wait for the minimum run time of {join_truncated(sorted(young))}"
            self._add_note(job.key, note)

    def _explain_budgets(self, key: str, budgets: Collection[str]) -> None:
        name = f"PodDisruptionBudget {join_truncated(sorted(budgets))}"
        text = f"{name} forbids the eviction that would make room"
        remedy = f"delete {name}, or let it allow the eviction of a whole job"
        if len(budgets) > 1:
            remedy += ". Kubernetes never evicts a pod that two budgets select"
        self._session.blockers[key] = Blocker(text, remedy)
        self._add_note(key, text)

    def _carry_out(self, step: Step) -> None:
        job = step.job
        self._withdrawn += step.moved
        for victim, task in step.released:
            reason, message = _cause(victim, job)
            if task.pod.node_name:
                self._victims_on[task.pod.node_name].add(victim.key)
                eviction = Eviction(
                    job=victim.key,
                    task=task,
                    reason=reason,
                    message=message,
                    preemptor=job.key,
                    advice=self._updates.advice(job),
                )
                self._reservations.evict(self._session, eviction)
            else:
                self._withdraw(victim, task, message)
        if step.is_reserved:
            self._starvation.holds.pop(job.key, None)
            self._reservations.reserve(job, step.plan.assignments, step.released)
        else:
            self._wait_for(job.key, step.plan.assignments)

    def _withdraw(self, job: Job, task: Task, message: str) -> None:
        self._withdrawn.append(task.pod.uid)
        self._session.nominations.pop(task.pod.uid, None)
        self._session.waiting[job.key] = Waiting(WaitReason.RESOURCES, message)

    def _wait_for(self, key: str, plan: Sequence[Assignment]) -> None:
        nodes = sorted({item.node for item in plan})
        victims = sorted({key for node in nodes for key in self._victims_on.get(node, ())})
        pods = EVICTED_PODS_OF + join_truncated(victims) if victims else "other pods"
        message = f"waiting for {pods} to leave {join_truncated(nodes)}"
        gone = (pod for pod in self._session.input.gone_pods if pod.node in nodes)
        if claims := sorted(claim for pod in gone for claim in pod.claims):
            message += f"; Kubernetes has yet to deallocate the claims {join_truncated(claims)}"
        is_held = (
            key in self._session.history.evicted.holding and key not in self._reservations.plans
        )
        is_return = is_held and not any(item.miss for item in plan)
        reason = WaitReason.RETURN_WAIT if is_return else WaitReason.PREEMPTION
        self._session.waiting[key] = Waiting(reason, message)
        self._session.nominate(plan)


def _cause(victim: Job, preemptor: Job) -> tuple[EvictionReason, str]:
    # Volcano names the group of a Deployment after a uid.
    is_generated = preemptor.group and preemptor.group.name.startswith(VOLCANO_GENERATED_PREFIX)
    name = preemptor.workload if is_generated else preemptor.key
    if victim.queue == preemptor.queue:
        return EvictionReason.PREEMPT, f"preempted by {name}"
    return EvictionReason.RECLAIM, f"reclaimed by queue {preemptor.queue} for {name}"
