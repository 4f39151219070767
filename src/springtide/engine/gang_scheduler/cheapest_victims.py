"""Looks for victims that start the same pods as a `JointPlan`'s victims, and lose less work.

This is a bounded search of a covering knapsack. Counts of devices propose sets of victims, the
cheapest first, and the planner judges each set. So a wrong count can only cost a saving.
"""

import heapq
from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import partial
from itertools import accumulate, islice
from math import ceil, inf
from typing import Final, NamedTuple

import numpy as np
from msgspec.structs import replace

from springtide.base.resource_names import CPU
from springtide.engine.gang_scheduler.candidates import Candidates
from springtide.engine.gang_scheduler.joint_plan import EvictionPlanner, JointPlan
from springtide.engine.gang_scheduler.queues import ROUNDING, free_by_row, requested, share_resource
from springtide.engine.gang_scheduler.services import runs_service
from springtide.engine.gang_scheduler.session import Session
from springtide.engine.gang_scheduler.teams import losses
from springtide.engine.gang_scheduler.victims import Victim
from springtide.model.columns import Bool
from springtide.model.gang_job import Job

PLANS_MAX: Final = 32
PODS_MAX: Final = 2048
"""The limits on the plans that are tried in a cycle, and on the pods that they place or release."""
_BRANCHES_MAX: Final = 4096
_NEEDS_MAX: Final = 16
_SAVING_MIN: Final = 0.01


def cheapest_plan(
    planner: EvictionPlanner, plan: JointPlan, victims: Sequence[Victim]
) -> JointPlan:
    """Return the cheapest plan found. `victims` are all that are possible, in order of cost."""
    pods = sum(len(step.plan.assignments) + len(step.released) for step in plan.steps)
    if pods > PODS_MAX or not any(step.evicts for step in plan.steps):
        return plan
    possible = plan.victims | plan.passed_over
    search = _Search(planner, plan, [victim for victim in victims if victim in possible])
    plans_max = min(PLANS_MAX, PODS_MAX // pods)
    search.exchange(plans_max)
    if len(search.best.steps) > 1:
        search.spare(plans_max)
    search.best.passed_over = possible - search.best.victims
    return search.best


class _Need(NamedTuple):
    """A shortage: the `usable` nodes need room for `lacking` more pods that each request `size`.

    `rest` is what is left on each node, and is too little for such a pod.
    """

    resource: str
    size: int
    usable: Bool
    rest: Sequence[int]
    lacking: int

    def after(self, victims: Iterable[Victim], sign: int = 1) -> _Need:
        """Return the need once these victims have left or, with a `sign` of -1, are back."""
        rest, lacking = list(self.rest), self.lacking
        for victim in victims:
            for row, amount in self._freed(victim):
                places, rest[row] = divmod(rest[row] + sign * amount, self.size)
                lacking -= places
        return self._replace(rest=rest, lacking=lacking)

    def share(self, victim: Victim) -> float:
        """Return the most that a victim can contribute, in pods."""
        return sum(
            min(amount / (self.size - self.rest[row]), ceil(amount / self.size))
            for row, amount in self._freed(victim)
        )

    def _freed(self, victim: Victim) -> Iterator[tuple[int, int]]:
        for row, tasks in victim.rows.items():
            if self.usable[row]:
                yield row, requested(tasks, self.resource)


class _Search:
    def __init__(self, planner: EvictionPlanner, plan: JointPlan, victims: list[Victim]) -> None:
        self.best = plan
        self._victims = victims
        self._is_fair = _fairness(planner, plan, victims)
        self._entitled = Counter({step.job.key: step.entitled for step in plan.steps})
        self._planner = replace(planner, jobs=sorted(planner.jobs, key=self._order))
        self._needs = list(islice(_needs(planner.session, plan), _NEEDS_MAX))

    def exchange(self, plans_max: int) -> None:
        """Choose the victims of each tier again, the dearest tier first."""
        tier = self.best.cost[0][0]
        while self._needs:
            chosen, work = self.best.victims, dict(self.best.cost)[tier]
            given = {v for v in chosen if v.cost.tier > tier}
            given.update(v for v in self._victims if v.cost.tier < tier)
            needs = [need.after(given) for need in self._needs]
            choices = [v for v in self._victims if v.cost.tier == tier and self._is_fair([v])]
            covers = _covers(needs, choices, work * (1 - _SAVING_MIN))
            for cover in islice(filter(partial(_is_enough, needs), covers), plans_max):
                plans_max -= 1
                if self._try(given.union(cover)):
                    break
            lower = [other for other, _ in self.best.cost if other < tier]
            if not lower:
                return
            tier = lower[0]

    def spare(self, plans_max: int) -> None:
        """Drop the victims that a later job's victims have made needless, the dearest first."""
        chosen = self.best.victims
        needs = [need.after(chosen) for need in self._needs]
        for victim in reversed(self._victims):
            if victim not in chosen or any(n.after([victim], -1).lacking > 0 for n in needs):
                continue
            if self._try(chosen - {victim}):
                chosen = self.best.victims
                needs = [need.after(chosen) for need in self._needs]
            if not (plans_max := plans_max - 1):
                return

    def _order(self, job: Job) -> tuple[int, int]:
        """Sort the largest pods first, so that small ones fill in. Every preemptor must fit."""
        return -job.priority, -job.pending[-1].count if self._entitled[job.key] else 1

    def _try(self, victims: set[Victim]) -> bool:
        plan = self._planner.plan([victim for victim in self._victims if victim in victims])
        served = Counter({step.job.key: step.served for step in plan.steps})
        is_cheaper = served >= self._entitled and plan.cost < self.best.cost
        if is_better := is_cheaper and self._is_fair(plan.victims):
            self.best = plan
        return is_better


def _fairness(
    planner: EvictionPlanner, plan: JointPlan, victims: Sequence[Victim]
) -> Callable[[Iterable[Victim]], bool]:
    """Return a test that no team loses more than in a plan whose victims were chosen by turns."""
    if planner.teams:
        by_queue = any(runs_service(step.job) for step in plan.steps)
        lost = partial(losses, planner.teams, by_queue=by_queue)
        if len(lost(victims)) > 1:
            limits = lost(plan.victims)
            return lambda chosen: lost(chosen) <= limits
    return lambda _: True


def _needs(session: Session, plan: JointPlan) -> Iterator[_Need]:
    """Yield the preemptors' shortages: for each size of pod, on all usable nodes and by pool."""
    pods = Counter[tuple[str, int, Candidates]]()
    for step in plan.steps:
        resource = share_resource(step.job)
        for item in step.plan.assignments[: step.entitled]:
            if size := requested((item.task,), resource):
                pods[resource, size, session.evaluate(step.job, item.task)] += 1
    for resource in dict.fromkeys(name for name, _, _ in pods):
        free = free_by_row(session, resource, is_accelerator=resource != CPU)
        own = [(size, k.usable(), n) for (name, size, k), n in pods.items() if name == resource]
        masks = [usable for _, usable, _ in own]
        for pool in {m.tobytes(): m for m in (np.logical_or.reduce(masks), *masks)}.values():
            inside = [(size, n) for size, usable, n in own if not (usable & ~pool).any()]
            for size in sorted({size for size, _ in inside}):
                wanted = sum(other // size * count for other, count in inside)
                lacking = wanted - int((free // size) @ pool)
                yield _Need(resource, size, pool, (free % size).tolist(), lacking)


def _is_enough(needs: Iterable[_Need], victims: Collection[Victim]) -> bool:
    return all(need.after(victims).lacking <= 0 for need in needs)


class _Item(NamedTuple):
    """A victim, the work that it loses, and its `share` of the largest need, in pods."""

    victim: Victim
    work: int
    share: float


class _Branch(NamedTuple):
    """A choice among the first items. The fields are in the order by which the heap ranks them.

    `bound` is the least work that any completion loses. Among equal bounds, the branch with the
    fewest `undecided` items goes on. `taken` has the positions of the chosen items.
    """

    bound: int
    undecided: int
    taken: tuple[int, ...]
    work: int
    lacking: float


class _Knapsack:
    """The victims that help with any need, by rising work per pod of the largest need."""

    def __init__(self, needs: Sequence[_Need], victims: Sequence[Victim]) -> None:
        self.need = max(needs, key=lambda need: need.lacking * need.size)
        self.items: list[_Item] = []
        for victim in victims:
            if any(need.share(victim) for need in needs):
                share = self.need.share(victim) or ROUNDING
                self.items.append(_Item(victim, max(victim.cost.work, 1), share))
        self.items.sort(key=lambda item: item.work / item.share)
        self._work_before = list(accumulate((item.work for item in self.items), initial=0))
        self._share_before = list(accumulate((item.share for item in self.items), initial=0.0))

    def least_work(self, first: int, lacking: float) -> float:
        """Return what the items from `first` on would lose if victims could be evicted in part."""
        if lacking <= ROUNDING:
            return 0
        target = self._share_before[first] + lacking
        end = bisect_left(self._share_before, target - ROUNDING, lo=first + 1)
        if end > len(self.items):
            return inf
        last = self.items[end - 1]
        surplus = self._share_before[end] - target
        return self._work_before[end] - self._work_before[first] - surplus * last.work / last.share


def _covers(
    needs: Sequence[_Need], victims: Sequence[Victim], work_max: float
) -> Iterator[tuple[Victim, ...]]:
    """Yield the sets of victims that may free enough and lose less than `work_max`, cheapest first."""
    knapsack = _Knapsack(needs, victims)
    items = knapsack.items
    heap = [_Branch(bound=0, undecided=len(items), taken=(), work=0, lacking=knapsack.need.lacking)]
    for _ in range(_BRANCHES_MAX):
        if not heap:
            return
        branch = heapq.heappop(heap)
        position = len(items) - branch.undecided
        # A branch that has just left an item out has the same victims as its parent.
        is_new = position == 0 or position - 1 in branch.taken
        if is_new and branch.lacking <= ROUNDING:
            yield tuple(items[index].victim for index in branch.taken)
        if not branch.undecided:
            continue
        item = items[position]
        with_item = branch._replace(
            taken=(*branch.taken, position),
            work=branch.work + item.work,
            lacking=branch.lacking - item.share,
        )
        for child in (with_item, branch):
            bound = child.work + knapsack.least_work(position + 1, child.lacking)
            if bound < work_max:
                undecided = branch.undecided - 1
                heapq.heappush(heap, child._replace(bound=round(bound), undecided=undecided))
