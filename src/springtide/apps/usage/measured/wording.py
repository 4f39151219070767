"""Says what the samples of some devices show, and advises no more than they support."""

from collections.abc import Sequence
from typing import Final

from springtide.apps.usage.samples.activity import COVERED, HOUR_S, QUIET_S_MIN, Activity
from springtide.base.formatting import format_age

_SHARED_MEMORY_MAX: Final = 0.5
"""With more of a device's memory in use, a second pod like it does not fit."""
_SHORTEST_S: Final = 120
_DECIMAL_BELOW: Final = 0.1
_DAY_S: Final = 24 * HOUR_S


def no_work(cards: Sequence[Activity]) -> str:
    """Return `No work in the last 7 days`, or when the last of these cards has worked.

    Of gauges, say only what their samples have shown, because they miss most brief work.
    """
    work = "work" if all(card.has_video for card in cards) else "compute work"
    has_worked = any(card.has_worked for card in cards)
    if not _are_averaged(cards):
        time = f"for {_since_last_work(cards)}" if has_worked else f"in {period(cards)}"
        return f"No sample has shown {work} {time}"
    if has_worked:
        worked = "worked" if work == "work" else "did compute work"
        return f"The {_devices(cards)} last {worked} {last_work(cards)}"
    return f"No {work} in {period(cards)}"


def period(cards: Sequence[Activity]) -> str:
    """Name the time for which all these cards have samples."""
    card = min(cards, key=lambda card: card.observed_s)
    return sampled_period(card.observed_s, card.first_sample_s)


def sampled_period(observed_s: float, first_sample_s: float) -> str:
    if observed_s >= COVERED * first_sample_s - HOUR_S / 6:
        length = duration(observed_s if first_sample_s < 10 * HOUR_S else first_sample_s)
        return "the last hour" if length == "60 minutes" else f"the last {length}"
    return f"{duration(observed_s)} with samples in the last {duration(first_sample_s)}"


def duration(seconds: float) -> str:
    if 2 * HOUR_S <= seconds < 10 * HOUR_S:
        return f"{round(2 * seconds / HOUR_S) / 2:g} hours"
    if QUIET_S_MIN <= seconds < 5 * _DAY_S:
        return f"{round(2 * seconds / _DAY_S) / 2:g} days"
    return format_age(max(seconds, _SHORTEST_S))


def unused_remedy(cards: Sequence[Activity], *, has_others: bool) -> str:
    if min(card.observed_s for card in cards) < QUIET_S_MIN:
        return f"Ask its owner; a pause of less than {format_age(QUIET_S_MIN)} may be normal."
    if not _are_averaged(cards):
        question = " whether fewer devices will do" if has_others else ""
        return f"Ask its owner{question}; the samples can miss brief work."
    remedy = "Stop it, or let it request no device"
    if has_others:
        remedy = "Request fewer devices, or run fewer pods"
    elif (runs := max(card.runs for card in cards)) > 1:
        remedy = f"There were {runs} runs, so release the {_devices(cards)} between runs"
    if all(card.has_video for card in cards):
        return f"{remedy}."
    return f"{remedy}, unless it works on video, which was not measured."


def too_early(cards: Sequence[Activity]) -> str:
    card = min(cards, key=lambda card: card.observed_s)
    if card.observed_s >= COVERED * card.held_s - HOUR_S / 2:
        return f"{no_work(cards)}. It is new, and may still be preparing."
    return f"{no_work(cards)}, but there are no other samples of its {duration(card.held_s)}."


def low_use(cards: Sequence[Activity]) -> str:
    """Describe cards that have worked, but little."""
    mean = sum(card.mean for card in cards) / len(cards)
    peak = max(card.peak for card in cards)
    text = f"Its use was {_percent(mean)} in {period(cards)}"
    if any(card.works_now for card in cards):
        return f"{text}, and {_percent(peak)} at its peak. It works now."
    daily_s = _DAY_S * mean / peak
    if daily_s >= _SHORTEST_S and min(card.observed_s for card in cards) >= 2 * _DAY_S:
        text += f", as much as {duration(daily_s)} a day at its peak of {_percent(peak)}"
    else:
        text += f", and {_percent(peak)} at its peak"
    return f"{text}. {last_worked(cards)}"


def last_worked(cards: Sequence[Activity]) -> str:
    """Return the sentence that says when the last of these cards is known to have worked."""
    subject = "It last worked" if _are_averaged(cards) else "A sample last showed work"
    return f"{subject} {last_work(cards)}."


def last_work(cards: Sequence[Activity]) -> str:
    return f"{_since_last_work(cards)} ago"


def _since_last_work(cards: Sequence[Activity]) -> str:
    age_s = min(card.last_work_s or 0.0 for card in cards if card.has_worked)
    # A weekend must not be rounded up to the three days that make a card unused.
    is_close = 2 * _DAY_S <= age_s < QUIET_S_MIN
    return f"{age_s // HOUR_S:.0f} hours" if is_close else duration(age_s)


def low_use_remedy(
    cards: Sequence[Activity], sizes_mib: Sequence[float], *, is_shared: bool
) -> str:
    """Advise sharing only if the memory allows it. An unknown size is 0."""
    between_runs = "" if any(card.works_now for card in cards) else "Free it between its runs."
    peaks_mib = [card.memory_peak_mib or 0.0 for card in cards]
    if is_shared or not all(sizes_mib) or any(card.memory_peak_mib is None for card in cards):
        return between_runs
    used_mib, size_mib = max(zip(peaks_mib, sizes_mib, strict=True), key=lambda m: m[0] / m[1])
    memory = f"{used_mib / 1024:.1f} of {size_mib / 1024:.0f} GiB"
    if used_mib <= _SHARED_MEMORY_MAX * size_mib:
        return f"It has used at most {memory}, so it could share a device."
    return f"It has used {memory}, too much to share a device. {between_runs}".rstrip()


def _are_averaged(cards: Sequence[Activity]) -> bool:
    return all(card.is_averaged for card in cards)


def _devices(cards: Sequence[Activity]) -> str:
    return "devices" if cards[1:] else "device"


def _percent(fraction: float) -> str:
    """Return `4.5%` or `88%`."""
    percent = round(100 * fraction, 1 if fraction < _DECIMAL_BELOW else 0)
    return f"{percent:g}%" if percent else "under 0.1%"
