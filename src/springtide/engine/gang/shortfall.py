"""What a gang lacks: how many of its pods would run beside everything else, and which fit nowhere."""

from collections.abc import Callable
from typing import TypeVar

import msgspec

from springtide.engine.gang.domains import Placer
from springtide.engine.gang.ground import Ground, alternatives, trial
from springtide.engine.gang.tally import Tally, first_needed, tally, without
from springtide.model.gang import Gang
from springtide.model.pod import Pod

Explained = TypeVar("Explained")


class Shortfall(msgspec.Struct, frozen=True, kw_only=True):
    """How far a gang gets on some ground; `left` are its pods that fit nowhere, those it needs first."""

    tally: Tally
    left: tuple[Pod, ...]


def shortfall(gang: Gang, ground: Ground) -> Shortfall:
    """Return how far the gang gets; nothing of it stays on the ground."""
    return explained(gang, ground, lambda lack: lack)


def explained(gang: Gang, ground: Ground, explain: Callable[[Shortfall], Explained]) -> Explained:
    """Return what `explain` makes of the shortfall while the pods that fit are still there."""
    with trial(ground):
        return explain(placed(gang, ground))


def placed(gang: Gang, ground: Ground) -> Shortfall:
    """Place what fits of the gang, the pods that it needs first, and return what is left."""
    place = _best_placer(gang, ground)
    left = _place(gang, place)
    if left and place != ground.place:
        # Explanations need pods that fit nowhere, not only nowhere in that domain.
        left = ground.place(left)
    return Shortfall(tally=tally(gang, {pod.uid for pod in left}), left=left)


def _best_placer(gang: Gang, ground: Ground) -> Placer:
    """Return the first way to place the gang that leaves it the least short."""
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
    needed = first_needed(gang)
    left = place(needed)
    others = without(gang.pods, needed)
    return (*left, *place(others)) if others else left
