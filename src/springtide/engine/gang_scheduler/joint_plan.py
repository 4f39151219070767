"""Plans the evictions for all waiting jobs, without carrying any out.

Each job in turn takes the room that is being freed, or its cheapest victims. Plans from different
sets of victims can therefore be compared, and each obeys the rules of queues and budgets.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Hashable, Sequence
from copy import copy
from functools import partial

import msgspec
from msgspec.structs import replace

from springtide.engine.gang_scheduler.min_resources import keeps_room
from springtide.engine.gang_scheduler.preemption import PreemptionPlan, VictimSearch, required_count
from springtide.engine.gang_scheduler.queues import QueueShares, share_resource
from springtide.engine.gang_scheduler.reclaim import ReclaimRules
from springtide.engine.gang_scheduler.reservations import Reservations, quality, unplaced
from springtide.engine.gang_scheduler.services import runs_service
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.gang_scheduler.starvation import Starvation, behind
from springtide.engine.gang_scheduler.teams import TeamUsage
from springtide.engine.gang_scheduler.victims import Tier, Victim
from springtide.model.gang_job import EvictionReason, Job, MissReason, Task


class Step(msgspec.Struct, kw_only=True):
    """One job's part of a plan: where its pods go, and which pods are `released` for them.

    `moved` has the uids of the job's pods that give up a placement of this cycle for a better one.
    The job may evict for `entitled` of its pods. The other pods only use room that is left over.
    """

    job: Job
    plan: PreemptionPlan
    released: Sequence[tuple[Job, Task]]
    moved: Sequence[str]
    is_reserved: bool
    entitled: int

    @property
    def evicts(self) -> bool:
        return any(task.pod.node_name for _, task in self.released)

    @property
    def served(self) -> int:
        return len(self.plan.assignments) - len(self.moved)


class JointPlan(msgspec.Struct, kw_only=True):
    """The evictions and placements for all waiting jobs, with the queues' `usage` afterwards.

    The victims `passed_over` were not needed. `blocked` has groups of similar jobs that found no
    victims, each with its plan if `min-run-time` protected no pod. `budgets` has, by job, the
    PodDisruptionBudgets without which the job would have found victims.
    """

    steps: list[Step] = []
    usage: Sequence[dict[str, int]] = ()
    passed_over: set[Victim] = set()
    blocked: list[tuple[list[Job], PreemptionPlan]] = []
    budgets: dict[str, set[str]] = {}

    @property
    def victims(self) -> set[Victim]:
        return {victim for step in self.steps for victim in step.plan.victims}

    @property
    def cost(self) -> list[tuple[Tier, int]]:
        """Return a sort key: the lost work of each tier, the dearest tier first."""
        work = Counter[Tier]()
        for victim in self.victims:
            work[victim.cost.tier] += max(victim.cost.work, 1)
        return sorted(work.items(), reverse=True)


class EvictionPlanner(msgspec.Struct, frozen=True, kw_only=True):
    """Plans evictions for the `jobs` that lack room, in a session without the terminating pods.

    The `patient` pods evict nothing. Earlier victims are leaving the `vacated` nodes.
    """

    session: Session
    shares: QueueShares
    reservations: Reservations
    starvation: Starvation
    teams: TeamUsage | None
    jobs: Sequence[Job]
    patient: Collection[str]
    vacated: Collection[str]

    def plan(
        self,
        victims: Sequence[Victim],
        unprotected: Callable[[], Sequence[Victim]] | None = None,
        *,
        names_budgets: bool = False,
    ) -> JointPlan:
        """Return a plan that evicts only some of these victims. Changes nothing."""
        usage = self.shares.usage()
        with self.session.trial():
            plan = _Pass(self, victims).run(unprotected, names_budgets=names_budgets)
        plan.usage = self.shares.usage()
        self.shares.restore(usage)
        # Whether a job could have evicted shows only while all the victims are there.
        followers = [step for step in plan.steps if not step.entitled]
        if 0 < len(followers) < len(plan.steps):
            fresh = _Pass(self, victims)
            for step in followers:
                step.entitled = min(fresh.entitled_count(step.job), step.served)
        return plan


def note_choices(session: Session, plan: JointPlan) -> None:
    """Record which jobs were chosen as victims, and which similar jobs were spared instead."""
    records, chosen = session.history.cache.records, defaultdict(list)
    for step in plan.steps:
        for victim in step.plan.victims:
            if victim.cost.stops_job and victim.cost.is_running:
                kind = session.evaluate(step.job, step.job.pending[-1])
                chosen[kind, victim.cost.tier].append(victim.job)
    for (kind, tier), jobs in chosen.items():
        usable = set(kind.usable().nonzero()[0].tolist())
        like = (victim for victim in plan.passed_over if victim.cost.tier == tier)
        spared = [victim.job.owner for victim in like if not usable.isdisjoint(victim.rows)]
        for record in filter(None, map(records.get, spared)):
            if record.streak and not record.preemption:
                record.substitute = jobs[0].owner
        for preemption in filter(None, map(session.history.evicted.preemption, jobs)):
            preemption.was_chosen |= bool(spared)


class _Pass:
    def __init__(self, planner: EvictionPlanner, victims: Sequence[Victim]) -> None:
        self._planner = planner
        self._session, self._shares = session, shares = planner.session, planner.shares
        self._reservations = planner.reservations.copy()
        self._starvation = copy(planner.starvation)
        self._starvation.jobs = dict(self._starvation.jobs)
        self._vacated = set(planner.vacated)
        self._displaced: set[str] = set()
        self._entitled_counts: dict[Hashable, int] = {}
        rules = ReclaimRules(session, shares, planner.jobs)
        teams = planner.teams and planner.teams.copy()
        self._search_among = partial(
            VictimSearch, session, shares, rules, self._reservations, teams=teams
        )
        self._victims = victims
        self._search = self._search_among(victims)

    def run(
        self, unprotected: Callable[[], Sequence[Victim]] | None, *, names_budgets: bool
    ) -> JointPlan:
        joint, infeasible = JointPlan(), dict[Hashable, list[Job]]()
        # A partial gang that went first could take the room of victims, and a preemptor would
        # then evict again.
        for job in self._shares.in_order(self._planner.jobs, partial_first=False):
            if job.key in self._displaced:
                continue
            binding, _ = self._starvation.against(self._session, self._shares, job)
            if (shape := (self._shape(job), *(item.claim for item in binding))) in infeasible:
                infeasible[shape].append(job)
                continue
            with behind(self._shares, job, binding) as later:
                if (plan := self._plan(later)).assignments:
                    joint.steps.append(self._apply(later, plan))
                else:
                    infeasible[shape] = [job]
        if self._displaced:
            joint.passed_over = self._search.passed_over()
        if names_budgets and infeasible and self._search.has_met_budget:
            joint.budgets = self._forbidding_budgets(infeasible.values())
        if unprotected and infeasible:
            self._search = self._search_among(unprotected())
            joint.blocked = [(alike, self._plan(alike[0])) for alike in infeasible.values()]
        return joint

    def _forbidding_budgets(self, infeasible: Collection[list[Job]]) -> dict[str, set[str]]:
        strict, budgets = self._search, {}
        self._search = self._search_among(self._victims, ignores_budgets=True)
        for alike in infeasible:
            if keys := strict.forbidding_budgets(self._plan(alike[0]).victims):
                budgets.update({job.key: keys for job in alike})
        return budgets

    def entitled_count(self, job: Job) -> int:
        """Return for how many of its pods a job would find victims if it came first."""
        if (shape := self._shape(job)) not in self._entitled_counts:
            job, reasons = self._evicting(job)
            plans = (self._search.plan(job, reason, reasons) for reason in reasons)
            self._entitled_counts[shape] = max((plan.entitled for plan in plans), default=0)
        return self._entitled_counts[shape]

    def _evicting(self, job: Job) -> tuple[Job, Sequence[EvictionReason]]:
        """Return the job with only the pods that may evict, and the allowed kinds of eviction."""
        if waiting := self._planner.patient:
            job = replace(job, pending=tuple(t for t in job.pending if t.pod.uid not in waiting))
        may_evict = job.pending and all(task.pod.spec.may_preempt for task in job.pending)
        return job, self._session.input.evicts_for(job) if may_evict else ()

    def _plan(self, job: Job) -> PreemptionPlan:
        is_freeing = self._reservations.leaving or self._displaced
        may_fit = is_freeing and not self._has_no_device(job)
        best = self._search.attempt(job) if may_fit else PreemptionPlan()
        job, reasons = self._evicting(job)
        for reason in reasons:
            if len(best.assignments) < len(job.pending):
                best = max(
                    best, self._search.plan(job, reason, reasons), key=lambda p: len(p.assignments)
                )
        return best

    def _has_no_device(self, job: Job) -> bool:
        """Return whether all devices are taken, as between two steps of a large scale-out."""
        session = self._session
        if keeps_room(session, job) or not all(t.count for t in job.pending):
            return False
        total, free = session.account(share_resource(job)).amounts()
        if not total.any() or (free > 0).any():
            return False
        # A ResourceClaim may get a device that is shared, or has a taint.
        claiming = (task for task in job.pending if task.pod.spec.device_claims)
        return not any(len(session.candidates(job, task)) for task in claiming)

    def _apply(self, job: Job, plan: PreemptionPlan) -> Step:
        entitled = plan.entitled
        plan, moved = self._with_displaced(job, plan)
        released = self._search.apply(job, plan)
        # A victim may have no tasks, and later jobs must still try the room that it leaves.
        self._displaced.update(victim.job.key for victim in plan.victims)
        self._vacated.update(task.pod.node_name for _, task in released)
        # Capacity that frees up by itself is not reserved: a restarting job may want it back.
        is_reserved = bool(plan.victims) or (
            any(item.node in self._vacated for item in plan.assignments)
            and not self._leaves_home(job, plan)
        )
        if is_reserved:
            self._starvation.jobs.pop(job.key, None)
            self._reservations.reserve(job, plan.assignments, released)
        return Step(
            job=job,
            plan=plan,
            released=released,
            moved=moved,
            is_reserved=is_reserved,
            entitled=entitled,
        )

    def _leaves_home(self, job: Job, plan: PreemptionPlan) -> bool:
        """Return whether an evicted gang would move, which it decides only once nodes are free."""
        is_evicted = job.minimum > 1 and job.key in self._session.history.evicted.homes
        return is_evicted and any(item.miss is MissReason.NODE_BUSY for item in plan.assignments)

    def _with_displaced(self, job: Job, plan: PreemptionPlan) -> tuple[PreemptionPlan, list[str]]:
        """Plan this cycle's placed pods again, if the evictions free their previous nodes too."""
        session = self._session
        assigned = filter(None, (session.assignments.get(task.pod.uid) for task in job.running))
        displaced = [item for item in assigned if item.miss is MissReason.NODE_BUSY]
        # The pods that still start now must reach the minimum by themselves.
        if (
            not (displaced and plan.victims)
            or job.minimum > 1
            or session.policy(job).block_size > 1
        ):
            return plan, []
        tasks = [item.task for item in displaced]
        session.fork()
        for task in tasks:
            session.release(task.pod.uid)
        self._shares.charge(job, tasks, -1)
        whole = replace(unplaced(session, session.jobs[job.key]), claims=job.claims)
        joint = self._search.attempt(whole, plan.victims)
        if quality(joint.assignments) > quality((*plan.assignments, *displaced)):
            session.commit()
            return joint, [task.pod.uid for task in tasks]
        session.revert()
        self._shares.charge(job, tasks)
        return plan, []

    def _shape(self, job: Job) -> Hashable:
        """Return a key that is equal for jobs which the same evictions would help."""
        if job.running or job.role_minimums:
            return job.key
        kinds = tuple([self._session.evaluate(job, task) for task in job.pending])
        policy = repr(self._session.policy(job)), *self._session.input.evicts_for(job)
        size = job.minimum, job.pending[0].pod.spec, job.group and job.group.min_resources
        waits = sum(task.pod.uid in self._planner.patient for task in job.pending)
        rank = job.queue, job.priority, runs_service(job)
        return rank, size, required_count(job), kinds, policy, waits
