"""Places pods and gangs so that each gang gets its minimum or nothing.

All pods are first placed without regard to gangs, which is enough if every gang reaches its
minimum. Otherwise, gangs that would not fit even alone are dropped. The other unmet gangs are
placed atomically, in priority and input order, and their surplus pods join the pods that follow. A
gang that must share a topology domain is always placed atomically.
"""

from collections.abc import Callable, Hashable, Iterable, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.engine.gang_planning.domains import DomainTarget, colocated
from springtide.engine.gang_planning.tally import is_met, required_pods, without
from springtide.engine.gang_planning.target import (
    PlacementTarget,
    alternatives,
    equivalence_key,
    has_alternatives,
    trial,
)
from springtide.engine.gang_planning.topology import TopologySearch
from springtide.model.gang import Gang
from springtide.model.pod import Pod

GangId = tuple[str, str, str]

ATTEMPTS_MAX: Final = 2
"""Passes that add newly unmet gangs to the atomic set before all gangs become atomic."""


class GangAllocation(msgspec.Struct, frozen=True):
    """Unplaced pods in priority order, and unmet gangs, whose pods are not in `unplaced`.

    Nor are the surplus pods of a gang with a topology constraint: `TopologySearch` finds those.
    """

    unplaced: tuple[Pod, ...]
    unmet: tuple[Gang, ...] = ()


def allocate_gangs(
    pods: Sequence[Pod],
    gangs: Sequence[Gang],
    target: PlacementTarget,
    *,
    probe: Callable[[Sequence[Pod]], tuple[Pod, ...]] | None = None,
) -> GangAllocation:
    """Place the pods, giving each gang at least its minimum or nothing.

    `probe` places pods like the target, but may leave out those that cannot affect a gang.
    """
    if not gangs:
        return GangAllocation(target.place(pods))
    target.fork()
    # A colocated gang may cause a scale-up in one domain although it fits another. With such a
    # gang, this pass only finds the others that fall short.
    confined = {gang.identity for gang in gangs if gang.topology or colocated(gang)}
    unplaced = probe(pods) if probe and confined else target.place(pods)
    uids = {pod.uid for pod in unplaced}
    if unmet := [gang for gang in gangs if gang.identity in confined or not is_met(gang, uids)]:
        target.revert()
        atomic = unmet + _partial(gangs, uids, target)
        # A gang that got its minimum beside all other pods need not be tried alone.
        doubtful = [gang for gang in unmet if gang.topology or not is_met(gang, uids)]
        return _GangAllocator(pods, gangs, target).run(atomic, doubtful)
    if not (partial := _partial(gangs, uids, target)):
        target.commit()
        return GangAllocation(unplaced)
    target.revert()
    target.fork()
    packed = _GangAllocator(pods, gangs, target).run(partial, ())
    if not packed.unmet and len(packed.unplaced) < len(unplaced):
        target.commit()
        return packed
    target.revert()
    return GangAllocation(target.place(pods))


def _partial(gangs: Iterable[Gang], unplaced: set[str], target: PlacementTarget) -> list[Gang]:
    """Return the gangs that have their minimum, and whose other pods may fit in another order."""
    return [
        gang
        for gang in gangs
        if any(pod.uid in unplaced for pod in gang.pods)
        if not gang.topology and is_met(gang, unplaced) and has_alternatives(gang, target)
    ]


def retry_gangs(previous: GangAllocation, target: PlacementTarget) -> GangAllocation:
    """Retry the unmet gangs after capacity was added."""
    unplaced, unmet = previous.unplaced, []
    for gang in previous.unmet:
        others = try_gang(gang, target)
        if others is None:
            unmet.append(gang)
        else:
            unplaced = (*unplaced, *target.place(others))
    return GangAllocation(unplaced, tuple(unmet))


def _unmet(gangs: Iterable[Gang], unplaced: Iterable[Pod]) -> list[Gang]:
    uids = {pod.uid for pod in unplaced}
    return [gang for gang in gangs if not is_met(gang, uids)]


class _GangAllocator:
    """Finds the gangs that must be placed atomically."""

    def __init__(self, pods: Sequence[Pod], gangs: Sequence[Gang], target: PlacementTarget) -> None:
        self.target = target
        self.gangs = gangs
        self.ordered = sorted(pods, key=lambda pod: -pod.spec.priority)
        self.gang_by_uid = {pod.uid: gang for gang in gangs for pod in gang.pods}

    def run(self, unmet: Sequence[Gang], doubtful: Sequence[Gang]) -> GangAllocation:
        infeasible = self._infeasible(doubtful)
        atomic = {gang.identity for gang in unmet} - infeasible
        feasible = {gang.identity for gang in self.gangs} - infeasible
        for _ in range(ATTEMPTS_MAX):
            self.target.fork()
            result = _AllocationPass(self, infeasible, atomic).run()
            newly_unmet = {gang.identity for gang in result.unmet} - infeasible - atomic
            if not newly_unmet:
                self.target.commit()
                return result
            self.target.revert()
            atomic |= newly_unmet
        return _AllocationPass(self, infeasible, feasible).run()

    def _infeasible(self, unmet: Sequence[Gang]) -> set[GangId]:
        """Return the gangs that would not get their minimum even if they came first."""
        is_infeasible: dict[Hashable, bool] = {}
        infeasible: set[GangId] = set()
        for gang in unmet:
            key = equivalence_key(gang, self.target)
            if key not in is_infeasible:
                with trial(self.target):
                    is_infeasible[key] = try_gang(gang, self.target) is None
            if is_infeasible[key]:
                infeasible.add(gang.identity)
        return infeasible


class _AllocationPass:
    """One pass over all pods and gangs."""

    def __init__(
        self, allocator: _GangAllocator, infeasible: set[GangId], atomic: set[GangId]
    ) -> None:
        self.allocator = allocator
        self.target = allocator.target
        self.infeasible = infeasible
        self.atomic = atomic
        self.pending: list[Pod] = []
        self.unplaced: list[Pod] = []
        self.failed: set[Hashable] = set()
        self.rejected: list[Gang] = []

    def run(self) -> GangAllocation:
        seen: set[GangId] = set()
        for pod in self.allocator.ordered:
            gang = self.allocator.gang_by_uid.get(pod.uid)
            if gang is None:
                self.pending.append(pod)
            elif gang.identity not in seen:
                seen.add(gang.identity)
                self._add_gang(gang)
        self._place_pending()
        if self.target.has_cross_node_effects:
            # Later placements may have made a rejected gang feasible.
            retries, self.rejected = self.rejected, []
            for gang in retries:
                self._place_atomically(gang)
            self._place_pending()
        return self._result()

    def _add_gang(self, gang: Gang) -> None:
        if gang.identity in self.infeasible:
            self.rejected.append(gang)
        elif gang.identity in self.atomic:
            self._place_atomically(gang)
        else:
            self.pending.extend(gang.pods)

    def _place_atomically(self, gang: Gang) -> None:
        self._place_pending()
        key = equivalence_key(gang, self.target)
        unplaced = None if key in self.failed else try_gang(gang, self.target)
        if unplaced is not None:
            self.pending.extend(unplaced)
            return
        self.rejected.append(gang)
        if not self.target.has_cross_node_effects:
            # Placements only consume capacity, so equivalent gangs will fail too.
            self.failed.add(key)

    def _place_pending(self) -> None:
        if self.pending:
            self.unplaced.extend(self.target.place(self.pending))
            self.pending = []

    def _result(self) -> GangAllocation:
        rejected = {gang.identity for gang in self.rejected}
        others = (gang for gang in self.allocator.gangs if gang.identity not in rejected)
        unmet = rejected.union(gang.identity for gang in _unmet(others, self.unplaced))
        unplaced = {pod.uid for pod in self.unplaced}
        return GangAllocation(
            unplaced=tuple(pod for pod in self.allocator.ordered if pod.uid in unplaced),
            unmet=tuple(gang for gang in self.allocator.gangs if gang.identity in unmet),
        )


def try_gang(gang: Gang, target: PlacementTarget) -> tuple[Pod, ...] | None:
    """Place at least a gang's minimum and return its other pods, or roll back and return None."""
    if gang.topology is not None:
        assert isinstance(target, DomainTarget)
        # Its other pods must not be placed anywhere else.
        return () if TopologySearch(gang, target).place() else None
    if len(required_pods(gang)) == len(gang.pending) or not has_alternatives(gang, target):
        return _try_minimum(gang, target)
    # The places that suit the minimum may leave no room for the rest, although all could fit.
    target.fork()
    others = _try_minimum(gang, target)
    if others is not None and not target.place(others):
        target.commit()
        return ()
    target.revert()
    if others is None:
        return None
    whole = replace(gang, minimum=gang.scheduled_count + len(gang.pending))
    return _try_minimum(gang, target) if _try_minimum(whole, target) is None else ()


def _try_minimum(gang: Gang, target: PlacementTarget) -> tuple[Pod, ...] | None:
    needed = required_pods(gang)
    for place in alternatives(gang, target):
        others = without(gang.pods, needed)
        target.fork()
        unplaced = place(needed)
        if unplaced and others:
            # Surplus pods may fit where the first choices did not.
            others = place(others)
        unplaced = (*unplaced, *others)
        if is_met(gang, {pod.uid for pod in unplaced}):
            target.commit()
            return unplaced
        target.revert()
    return None
