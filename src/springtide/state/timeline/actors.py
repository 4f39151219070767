"""Decides whether a step is overdue, and finds the pods of the controller that should take it."""

import re
from collections.abc import Sequence
from functools import cache
from math import inf
from typing import Final

from springtide.model.pod import Pod
from springtide.model.step import Delay, DelayKind, Stall, Step
from springtide.model.timeline import Fact, Timeline
from springtide.state.other_namespaces import require_all_namespaces
from springtide.state.timeline.facts import Timelines
from springtide.wire.documents import DecodedInput

_NAME_LABELS: Final = ("app.kubernetes.io/name", "app.kubernetes.io/component", "app", "component")
_GENERIC_WORDS: Final = frozenset({"cluster", "controller", "manager", "operator", "scheduler"})


class Actors:
    """A controller is known by a regular expression for the names of its pods.

    `next_due_s` is when the first of the steps that were found on time becomes overdue.
    """

    def __init__(self, decoded: DecodedInput, timelines: Timelines) -> None:
        self._decoded = decoded
        self._timelines = timelines
        self.pods = cache(self._pods)
        self.next_due_s = inf

    def is_overdue(self, step: Step, since_s: float) -> bool:
        """Return False also if the time is unknown."""
        if since_s <= 0:
            return False
        due_s = since_s + step.normal_s
        if self._timelines.now_s >= due_s:
            return True
        self.next_due_s = min(self.next_due_s, due_s)
        return False

    def judge(
        self,
        step: Step,
        actor: str,
        timeline: Timeline,
        *,
        word: str = "",
        has_failed: bool = False,
        controller: str = "",
        remedy: str = "",
    ) -> Stall | Delay | None:
        """Return a step that is overdue, has failed or has no known time, or None if it is on time.

        The actor's `word` defaults to the timeline's. A broken `controller` has failed.
        """
        fact, since_s = timeline.word(step.stage), timeline.since_s(step.stage)
        word = word or reported(fact)
        # What it has just written shows that it runs, whichever pods have its name.
        is_heard = fact and fact.actor == actor and not self.is_overdue(step, fact.at_s)
        if controller and not is_heard and (outage := self.outage(controller)):
            word, has_failed = f"{outage}, and {word}" if word else outage, True
        if not (has_failed or self.is_overdue(step, since_s)):
            return None
        pod = next(iter(self.pods(controller)), None) if controller else None
        if not timeline.is_dated(step.stage):
            if not has_failed:
                log = f"the log of pod {pod.key}" if pod else "its log"
                return Delay(
                    kind=DelayKind.UNDATED,
                    key=f"Undated {step.name}",
                    text=f"{actor} has yet to {step.action}, and nothing shows since when",
                    remedy=f"If that stays so for {step.normal_s // 60} minutes, read {log}.",
                )
            since_s = 0
        advice = f"Check that {actor} is installed and runs, and read its log."
        if pod or word:
            advice = f"Read the log of {f'pod {pod.key}' if pod else actor}."
        return Stall(
            step=step,
            actor=actor,
            since_s=since_s,
            waited_s=max(0, timeline.now_s - since_s) if since_s else 0,
            word=word,
            remedy=remedy or advice,
            has_failed=has_failed,
            reason=fact.reason if fact else "",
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
        require_all_namespaces(self._decoded)
        search = re.compile(controller).search
        named = (pod for pod in self._decoded.pods if search(pod.name) and not pod.is_finished)
        return [pod for pod in named if _has_second_sign(pod, controller)]


def _has_second_sign(pod: Pod, controller: str) -> bool:
    """Any tenant may have a pod of such a name. A controller also has its namespace or its label."""
    namespace = pod.namespace
    if namespace.endswith("-system") or namespace == "kubeflow":
        return True
    words = set(re.findall("[a-z]{3,}", controller)) - _GENERIC_WORDS
    if not words.isdisjoint(namespace.split("-")):
        return True
    name = re.compile(f"(?:{controller})(?:-manager)?$")
    return any(name.search(pod.labels.get(label, "")) for label in _NAME_LABELS)


def is_race(message: str) -> bool:
    """Return whether an error comes from a cache that lags, so that the next try gets past it."""
    return "the object has been modified" in message or "already exists" in message


def reported(fact: Fact | None) -> str:
    """Return a report as the word of a step, or ''."""
    if fact is None:
        return ""
    kind, _, key = fact.subject.partition("/")
    if kind == "Pod":
        return f"it reports {fact.word}"
    if kind == "PersistentVolumeClaim":
        return f"claim {key} reports {fact.word}"
    return f"{fact.subject} {'has' if fact.text else 'reports'} {fact.word}"
