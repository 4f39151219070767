"""Decides whether a step is overdue, and finds the pods of the controller that should take it."""

import re
from collections.abc import Sequence
from functools import cache

from springtide.model.event import InputEvent
from springtide.model.pod import Pod
from springtide.model.step import Stall, Step
from springtide.state.checks.events import PodEvents
from springtide.state.checks.evidence import quote
from springtide.wire.documents import DecodedInput


class Actors:
    """A controller is known by a regular expression for the names of its pods."""

    def __init__(self, decoded: DecodedInput, events: PodEvents) -> None:
        self._decoded = decoded
        self._events = events
        self.pods = cache(self._pods)

    def is_overdue(self, step: Step, since_s: float) -> bool:
        """Return False also if the time is unknown."""
        return since_s > 0 and self._events.now_s - since_s >= step.normal_s

    def stall(
        self,
        step: Step,
        actor: str,
        since_s: float,
        *,
        word: str = "",
        has_failed: bool = False,
        controller: str = "",
        remedy: str = "",
    ) -> Stall | None:
        """Return the step if it is overdue or has failed. A broken `controller` has failed."""
        if controller and (outage := self.outage(controller)):
            word, has_failed = f"{outage}, and {word}" if word else outage, True
        if not (has_failed or self.is_overdue(step, since_s)):
            return None
        pod = next(iter(self.pods(controller)), None) if controller else None
        advice = f"Check that {actor} is installed and runs, and read its log."
        if pod or word:
            advice = f"Read the log of {f'pod {pod.key}' if pod else actor}."
        return Stall(
            step=step,
            actor=actor,
            since_s=since_s,
            waited_s=max(0, self._events.now_s - since_s) if since_s else 0,
            word=word,
            remedy=remedy or advice,
            has_failed=has_failed,
        )

    def outage(self, controller: str) -> str:
        """Return a clause if the input has pods of a controller, and none of them works."""
        pods = self.pods(controller)
        statuses = [pod.status_reason for pod in pods if pod.node_name]
        if not (statuses and statuses[0] and all(statuses)):
            return ""
        pod = next(pod for pod in pods if pod.node_name)
        return f"its pod {pod.key} is not running ({statuses[0].reason})"

    def _pods(self, controller: str) -> Sequence[Pod]:
        search = re.compile(controller).search
        return [pod for pod in self._decoded.pods if search(pod.name) and not pod.is_finished]


def reported(event: InputEvent | None) -> str:
    """Return an actor's event as its word, or ''."""
    return f"it reports {quote(event.reason, event.message)}" if event else ""
