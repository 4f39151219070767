"""Evicts pods for the jobs that lack room, and reserves the room that those pods leave.

Evictions are planned on the cluster as it will be once the terminating pods have left, so that
room which is already being freed costs no further victims.
"""

from collections.abc import Mapping, Sequence, Set
from functools import partial

import msgspec

from springtide.engine.gang_scheduler.arrivals import WAITING_FOR_PODS, Arrivals
from springtide.engine.gang_scheduler.cheapest_victims import cheapest_plan
from springtide.engine.gang_scheduler.job_queue import JobQueue
from springtide.engine.gang_scheduler.joint_plan import (
    EvictionPlanner,
    JointPlan,
    Step,
    note_choices,
)
from springtide.engine.gang_scheduler.kept_room import KeptRoom
from springtide.engine.gang_scheduler.min_resources import keep_placeholders
from springtide.engine.gang_scheduler.min_run_time import MinRunTime
from springtide.engine.gang_scheduler.node_wait import NodeWait, NodeWaits
from springtide.engine.gang_scheduler.result import CycleResult
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.gang_scheduler.teams import team_usage
from springtide.engine.gang_scheduler.updates import Updates
from springtide.engine.gang_scheduler.victims import collect_victims
from springtide.model.gang import VOLCANO_GENERATED_PREFIX
from springtide.model.gang_job import (
    Assignment,
    Eviction,
    EvictionReason,
    Job,
    Task,
    Waiting,
    WaitReason,
)


class Obstacles(msgspec.Struct, kw_only=True):
    """What kept the `lacking` jobs from evicting pods. Each mapping is by job key.

    `shortages` are the reasons for waiting before the eviction step. `budgets` has the keys of
    PodDisruptionBudgets, and `young` the keys of the jobs that a minimum run time protects.
    """

    lacking: Sequence[Job]
    shortages: Mapping[str, Waiting]
    node_waits: Mapping[str, NodeWait]
    budgets: Mapping[str, Set[str]] = {}
    young: dict[str, Set[str]] = {}


class Preemptor:
    """Preempts within a queue, and reclaims across queues."""

    def __init__(self, room: KeptRoom, updates: Updates, *, waits_for_pods: bool) -> None:
        self._reservations, self._starvation = room.reservations, room.starvation
        self._updates = updates
        self._waits_for_pods = waits_for_pods
        self._min_run_time = MinRunTime()
        self._node_waits = NodeWaits()
        self._arrivals = Arrivals()
        self._withdrawn: list[str] = []  # The uids of pods that lose a placement of this cycle.

    def make_room(
        self, session: Session, queue: JobQueue, lacking: Sequence[Job], result: CycleResult
    ) -> Obstacles:
        """Add evictions for the `lacking` jobs to the result. Return what prevented others."""
        reservations, jobs = self._reservations, session.jobs.values()
        self._min_run_time.observe(jobs, session.config.min_run_s, session.now_s)
        if self._waits_for_pods:
            self._arrivals.observe(jobs, self._updates.surplus_uids, session.now_s)
        evicting = list(filter(session.input.evicts_for, lacking))
        node_waits = self._node_waits.find(session, evicting, result.waiting)
        obstacles = Obstacles(
            lacking=lacking, shortages=dict(result.waiting), node_waits=node_waits
        )
        if evicting:
            with session.trial():
                for uid in reservations.leaving:
                    session.release(uid)
                if reservations.leaving:
                    keep_placeholders(session, queue.shares, reservations.preemptors)
                self._evict(session, queue, obstacles, result)
            for uid in self._withdrawn:
                session.release(uid)
            self._withdrawn = []
        for key, plan in reservations.plans.items():
            _wait_for(key, plan, WaitReason.PREEMPTION, result)
        return obstacles

    def _evict(
        self, session: Session, queue: JobQueue, obstacles: Obstacles, result: CycleResult
    ) -> None:
        reservations, protected = self._reservations, self._min_run_time.protected
        patient = self._updates.undecided.union(*(w.uids for w in obstacles.node_waits.values()))
        planner = EvictionPlanner(
            session=session,
            shares=queue.shares,
            reservations=reservations,
            starvation=self._starvation,
            teams=team_usage(session, queue.shares, obstacles.lacking),
            jobs=obstacles.lacking,
            patient=patient,
            vacated=reservations.victims_by_node(session.jobs.values()).keys(),
        )
        excluded = {*reservations.since_s, *queue.binding}
        excluded.update(eviction.task.pod.uid for eviction in result.evictions)
        victims = collect_victims(session, excluded | protected.keys())
        unprotected = partial(collect_victims, session, excluded) if protected else None
        plan = planner.plan(victims, unprotected, names_budgets=True)
        obstacles.budgets = plan.budgets
        for alike, blocked in plan.blocked:
            if young := self._min_run_time.young_jobs(blocked.victims, session.clock):
                obstacles.young |= {job.key: young for job in alike}
        if self._arrivals.delays(plan, session.clock):
            self._postpone(session, plan, result)
            return
        plan = cheapest_plan(planner, plan, victims)
        queue.shares.restore(plan.usage)
        for step in plan.steps:
            self._carry_out(session, step, result)
        note_choices(session, plan)

    def _postpone(self, session: Session, plan: JointPlan, result: CycleResult) -> None:
        """Evict nobody yet, but start no job on the free room that the preemptors need."""
        is_certain = True
        for step in plan.steps:
            if is_certain := is_certain and not step.evicts:
                self._carry_out(session, step, result)
                continue
            if step.entitled:
                result.waiting[step.job.key] = WAITING_FOR_PODS
            self._withdrawn += step.moved
            for victim, task in step.released:
                if task.pod.uid in session.assignments:
                    self._withdraw(victim, task, step.job, result)

    def _carry_out(self, session: Session, step: Step, result: CycleResult) -> None:
        job, plan = step.job, step.plan.assignments
        self._withdrawn += step.moved
        for victim, task in step.released:
            if not task.pod.node_name:
                self._withdraw(victim, task, job, result)
                continue
            reason, message = _cause(victim, job)
            eviction = Eviction(
                job=victim.key,
                task=task,
                reason=reason,
                message=message,
                preemptor=job.key,
                advice=self._updates.advice(job),
            )
            self._reservations.evict(session, eviction, result)
        if step.is_reserved:
            self._starvation.jobs.pop(job.key, None)
            self._reservations.reserve(job, plan, step.released)
            return
        has_hold = job.key in session.history.evicted.return_holds
        is_return = has_hold and not any(item.miss for item in plan)
        _wait_for(
            job.key, plan, WaitReason.RETURN_WAIT if is_return else WaitReason.PREEMPTION, result
        )

    def _withdraw(self, job: Job, task: Task, preemptor: Job, result: CycleResult) -> None:
        self._withdrawn.append(task.pod.uid)
        result.nominations.pop(task.pod.uid, None)
        result.waiting[job.key] = Waiting(WaitReason.RESOURCES, _cause(job, preemptor)[1])


def _wait_for(
    key: str, plan: Sequence[Assignment], reason: WaitReason, result: CycleResult
) -> None:
    """Note that a job waits for pods to leave the planned nodes, and nominate its pods to those."""
    result.waiting[key] = Waiting(reason, "", awaited=tuple(sorted({item.node for item in plan})))
    result.nominations |= {item.task.pod.uid: item.node for item in plan}


def _cause(victim: Job, preemptor: Job) -> tuple[EvictionReason, str]:
    # Volcano names the group of a Deployment after a uid.
    is_generated = preemptor.group and preemptor.group.name.startswith(VOLCANO_GENERATED_PREFIX)
    name = preemptor.workload if is_generated else preemptor.key
    if victim.queue == preemptor.queue:
        return EvictionReason.PREEMPT, f"preempted by {name}"
    return EvictionReason.RECLAIM, f"reclaimed by queue {preemptor.queue} for {name}"
