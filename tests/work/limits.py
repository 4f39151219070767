"""Judges a measurement by its stored count."""

from tests.work.counter import Measurement
from tests.work.stored_counts import REGENERATE

RATIO_MAX = 1.2
RATIO_MIN = 0.8
"""A gain that is not recorded could be lost again without any failure."""
STOP_RATIO = 3


def objection(measurement: Measurement, stored: int) -> str:
    """Return what is wrong and what to do about it, or an empty string."""
    ratio = measurement.calls / stored
    found = f"{measurement.calls:,} calls, {ratio:.2f} times the stored {stored:,}"
    if ratio < RATIO_MIN:
        return f"Only {found}. Record the gain with `{REGENERATE}`, and commit counts.txt."
    if ratio <= RATIO_MAX:
        return ""
    if measurement.is_stopped:
        found = f"Stopped after {found}"
    lines = [
        f"{found}; the limit is {RATIO_MAX} times.",
        f"Remove the added work. If it is needed, run `{REGENERATE}`, and say why in the commit.",
        "The functions with the most calls:",
    ]
    for function, calls in measurement.busiest:
        lines.append(f"{calls:>12,}  {function}")
    return "\n".join(lines)
