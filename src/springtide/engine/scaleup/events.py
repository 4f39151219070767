"""Messages of Cluster Autoscaler's pod events.

Reasons are sorted by group count, descending, then by text. Upstream's order is random.
"""

import re
from collections import Counter
from collections.abc import Iterable
from typing import Final

from springtide.engine.scaleup.decision import GroupScaleUp
from springtide.model.rejection import Rejection

TRIGGERED: Final = "TriggeredScaleUp"
NOT_TRIGGERED: Final = "NotTriggerScaleUp"


def triggered_message(scale_ups: Iterable[tuple[GroupScaleUp, int]]) -> str:
    """Return the TriggeredScaleUp message; each scale-up comes with its maximum size."""
    parts = (
        f"{{{scale_up.name} {scale_up.size_before}->{scale_up.size_after} (max: {max_size})}}"
        for scale_up, max_size in scale_ups
    )
    return f"pod triggered scale-up: [{' '.join(parts)}]"


def awaiting_message(group: str) -> str:
    """Return our TriggeredScaleUp message for a pod that fits a node which was requested before."""
    return f"pod waits for a node of {group} that is starting"


def triggered_groups(message: str) -> list[tuple[str, int]]:
    """Return the groups in a TriggeredScaleUp message, each with the number of its new nodes."""
    if awaited := re.fullmatch(awaiting_message(r"(\S+)"), message):
        return [(awaited[1], 0)]
    parts = re.findall(r"\{([^\s{]+) ([0-9]{1,9})->([0-9]{1,9}) ", message)
    return [(name, int(after) - int(before)) for name, before, after in parts]


def not_triggered_message(rejections: Iterable[Rejection]) -> str:
    """Return the NotTriggerScaleUp message, given one rejection per group."""
    counts = Counter(reason for rejection in rejections for reason in rejection.uncounted_reasons)
    ordered = sorted(counts.items(), key=lambda item: (-item[1], item[0]))
    summary = ", ".join(f"{count} {reason}" for reason, count in ordered)
    return f"pod didn't trigger scale-up: {summary}"
