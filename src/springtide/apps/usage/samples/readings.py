"""What the samples of a card say about the device that it is matched with."""

from collections.abc import Mapping
from typing import Final

import msgspec
import numpy as np

from springtide.apps.usage.samples.activity import COVERED, QUIET_S_MIN, Activity, activity
from springtide.apps.usage.samples.history import History, MeasuredCard

Cards = tuple[MeasuredCard, ...]
"""A card, or the parts of one that the cluster counts as one device."""
_STRAY_STEPS_MIN: Final = 3
"""Less work without a holder may be the GPU Operator's validation of the node."""


class Reading(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """What was measured on one device, since its first pod started.

    Unless it `is_certain`, the card is one of the node's, but its pods may be on another.
    `starts_s` are those of its pods. `idle_pods` do nothing on a card that works for others.
    A free device `is_stray` if it is in use. It last did work of no known pod `unexplained_s` ago.
    """

    cards: Cards
    activity: Activity
    is_certain: bool = True
    starts_s: Mapping[str, float] = {}
    idle_pods: Mapping[str, Activity] = {}
    is_stray: bool = False
    unexplained_s: float | None = None


def held_reading(
    history: History, cards: Cards, starts_s: Mapping[str, float], *, has_mps: bool
) -> Reading:
    """Return the reading of a device that these pods have held since these times."""
    first_s, last_s = min(starts_s.values()), max(starts_s.values())
    only_pod = next(iter(starts_s)) if len(starts_s) == 1 else ""
    measured = activity(history, cards, first_s, only_pod)
    is_quiet = measured.is_unused or not measured.has_worked
    if is_quiet and last_s > first_s:
        # The newest pod may be about to work.
        newest = activity(history, cards, last_s)
        if not measured.has_worked or newest.observed_s < QUIET_S_MIN:
            measured = newest
    idle_pods = {}
    if not is_quiet and len(starts_s) > 1 and not has_mps:
        for pod, start_s in starts_s.items():
            if idle := _idle_share(history, cards, pod, start_s):
                idle_pods[pod] = idle
    return Reading(cards=cards, activity=measured, starts_s=starts_s, idle_pods=idle_pods)


def _idle_share(history: History, cards: Cards, pod: str, start_s: float) -> Activity | None:
    """Return a card's activity since a pod's start or last work, if the pod counts as idle."""
    if not (parts := [card.pods[pod] for card in cards if pod in card.pods]):
        return None
    own, window = np.fmax.reduce(parts), history.window
    if len(worked := np.flatnonzero(own > 0)):
        own, stop_s = own[worked[-1] :], window.start_s + (int(worked[-1]) + 1) * window.step_s
        if stop_s > history.now_s - QUIET_S_MIN:
            return None
        start_s = max(start_s, stop_s)
    measured = activity(history, cards, start_s)
    # An exporter that names one pod for each card may name this one only now and then.
    named_s = np.count_nonzero(own == 0) * window.step_s
    return measured if measured.is_enough and named_s >= COVERED * measured.observed_s else None


def free_reading(history: History, cards: Cards, *, names_holders: bool, is_older: bool) -> Reading:
    """Return the reading of a device that no pod holds.

    Unless the source `names_holders`, past work may be that of a pod that has ended.
    """
    measured, steps = activity(history, cards, 0.0), max(map(_unexplained_steps, cards))
    if names_holders:
        has_just_ended = any(card.is_named[-1] and not card.pods for card in cards)
        is_stray = steps >= _STRAY_STEPS_MIN or (measured.works_now and not has_just_ended)
    else:
        is_stray = measured.works_now and not is_older
    unexplained_s = measured.last_work_s if steps else None
    return Reading(cards=cards, activity=measured, is_stray=is_stray, unexplained_s=unexplained_s)


def _unexplained_steps(card: MeasuredCard) -> int:
    """Count the steps in which a card has worked since a pod was last named on it."""
    named = np.flatnonzero(card.is_named)
    # A card's value may lag behind the end of its pod.
    first = int(named[-1]) + 2 if len(named) else 0
    return int(np.count_nonzero(card.work[first:] > 0))
