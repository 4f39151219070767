"""The preconditions that lie in a job's own pods: they must stop, or become ready, before others exist."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.base.formatting import format_age
from springtide.base.timestamps import parse_timestamp
from springtide.model.pod import Pod
from springtide.model.step import Delay, DelayKind, Stall, Step
from springtide.model.timeline import Fact, Stage, Timeline, due
from springtide.state.timeline.actors import Actors
from springtide.state.timeline.containers import REPEATS_MIN, failed_attempts, job_failure
from springtide.state.timeline.events import PodEvents
from springtide.state.timeline.facts import Timelines, ended
from springtide.state.timeline.kubelet import KubeletSteps
from springtide.state.timeline.readiness import is_ready, unready

BACKOFF_S: Final = 10
BACKOFF_S_MAX: Final = 10 * 60
"""The Job controller's `DefaultJobPodFailureBackOff`, which doubles up to `MaxJobPodFailureBackOff`."""


class OwnPods:
    def __init__(
        self, timelines: Timelines, actors: Actors, kubelet: KubeletSteps, events: PodEvents
    ) -> None:
        self._events = events
        self._timelines = timelines
        self._actors = actors
        self._kubelet = kubelet

    def stopping(self, pods: Sequence[Pod]) -> Stall | Delay | None:
        """Return the wait for the last of these pods to be gone, if any is terminating."""
        leaving = [pod for pod in pods if pod.is_terminating and _is_in_the_way(pod)]
        if not leaving:
            return None
        pod, now_s = min(leaving, key=lambda pod: pod.deleted), self._timelines.now_s
        if stall := self.leave(pod, "it is terminating, and must be gone before it is replaced"):
            return stall
        pod = max(leaving, key=lambda pod: pod.deleted)
        left_s = parse_timestamp(pod.deleted) - now_s
        grace = f"; its grace period ends in {format_age(left_s)}" if now_s and left_s >= 1 else ""
        text = f"waits for its old pod {pod.name} to stop{grace}"
        if failure := job_failure([pod for pod in pods if _has_failed(pod)], now_s):
            text = f"waits to restart: {failure.text}. Its pod {pod.name} has to stop first{grace}"
        return Delay(
            kind=DelayKind.OWN_POD, key="Stopping", text=text, pod=pod.key, frees_room=True
        )

    def leave(self, pod: Pod, word: str) -> Stall | None:
        """Return the step of a terminating pod. Its deletion timestamp ends its grace period."""
        step = self._actors.judge(
            Step.LEAVE,
            f"pod {pod.key}",
            Timeline([due(Stage.CREATE, parse_timestamp(pod.deleted))], self._timelines.now_s),
            word=word,
            remedy="Check that pod's finalizers, and the kubelet's log on its node.",
        )
        return step if isinstance(step, Stall) else None

    def becoming_ready(self, pods: Sequence[Pod], subject: str = "its pod") -> Stall | Delay | None:
        """Return the wait for one of these bound pods that is not ready, the worst off first."""
        waiting = [pod for pod in pods if pod.node_name and not is_ready(pod)]
        steps = [(self._kubelet.next(pod) or unready(pod, self._events), pod) for pod in waiting]
        if not steps:
            return None
        # A pod that has yet to start is further behind than one that runs.
        step, pod = min(steps, key=lambda item: (urgency(item[0]), not item[1].is_starting))
        if isinstance(step, Stall):
            return step
        text = f"waits for {subject} {pod.name}, which {step.text}"
        return replace(step, kind=DelayKind.OWN_POD, text=text)

    def becoming_available(self, pods: Sequence[Pod], min_ready_s: int) -> Delay | None:
        """Return the wait for a pod that has not been ready for `minReadySeconds`."""
        pod = max(pods, key=lambda pod: pod.ready_since, default=None)
        if pod is None or not (since_s := parse_timestamp(pod.ready_since)):
            return None
        ready_s = max(0, int(self._timelines.now_s - since_s))
        if ready_s >= min_ready_s:
            return None
        state = f"has been ready for {ready_s} of the {min_ready_s} seconds of minReadySeconds"
        text = f"waits for its pod {pod.name}, which {state}"
        return Delay(kind=DelayKind.OWN_POD, key="MinReadySeconds", text=text, pod=pod.key)

    def backing_off(self, pods: Sequence[Pod]) -> Delay | None:
        """Return the wait of a Job before it replaces a pod that has failed."""
        now_s = self._timelines.now_s
        if not any(fact.at_s > now_s for fact in backoff(pods)):
            return None
        failure = job_failure(pods, now_s)
        text = f"waits to try again: {failure.text}" if failure else "waits to replace a failed pod"
        return Delay(
            kind=DelayKind.OWN_POD,
            key="Backoff",
            text=text,
            remedy=failure.remedy if failure else "",
        )

    def failing_again(self, pods: Sequence[Pod]) -> Delay | None:
        """Return the failure of a job whose replacements have failed like the pods before them."""
        now_s = self._timelines.now_s
        failed = failed_attempts(pods, now_s)
        # Pods that ran side by side are one attempt.
        if len(failed) < REPEATS_MIN or failed[-1].created < ended(failed[0]):
            return None
        if (failure := job_failure(failed, now_s)) is None:
            return None
        return Delay(
            kind=DelayKind.OWN_POD,
            key="FailingAgain",
            text=f"has failed in its last {len(failed)} pods: {failure.text}",
            remedy=failure.remedy,
            is_failing=True,
        )


def backoff(pods: Sequence[Pod]) -> Iterator[Fact]:
    """Yield when a Job may next create a pod, as `getRemainingTime` in its controller."""
    succeeded = max((ended(pod) for pod in pods if pod.phase == "Succeeded"), default="")
    failures = sorted(ended(p) for p in pods if p.phase == "Failed" and ended(p) > succeeded)
    if failures:
        delay_s = min(BACKOFF_S * 2 ** min(len(failures) - 1, 10), BACKOFF_S_MAX)
        yield due(Stage.CREATE, parse_timestamp(failures[-1]) + delay_s)


def _is_in_the_way(pod: Pod) -> bool:
    """A StatefulSet needs the name of a pod even after that has ended."""
    return not pod.is_finished or (pod.owner is not None and pod.owner.kind == "StatefulSet")


def _has_failed(pod: Pod) -> bool:
    """A pod that is deleted also ends as Failed."""
    return pod.phase == "Failed" and not pod.is_terminating


def urgency(step: Stall | Delay | None) -> tuple[int, float]:
    """Order the steps of a job: a refusal says most, then the longest wait, then a failure."""
    if isinstance(step, Stall):
        return (0 if step.has_failed else 1), -step.waited_s
    if step is None:
        return 6, 0
    if step.is_failing:
        return 2, -step.outlook.severity
    return {DelayKind.UNDATED: 3, DelayKind.OWN_POD: 4}.get(step.kind, 5), 0


def most_urgent(steps: Iterable[Stall | Delay | None]) -> Stall | Delay | None:
    return min(steps, key=urgency, default=None)
