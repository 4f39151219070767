"""Determines how much of an unmet gang would fit."""

from collections.abc import Callable
from typing import TypeVar

import msgspec

from springtide.engine.gang.domains import Placer
from springtide.engine.gang.tally import GangTally, required_pods, tally, without
from springtide.engine.gang.target import PlacementTarget, alternatives, trial
from springtide.model.gang import Gang
from springtide.model.pod import Pod

ResultT = TypeVar("ResultT")


class GangShortfall(msgspec.Struct, frozen=True, kw_only=True):
    """A partial placement. `left` has the pods that do not fit, required ones first."""

    tally: GangTally
    left: tuple[Pod, ...]


def shortfall(gang: Gang, ground: PlacementTarget) -> GangShortfall:
    """Return the gang's shortfall, leaving the target unchanged."""
    return explain_shortfall(gang, ground, lambda result: result)


def explain_shortfall(
    gang: Gang, ground: PlacementTarget, explain: Callable[[GangShortfall], ResultT]
) -> ResultT:
    """Call `explain` while the gang is partially placed, then roll back."""
    with trial(ground):
        return explain(place_partially(gang, ground))


def place_partially(gang: Gang, ground: PlacementTarget) -> GangShortfall:
    """Place as many of the gang's pods as fit, required ones first."""
    place = _best_placer(gang, ground)
    left = _place(gang, place)
    if left and place != ground.place:
        # Explanations need pods that fit nowhere, not only nowhere in that domain.
        left = ground.place(left)
    return GangShortfall(tally=tally(gang, {pod.uid for pod in left}), left=left)


def _best_placer(gang: Gang, ground: PlacementTarget) -> Placer:
    """Return the first placer with the fewest missing pods."""
    options = list(alternatives(gang, ground))
    if len(options) == 1:
        return options[0]
    missing: list[int] = []
    for place in options:
        with trial(ground):
            missing.append(tally(gang, {pod.uid for pod in _place(gang, place)}).missing)
        if not missing[-1]:
            break
    return options[missing.index(min(missing))]


def _place(gang: Gang, place: Placer) -> tuple[Pod, ...]:
    needed = required_pods(gang)
    left = place(needed)
    others = without(gang.pods, needed)
    return (*left, *place(others)) if others else left
