"""Finds the victims whose eviction lets a job start: preempt within a queue, reclaim across.

The job's own policy evaluates every trial, so topology and devices count as they do in allocation.
Victims are added in order of cost until the job fits, and then spared where it still fits.
"""

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Callable, Container, Hashable, Iterable, Iterator, Sequence
from heapq import merge
from itertools import islice
from math import inf
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.engine.gang_scheduler.allocate import missing_pods, required_first
from springtide.engine.gang_scheduler.min_resources import (
    keep,
    keeps_room,
    kept,
    release_kept,
    start_job,
)
from springtide.engine.gang_scheduler.queues import (
    QueueShares,
    requested,
    share_resource,
    unused_minimum,
)
from springtide.engine.gang_scheduler.reclaim import (
    Entitlement,
    Loss,
    ReclaimRules,
    may_be_preempted,
)
from springtide.engine.gang_scheduler.reservations import Reservations
from springtide.engine.gang_scheduler.services import (
    has_independent_replicas,
    is_service,
    runs_service,
)
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.gang_scheduler.teams import TeamUsage, Turns
from springtide.engine.gang_scheduler.victims import Victim, order_victims, tasks_of
from springtide.engine.scheduler.preemption.budgets import EvictionBudgets
from springtide.model.gang import VOLCANO_GENERATED_PREFIX
from springtide.model.gang_job import Assignment, EvictionReason, Job, Task
from springtide.model.pod import Pod

_SPARING_PLACEMENTS_MAX: Final = 4096
"""The limit on the pods placed in trials that spare single victims, per job."""
_NO_LOSS: Final = Loss()

_Filter = Callable[[Victim], object]


class PreemptionPlan(msgspec.Struct, frozen=True):
    """Where a job's pods go once the `victims` have left. The job evicts for `entitled` pods."""

    assignments: tuple[Assignment, ...] = ()
    victims: Sequence[Victim] = ()
    entitled: int = 0


def required_count(job: Job) -> int:
    """Return for how many pending pods a job may evict: as in Volcano, those of its minimum.

    A service may evict for every replica. So may bare pods, and a job without a stated minimum.
    """
    group, pod = job.group, job.pending[0].pod
    is_stated = group and group.minimum and not group.name.startswith(VOLCANO_GENERATED_PREFIX)
    if is_service(pod) or (job.minimum == 1 and not (is_stated and pod.owner)):
        return len(job.pending)
    resource, lacking, count = share_resource(job), unused_minimum(job), 0
    for task in required_first(job, job.pending):
        count += lacking > 0
        lacking -= requested((task,), resource)
    return max(count, missing_pods(job, ()))


class VictimSearch:
    """Searches for one job's victims at a time, in a session without the terminating pods.

    `has_met_budget` is set once a PodDisruptionBudget has ruled out a victim.
    """

    def __init__(
        self,
        session: Session,
        shares: QueueShares,
        rules: ReclaimRules,
        reservations: Reservations,
        victims: Sequence[Victim],
        *,
        teams: TeamUsage | None,
        ignores_budgets: bool = False,
    ) -> None:
        self._session = session
        self._shares = shares
        self._victims = victims
        self._rules = rules
        self._reservations = reservations
        self._queues = frozenset(victim.job.queue for victim in victims)
        self._on_row: dict[int, list[Victim]] = defaultdict(list)
        for victim in victims:
            for row in victim.rows:
                self._on_row[row].append(victim)
        self._orders: dict[Hashable, dict[Victim, None]] = {}
        self._turns: dict[Hashable, Turns] = {}
        self._teams = teams
        self._budgets = EvictionBudgets(() if ignores_budgets else session.input.budgets)
        self.has_met_budget = False
        self._evicted: list[Pod] = []

    def plan(
        self, job: Job, reason: EvictionReason, allowed: Container[EvictionReason]
    ) -> PreemptionPlan:
        """Return the plan that starts the most pods, which is empty if no eviction helps.

        `reason` is the kind of eviction to try, and is one of the kinds `allowed` for the job.
        """
        best = PreemptionPlan()
        for entitlement in self._entitlements(job, reason, allowed):
            if entitlement.queues and entitlement.count > len(best.assignments):
                plan = self._pursue(entitlement)
                if len(plan.assignments) > len(best.assignments):
                    best = replace(plan, entitled=min(entitlement.count, len(plan.assignments)))
            if len(best.assignments) == len(job.pending):
                break
        return best

    def passed_over(self) -> set[Victim]:
        """Return the victims that the plans so far could choose from, and did not take."""
        return set().union(*self._orders.values())

    def forbidding_budgets(self, victims: Iterable[Victim]) -> set[str]:
        """Return the keys of the PodDisruptionBudgets that forbid evicting these victims too."""
        pods = self._evicted + self._budgeted(self._placed(victims))
        permitted = {pod.uid for pod in self._budgets.permitted(pods)}
        denied = (pod for pod in pods if pod.uid not in permitted)
        return {budget.key for pod in denied for budget in self._budgets.required_budgets(pod)}

    def _entitlements(
        self, job: Job, reason: EvictionReason, allowed: Container[EvictionReason]
    ) -> Iterable[Entitlement]:
        count = required_count(job)
        if reason is EvictionReason.RECLAIM:
            also_preempts = EvictionReason.PREEMPT in allowed
            return self._rules.entitlements(job, count, self._queues, also_preempts=also_preempts)
        return [Entitlement(job, count, frozenset({job.queue}), may_be_preempted)]

    def attempt(self, job: Job, victims: Sequence[Victim] = ()) -> PreemptionPlan:
        """Return the placement that a job would get once these victims left. Changes nothing."""
        with self._session.trial():
            released = self._release(victims)
            placed, _ = start_job(self._session, self._shares, job, explain=False)
            for owner, task in released:
                self._shares.charge(owner, (task,))
        return PreemptionPlan(placed, victims) if placed else PreemptionPlan()

    def apply(self, job: Job, plan: PreemptionPlan) -> list[tuple[Job, Task]]:
        """Give the victims' capacity to the job, and return the tasks that lose it."""
        released = self._release(plan.victims)
        for assignment in plan.assignments:
            self._session.assume(assignment)
        tasks = [item.task for item in plan.assignments]
        self._shares.charge(job, tasks)
        if keeps_room(self._session, job):
            keep(self._session, self._shares, job)
        self._rules.update(job, tasks)
        for owner, task in released:
            self._rules.update(owner, (task,))
        if self._teams:
            self._teams.charge(job, tasks)
            for owner, task in released:
                self._teams.charge(owner, (task,), -1)
        self._evicted += self._budgeted(released)
        for order in self._orders.values():
            for victim in plan.victims:
                order.pop(victim, None)
        return released

    def _pursue(self, entitlement: Entitlement) -> PreemptionPlan:
        if missing_pods(entitlement.job, entitlement.job.pending):
            return PreemptionPlan()
        job, reservations = entitlement.job, self._reservations
        plan = self._search_without(entitlement, lambda victim: reservations.goes_back(victim, job))
        # It takes a plan to tell which nodes the job would use.
        if reservations.wastes_evictions(plan.victims, plan.assignments):
            return self._search_without(entitlement, reservations.evicted_for)
        return plan

    def _search_without(self, entitlement: Entitlement, is_spared: _Filter) -> PreemptionPlan:
        plan = self._search(entitlement, self._candidates(entitlement, is_spared))
        # Limits apply last, or victims that turn out to be useless would use them up.
        if len(list(self._permitted(entitlement, plan.victims))) < len(plan.victims):
            return self._search(
                entitlement, self._permitted(entitlement, self._candidates(entitlement, is_spared))
            )
        return plan

    def _search(self, entitlement: Entitlement, candidates: Iterator[Victim]) -> PreemptionPlan:
        victims: list[Victim] = []
        job, best, too_few = entitlement.job, PreemptionPlan(), 0
        while len(best.assignments) < entitlement.count:
            tried = len(victims)
            victims = [*victims, *islice(candidates, max(tried, 1))]
            if len(victims) == tried:
                break
            plan = self.attempt(job, victims)
            if len(plan.assignments) > len(best.assignments):
                best, too_few = plan, tried
        if len(best.victims) <= 1:
            return best
        enough = bisect_left(
            range(len(best.victims)),
            min(len(best.assignments), entitlement.count),
            lo=too_few + 1,
            key=lambda count: len(self.attempt(job, victims[:count]).assignments),
        )
        return self._spare(entitlement, self.attempt(job, victims[:enough]))

    def _spare(self, entitlement: Entitlement, plan: PreemptionPlan) -> PreemptionPlan:
        job, needed = entitlement.job, min(len(plan.assignments), entitlement.count)

        def without(spared: set[Victim]) -> PreemptionPlan:
            smaller = self.attempt(job, [victim for victim in plan.victims if victim not in spared])
            return smaller if len(smaller.assignments) >= needed else plan

        rows = {item.holding.row for item in plan.assignments}
        if elsewhere := {victim for victim in plan.victims if rows.isdisjoint(victim.rows)}:
            plan = without(elsewhere)
        for victim in plan.victims[::-1][: _SPARING_PLACEMENTS_MAX // len(job.pending)]:
            plan = without({victim})
        return plan

    def _candidates(self, entitlement: Entitlement, is_spared: _Filter) -> Iterator[Victim]:
        session, job, task = self._session, entitlement.job, entitlement.job.pending[-1]
        order, turns = self._order(job, entitlement.queues)
        if not order:
            return
        kinds = {session.evaluate(job, job.pending[0]), session.evaluate(job, task)}

        def is_useful(victim: Victim) -> bool:
            if is_spared(victim):
                return False
            is_usable = any(not kind.is_excluded(row) for row in victim.rows for kind in kinds)
            return (
                is_usable and self._holds_capacity(victim) and entitlement.permits(victim, _NO_LOSS)
            )

        if (cheapest := next(filter(is_useful, order), None)) is None:
            return
        # A return to the previous node saves minutes, and a costlier victim may lose hours.
        work_max = cheapest.cost.work
        row_counts = Counter(
            victim
            for row in self._previous_rows(job)
            for victim in self._on_row.get(row, ())
            if victim in order and victim.cost.work <= work_max
        )
        on_previous = sorted(row_counts, key=lambda item: (item.cost, -row_counts[item]))

        def select(returning: Iterable[Victim], others: Iterable[Victim]) -> Iterator[Victim]:
            seen = set()
            for victim in merge(returning, others, key=lambda item: item.cost.tier):
                if victim in order and victim not in seen and is_useful(victim):
                    seen.add(victim)
                    yield victim

        if turns is None:
            yield from select(on_previous, order)
        else:
            yield from turns.reorder(select(on_previous, order), on_previous, select)

    def _previous_rows(self, job: Job) -> list[int]:
        """Return the previous nodes of the ranks that a job's unbound pods can take."""
        session = self._session
        rows = session.preference(job).rows
        if has_independent_replicas(job):
            bound = {task.rank for task in job.running if task.pod.node_name}
            return [row for rank, row in rows.items() if rank not in bound]
        # Pods that were placed in this cycle can still trade places with the pending ones.
        unbound = (task for task in job.running if task.pod.uid in session.assignments)
        return [rows[task.rank] for task in (*job.pending, *unbound) if task.rank in rows]

    def _order(self, job: Job, queues: frozenset[str]) -> tuple[dict[Victim, None], Turns | None]:
        resource = share_resource(job)
        amount = requested(job.pending[-1:], resource)
        below = job.priority if job.queue in queues else inf
        # Except for services, the entitlement has already chosen between the queues.
        by_queue = runs_service(job)
        key = (queues, below, resource, amount, by_queue)
        if key not in self._orders:
            victims = [
                victim
                for victim in self._victims
                if victim.job.queue in queues
                and victim.job.priority < below
                and self._holds_capacity(victim)
                and not self._exceeds_budgets([victim])
            ]
            order = order_victims(self._session, victims, resource, amount)
            self._orders[key] = dict.fromkeys(order)
            if self._teams:
                self._turns[key] = Turns(self._teams, order, by_queue=by_queue)
        return self._orders[key], self._turns.get(key)

    def _permitted(self, entitlement: Entitlement, victims: Iterable[Victim]) -> Iterator[Victim]:
        """Skip victims once their queue has lost what it borrowed, or a budget is used up."""
        lost: dict[str, Loss] = defaultdict(Loss)
        chosen: list[Victim] = []
        counted: set[str] = set()
        for victim in victims:
            loss = lost[victim.job.queue]
            if entitlement.permits(victim, loss) and not self._exceeds_budgets([*chosen, victim]):
                self._add_loss(loss, victim, counted)
                chosen.append(victim)
                yield victim

    def _add_loss(self, loss: Loss, victim: Victim, counted: set[str]) -> None:
        """Add what evicting a victim frees to its queue's `loss`, except for the `counted` uids."""
        for task in victim.tasks:
            if task.pod.uid not in counted and self._session.row_of(task) is not None:
                counted.add(task.pod.uid)
                loss.pods.update(task.amounts)
                if task.pod.node_name:
                    loss.bound.update(task.amounts)
        for holding in kept(self._session, victim.job) if victim.cost.stops_job else ():
            if holding.uid not in counted:
                counted.add(holding.uid)
                loss.kept.update(dict(holding.amounts))

    def _holds_capacity(self, victim: Victim) -> bool:
        if not victim.tasks:
            return bool(kept(self._session, victim.job))
        return any(self._session.row_of(task) is not None for task in victim.tasks)

    def _exceeds_budgets(self, victims: Iterable[Victim]) -> bool:
        if not self._session.input.budgets or not (pods := self._budgeted(self._placed(victims))):
            return False
        pods = self._evicted + pods
        is_exceeded = len(self._budgets.permitted(pods)) < len(pods)
        self.has_met_budget |= is_exceeded
        return is_exceeded

    def _budgeted(self, tasks: Iterable[tuple[Job, Task]]) -> list[Pod]:
        namespaces = {budget.namespace for budget in self._session.input.budgets}
        return [t.pod for _, t in tasks if t.pod.node_name and t.pod.namespace in namespaces]

    def _placed(self, victims: Iterable[Victim]) -> list[tuple[Job, Task]]:
        holdings = self._session.ledger.holdings
        return [pair for uid, pair in tasks_of(victims).items() if uid in holdings]

    def _release(self, victims: Sequence[Victim]) -> list[tuple[Job, Task]]:
        released = self._placed(victims)
        for job, task in released:
            # Volcano looks for no victims on a node that lacks the devices of a ResourceClaim.
            keeps_claims = self._session.input.is_behind_volcano and bool(task.pod.node_name)
            self._session.release(task.pod.uid, keeps_claims=keeps_claims)
            self._shares.charge(job, (task,), -1)
        for victim in victims:
            if victim.cost.stops_job:
                release_kept(self._session, self._shares, victim.job)
        return released
