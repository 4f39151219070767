"""Reads from the events of pods whether an autoscaler has requested their nodes."""

from collections.abc import Iterable
from typing import Final

from springtide.engine.scaleup.events import NOT_TRIGGERED, TRIGGERED
from springtide.model.event import InputEvent

AUTOSCALERS: Final = ("cluster-autoscaler", "karpenter")
"""The sources of the events. Springtide's autoscaler uses the first."""
_REFUSALS: Final = frozenset({NOT_TRIGGERED, "FailedScaleUp", "FailedScheduling"})


def read_scale_ups(events: Iterable[InputEvent]) -> dict[str, float | None]:
    """Return, by pod uid, when a node was first requested, or None if the last answer refused."""
    first_s: dict[str, float] = {}
    answers: dict[str, float | None] = {}
    own = (event for event in events if event.component in AUTOSCALERS)
    # A request wins within one second, since a refusal that lasts is repeated.
    for event in sorted(own, key=lambda event: (event.seen_s, is_request(event))):
        if is_request(event):
            first_s[event.uid] = min(event.first_s, first_s.get(event.uid, event.first_s))
            answers[event.uid] = first_s[event.uid]
        elif event.reason in _REFUSALS:
            answers[event.uid] = None
    return answers


def is_request(event: InputEvent) -> bool:
    # Karpenter also nominates pods to nodes that exist, and then names the node.
    is_new_claim = "nodeclaim/" in event.message and " node/" not in event.message
    return event.reason == TRIGGERED or (event.reason == "Nominated" and is_new_claim)
