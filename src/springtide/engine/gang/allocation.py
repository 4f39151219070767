"""Places pods and gangs so that each gang gets its minimum or nothing.

All pods are first placed without regard to gangs, which is enough if every gang reaches its
minimum. Otherwise, gangs that would not fit even alone are dropped. The other unmet gangs are
placed atomically, in priority and input order, and their surplus pods join the pods that follow. A
gang that must share a topology domain is always placed atomically.
"""

from collections.abc import Hashable, Iterable, Sequence
from typing import Final

import msgspec

from springtide.engine.gang.domains import colocated
from springtide.engine.gang.tally import is_met, required_pods, without
from springtide.engine.gang.target import PlacementTarget, alternatives, equivalence_key, trial
from springtide.model.gang import Gang
from springtide.model.pod import Pod

GangId = tuple[str, str, str]

ATTEMPTS_MAX: Final = 2
"""Passes that add newly unmet gangs to the atomic set before all gangs become atomic."""


class GangAllocation(msgspec.Struct, frozen=True):
    """Unplaced pods in priority order, and unmet gangs, whose pods are not in `left`."""

    left: tuple[Pod, ...]
    unmet: tuple[Gang, ...] = ()


def allocate_gangs(
    pods: Sequence[Pod], gangs: Sequence[Gang], ground: PlacementTarget
) -> GangAllocation:
    """Place the pods, giving each gang at least its minimum or nothing."""
    if not gangs:
        return GangAllocation(ground.place(pods))
    ground.fork()
    left = ground.place(pods)
    uids = {pod.uid for pod in left}
    # A colocated gang may have caused a scale-up in one domain although it fits another.
    unmet = [gang for gang in gangs if not is_met(gang, uids) or colocated(gang)]
    if not unmet:
        ground.commit()
        return GangAllocation(left)
    ground.revert()
    return _GangAllocator(pods, gangs, ground).run(unmet)


def retry_gangs(settled: GangAllocation, ground: PlacementTarget) -> GangAllocation:
    """Retry the unmet gangs after capacity was added."""
    left, unmet = settled.left, []
    for gang in settled.unmet:
        others = try_gang(gang, ground)
        if others is None:
            unmet.append(gang)
        else:
            left = (*left, *ground.place(others))
    return GangAllocation(left, tuple(unmet))


def _unmet(gangs: Iterable[Gang], left: Iterable[Pod]) -> list[Gang]:
    uids = {pod.uid for pod in left}
    return [gang for gang in gangs if not is_met(gang, uids)]


class _GangAllocator:
    """Finds the gangs that must be placed atomically."""

    def __init__(self, pods: Sequence[Pod], gangs: Sequence[Gang], ground: PlacementTarget) -> None:
        self.ground = ground
        self.gangs = gangs
        self.ordered = sorted(pods, key=lambda pod: -pod.spec.priority)
        self.of_pod = {pod.uid: gang for gang in gangs for pod in gang.pods}

    def run(self, unmet: Sequence[Gang]) -> GangAllocation:
        infeasible = self._hopeless(unmet)
        atomic = {gang.identity for gang in unmet} - infeasible
        feasible = {gang.identity for gang in self.gangs} - infeasible
        for _ in range(ATTEMPTS_MAX):
            self.ground.fork()
            result = _AllocationPass(self, infeasible, atomic).run()
            newly_unmet = {gang.identity for gang in result.unmet} - infeasible - atomic
            if not newly_unmet:
                self.ground.commit()
                return result
            self.ground.revert()
            atomic |= newly_unmet
        return _AllocationPass(self, infeasible, feasible).run()

    def _hopeless(self, unmet: Sequence[Gang]) -> set[GangId]:
        """Return the gangs that would not get their minimum even if they came first."""
        known: dict[Hashable, bool] = {}
        found: set[GangId] = set()
        for gang in unmet:
            key = equivalence_key(gang, self.ground)
            if key not in known:
                with trial(self.ground):
                    known[key] = try_gang(gang, self.ground) is None
            if known[key]:
                found.add(gang.identity)
        return found


class _AllocationPass:
    """One pass over all pods and gangs. Gangs in `by_turns` are placed atomically."""

    def __init__(
        self, settling: _GangAllocator, hopeless: set[GangId], by_turns: set[GangId]
    ) -> None:
        self.settling = settling
        self.ground = settling.ground
        self.hopeless = hopeless
        self.by_turns = by_turns
        self.waiting: list[Pod] = []
        self.left: list[Pod] = []
        self.failed: set[Hashable] = set()
        self.refused: list[Gang] = []

    def run(self) -> GangAllocation:
        seen: set[GangId] = set()
        for pod in self.settling.ordered:
            gang = self.settling.of_pod.get(pod.uid)
            if gang is None:
                self.waiting.append(pod)
            elif gang.identity not in seen:
                seen.add(gang.identity)
                self._take(gang)
        self._place_waiting()
        if self.ground.is_moving:
            # Later placements may have made a rejected gang feasible.
            again, self.refused = self.refused, []
            for gang in again:
                self._take_turn(gang)
            self._place_waiting()
        return self._answer()

    def _take(self, gang: Gang) -> None:
        if gang.identity in self.hopeless:
            self.refused.append(gang)
        elif gang.identity in self.by_turns:
            self._take_turn(gang)
        else:
            self.waiting.extend(gang.pods)

    def _take_turn(self, gang: Gang) -> None:
        self._place_waiting()
        key = equivalence_key(gang, self.ground)
        left = None if key in self.failed else try_gang(gang, self.ground)
        if left is not None:
            self.waiting.extend(left)
            return
        self.refused.append(gang)
        if not self.ground.is_moving:
            # Placements only consume capacity, so equivalent gangs will fail too.
            self.failed.add(key)

    def _place_waiting(self) -> None:
        if self.waiting:
            self.left.extend(self.ground.place(self.waiting))
            self.waiting = []

    def _answer(self) -> GangAllocation:
        rejected = {gang.identity for gang in self.refused}
        others = (gang for gang in self.settling.gangs if gang.identity not in rejected)
        unmet = rejected.union(gang.identity for gang in _unmet(others, self.left))
        left = {pod.uid for pod in self.left}
        return GangAllocation(
            left=tuple(pod for pod in self.settling.ordered if pod.uid in left),
            unmet=tuple(gang for gang in self.settling.gangs if gang.identity in unmet),
        )


def try_gang(gang: Gang, ground: PlacementTarget) -> tuple[Pod, ...] | None:
    """Place a gang's minimum and return its other pods, or roll back and return None."""
    needed = required_pods(gang)
    for place in alternatives(gang, ground):
        others = without(gang.pods, needed)
        ground.fork()
        left = place(needed)
        if left and others:
            # Surplus pods may fit where the first choices did not.
            others = place(others)
        left = (*left, *others)
        if is_met(gang, {pod.uid for pod in left}):
            ground.commit()
            return left
        ground.revert()
    return None
