"""Determines how much of an unmet gang would fit."""

from collections.abc import Callable

import msgspec

from springtide.engine.gang_planning.domains import Placer
from springtide.engine.gang_planning.tally import GangTally, required_pods, tally, without
from springtide.engine.gang_planning.target import (
    PlacementTarget,
    alternatives,
    has_alternatives,
    trial,
)
from springtide.model.gang import Gang
from springtide.model.pod import Pod


class GangShortfall(msgspec.Struct, frozen=True, kw_only=True):
    """A partial placement. `unplaced` has the pods that do not fit, required ones first."""

    tally: GangTally
    unplaced: tuple[Pod, ...]


def shortfall(gang: Gang, target: PlacementTarget) -> GangShortfall:
    """Return the gang's shortfall, leaving the target unchanged."""
    return explain_shortfall(gang, target, lambda result: result)


def explain_shortfall[ResultT](
    gang: Gang, target: PlacementTarget, explain: Callable[[GangShortfall], ResultT]
) -> ResultT:
    """Call `explain` while the gang is partially placed, then roll back."""
    with trial(target):
        return explain(place_partially(gang, target))


def place_partially(gang: Gang, target: PlacementTarget) -> GangShortfall:
    """Place as many of the gang's pods as fit, required ones first."""
    place = _best_placer(gang, target)
    unplaced = _place(gang, place)
    if unplaced and place != target.place:
        # Explanations need pods that fit nowhere, not only nowhere in that domain.
        unplaced = target.place(unplaced)
    return GangShortfall(tally=tally(gang, {pod.uid for pod in unplaced}), unplaced=unplaced)


def _best_placer(gang: Gang, target: PlacementTarget) -> Placer:
    """Return the first placer with the fewest missing pods."""
    if not has_alternatives(gang, target):
        return target.place
    results: list[tuple[int, Placer]] = []
    for place in alternatives(gang, target):
        with trial(target):
            missing = tally(gang, {pod.uid for pod in _place(gang, place)}).missing
        if not missing:
            return place
        results.append((missing, place))
    return min(results, key=lambda result: result[0])[1]


def _place(gang: Gang, place: Placer) -> tuple[Pod, ...]:
    needed = required_pods(gang)
    unplaced = place(needed)
    others = without(gang.pods, needed)
    return (*unplaced, *place(others)) if others else unplaced
