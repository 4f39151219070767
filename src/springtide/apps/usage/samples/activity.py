"""What a card has done since a given time, and whether that is enough to judge it."""

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from functools import reduce
from math import isnan
from typing import Final

import msgspec
import numpy as np

from springtide.apps.usage.samples.history import History, MeasuredCard
from springtide.apps.usage.samples.queries import RECENT_S, Window
from springtide.apps.usage.samples.steps import Floats

HOUR_S: Final = 3600
OBSERVED_S_MIN: Final = 24 * HOUR_S
"""Loading data, or a night's pause, takes hours. Samples of a shorter window must cover it instead."""
QUIET_S_MIN: Final = 72 * HOUR_S
"""A service that is used on weekdays does nothing for a weekend."""
_RUN_GAP_S: Final = HOUR_S
"""A shorter pause is part of a run."""
COVERED: Final = 0.9
"""The part of a period that must have samples for it to count as observed."""


class Activity(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A card in the window since it is held, of which `observed_s` have samples.

    Times count back from now. `held_s` may reach beyond the window, and is 0 if unknown.
    `mean` and `peak` are those of the busiest engine, from 0 to 1. Unknown memory is 0.
    `recent_s` of the last three days have samples.
    """

    held_s: float
    observed_s: float
    first_sample_s: float
    recent_s: float
    runs: int
    is_measured: bool
    """Whether its present samples can show that it is idle."""
    is_averaged: bool
    """Whether its zeros show that there was no work. Those of a gauge show only that there was little."""
    is_enough: bool
    mean: float
    peak: float
    last_work_s: float | None
    last_step_unix_s: float
    """The start of the last step that had work, or 0."""
    works_now: bool
    has_video: bool
    memory_peak_mib: float | None
    memory_used_mib: float | None
    memory_mib: float

    @property
    def has_worked(self) -> bool:
        return self.last_work_s is not None

    @property
    def has_worked_lately(self) -> bool:
        return self.last_work_s is not None and self.last_work_s < QUIET_S_MIN

    @property
    def holder_works_now(self) -> bool:
        """Return whether it works now, and that cannot have been the previous holder."""
        return self.works_now and not 0 < self.held_s <= RECENT_S

    @property
    def is_unused(self) -> bool:
        """Return whether it is observed to have done no work at all, or none for three days."""
        is_observed = not self.has_worked or self.recent_s >= COVERED * QUIET_S_MIN
        return self.is_enough and is_observed and not self.has_worked_lately


def activity(
    history: History, cards: Sequence[MeasuredCard], since_s: float, pod: str = ""
) -> Activity:
    """Return that of a card, or of all its MIG instances. `pod` has held it alone since then."""
    window, now_s = history.window, history.now_s
    held_s = max(now_s - since_s, 0.0) if since_s else 0.0
    since_s = max(since_s, window.start_s)
    first = min(int((since_s - window.start_s) // window.step_s), window.steps)
    work = reduce(np.fmax, [card.work[first:] for card in cards]).astype(np.float32)
    own = cards[0].pods.get(pod) if len(cards) == 1 else None
    if own is not None and since_s > window.start_s and not isnan(own[first]):
        # The rest of its first step was the previous holder's.
        work[0] = own[first]
    elif _is_handed_over(cards, first, window):
        work[0] = np.nan

    def age_s(step: int) -> float:
        return max(now_s - (window.start_s + (first + step + 1) * window.step_s), 0.0)

    known, worked = (work[:-1] >= 0).nonzero()[0], (work > 0).nonzero()[0]
    observed_s = min(len(known) * window.step_s, max(window.end_s - since_s, 0.0))
    needed_s = min(OBSERVED_S_MIN, COVERED * (window.end_s - window.start_s))
    is_recent = known >= len(work) - 1 - QUIET_S_MIN / window.step_s
    recent_s = min(observed_s, int(np.count_nonzero(is_recent)) * window.step_s)
    # Time without samples is no pause.
    pauses_s = np.diff((work == 0).nonzero()[0].searchsorted(worked)) * window.step_s
    parts = finest_parts(cards)
    # The latest samples may be invalid.
    is_measured = all(card.is_measured for card in parts) and not isnan(work[-1])
    whole = slice(bisect_left(history.slices, since_s, key=lambda part: part.start_s), None)
    touched = slice(bisect_right(history.slices, since_s, key=lambda part: part.end_s), None)
    # The peak of a slice that began earlier may be another holder's.
    peaks = (float(card.peaks[whole].max(initial=0)) for card in cards)
    peak = max(float(np.fmax.reduce(work, initial=0)), *peaks)
    used_mib = sum(card.memory_used_mib for card in cards)
    peak_mib = sum(
        np.fmax.reduce(card.memory_peaks_mib[touched], initial=card.memory_used_mib)
        for card in cards
    )
    total_mib = used_mib + sum(card.memory_free_mib for card in cards)
    if isnan(total_mib):
        total_mib = sum(card.memory_total_mib for card in cards)
    return Activity(
        held_s=held_s,
        observed_s=observed_s,
        first_sample_s=age_s(int(known[0]) - 1) if len(known) else 0.0,
        recent_s=recent_s,
        runs=bool(len(worked)) + int(np.count_nonzero(pauses_s >= _RUN_GAP_S)),
        is_measured=is_measured,
        is_averaged=all(card.is_averaged for card in parts),
        is_enough=is_measured and recent_s >= needed_s,
        mean=float(work[known].sum()) / len(known) / 100 if len(known) else 0.0,
        peak=min(peak / 100, 1.0) if len(worked) else 0.0,
        last_work_s=age_s(int(worked[-1])) if len(worked) else None,
        last_step_unix_s=window.start_s + (first + int(worked[-1])) * window.step_s
        if len(worked)
        else 0.0,
        works_now=any(card.works_now for card in cards),
        has_video=any(card.has_video for card in cards),
        memory_peak_mib=None if isnan(peak_mib) else float(peak_mib),
        memory_used_mib=None if isnan(used_mib) else float(used_mib),
        memory_mib=0.0 if isnan(total_mib) else float(total_mib),
    )


def finest_parts(cards: Sequence[MeasuredCard]) -> Sequence[MeasuredCard]:
    """Return the instances, if there are any. A partitioned card may have a series of its own too."""
    return [card for card in cards if card.instance] or cards


def _is_handed_over(cards: Sequence[MeasuredCard], step: int, window: Window) -> bool:
    """Return whether a card came to a pod within a short step, straight from other work."""
    if not 0 < step < window.steps or window.step_s > HOUR_S:
        return False
    return any(card.work[step - 1] > 0 for card in cards)


def recency(card: MeasuredCard) -> tuple[bool, bool, int]:
    """Return a key by which the card that has worked last, or may have, is the greatest."""
    worked = np.flatnonzero(card.work > 0)
    return card.works_now, not card.is_measured, int(worked[-1]) if len(worked) else -1


def first_named_s(history: History, own: Floats) -> float:
    """Return the start of the first step in which the exporter names a pod, or else now."""
    steps, window = np.flatnonzero(~np.isnan(own)), history.window
    return window.start_s + int(steps[0]) * window.step_s if len(steps) else history.now_s
