"""The step of the kubelet, to start a bound pod, and what the pod does meanwhile."""

import shlex
from typing import Final

from msgspec.structs import replace

from springtide.base.formatting import format_age
from springtide.base.patterns import lazy_pattern
from springtide.base.timestamps import parse_timestamp
from springtide.model.pod import Pod
from springtide.model.step import Delay, DelayKind, Stall, Step
from springtide.model.timeline import Fact, Mark, Stage, Timeline, quote
from springtide.state.snapshot import ClusterSnapshot
from springtide.state.timeline.actors import Actors
from springtide.state.timeline.containers import (
    REPEATS_MIN,
    container_failure,
    container_name,
    logs_command,
    rejected_attempts,
    status_error,
    status_word,
)
from springtide.state.timeline.facts import PULLED, PULLING, Timelines
from springtide.state.timeline.names import kubelet_name
from springtide.wire.documents import DecodedInput

_IMAGE: Final = lazy_pattern(r'image "([^"]+)"')
_CORRECT: Final = "Correct what it reports."
_READ_LOG: Final = "Read the kubelet's log on that node."


class KubeletSteps:
    def __init__(
        self, decoded: DecodedInput, snapshot: ClusterSnapshot, timelines: Timelines, actors: Actors
    ) -> None:
        self._decoded = decoded
        self._ledger = snapshot.ledger
        self._timelines = timelines
        self._actors = actors
        self._rejections: dict[object, Stall | None] = {}

    def next(self, pod: Pod) -> Stall | Delay | None:
        """Return why a bound pod does not run, or None if it does."""
        if not (pod.is_starting or pod.status_reason or pod.container_statuses):
            return None
        if failure := container_failure(pod, self._timelines.now_s):
            return _delay(pod, failure.text, failure.remedy, is_failing=True)
        if pod.is_starting:
            step = (not pod.ready and self.rejections(pod)) or self._starting(pod)
            return replace(step, pod=pod.key)
        if error := status_error(pod):
            return _delay(pod, error, "", is_failing=True)
        # A container that is being restarted waits for a moment.
        return _delay(pod, status_word(pod), "") if pod.status_reason else None

    def rejections(self, pod: Pod) -> Stall | None:
        """Return the step of a kubelet that rejects one pod of this controller after another."""
        key = pod.owner, pod.node_name
        if pod.owner and key not in self._rejections:
            self._rejections[key] = self._rejected(pod)
        return self._rejections.get(key)

    def _rejected(self, pod: Pod) -> Stall | None:
        rejected = rejected_attempts(self._timelines.siblings(pod))
        if not rejected:
            return None
        last = rejected[-1]
        there = [item for item in rejected if item.node_name == last.node_name]
        # The scheduler may have chosen another node this time.
        if len(there) < REPEATS_MIN or pod.node_name not in {"", last.node_name}:
            return None
        assert last.status_reason is not None
        status = quote(last.status_reason.reason, last.status_reason.message)
        return Stall(
            step=Step.START,
            actor=kubelet_name(last),
            word=f"it has rejected its last {len(there)} pods with {status}",
            remedy=f"Repair node {last.node_name}, or cordon it.",
            has_failed=True,
        )

    def _starting(self, pod: Pod) -> Stall | Delay:
        """The cases are in the order of what they explain: a node that is down hides the rest."""
        timeline = self._timelines.of_pod(pod)
        row = self._ledger.rows.get(pod.node_name)
        if row is not None and not self._ledger.nodes[row].is_ready:
            return self._fault(
                pod, timeline, "its node is not ready", "Repair the node, or delete the pod."
            )
        if claim := self._unallocated_claim(pod):
            word = f"its claim {claim} is not allocated, so it has not passed through the scheduler"
            remedy = "Replace spec.nodeName by a nodeSelector on kubernetes.io/hostname."
            return self._fault(pod, timeline, word, remedy)
        if error := status_error(pod):
            return self._fault(pod, timeline, error, _CORRECT, is_quoted=True)
        fact = timeline.word(Stage.START)
        if fact and fact.mark is Mark.WARNING and fact.reason:
            return self._fault(pod, timeline, fact.word, _CORRECT, is_quoted=True)
        if progress := _progress(pod, timeline):
            return progress
        return self._silent(pod, timeline)

    def _fault(
        self, pod: Pod, timeline: Timeline, word: str, remedy: str, *, is_quoted: bool = False
    ) -> Stall | Delay:
        """A fault may pass, so it holds the pod up only once the step is overdue."""
        said = f"it reports {word}" if is_quoted else word
        step = self._actors.judge(Step.START, kubelet_name(pod), timeline, word=said, remedy=remedy)
        if isinstance(step, Stall):
            return step
        return _delay(pod, word, "" if is_quoted else remedy, is_failing=True)

    def _silent(self, pod: Pod, timeline: Timeline) -> Stall | Delay:
        reports = [fact for fact in timeline.facts if fact.stage is Stage.START and fact.reason]
        word = reports[-1].word if reports else ""
        said = f"it reports {word}" if word else ""
        step = self._actors.judge(
            Step.START, kubelet_name(pod), timeline, word=said, remedy=_READ_LOG
        )
        if not isinstance(step, Stall):
            return _delay(pod, word or status_word(pod), "")
        if word or not (pod.ready or pod.status_reason):
            return step
        # A kubelet that has taken a pod writes events. They were not read, or have expired.
        target, status = shlex.join(("-n", pod.namespace, pod.name)), status_word(pod)
        return Delay(
            kind=DelayKind.START,
            text=f"has not started on node {pod.node_name} in {format_age(step.waited_s)}"
            f"{status and f': {status}'}. The input has no event of the kubelet on it",
            remedy=f"See `kubectl describe pod {target}`.",
            is_failing=True,
        )

    def _unallocated_claim(self, pod: Pod) -> str:
        made, claims = dict(pod.made_claims), self._decoded.device_objects.claims
        keys = (f"{pod.namespace}/{c.claim or made.get(c.name)}" for c in pod.spec.device_claims)
        return next((key for key in keys if key in claims and not claims[key].allocation), "")


def _progress(pod: Pod, timeline: Timeline) -> Delay | None:
    """Return the pull or the init container that is under way. Neither has a time limit."""
    if pull := _open_pull(timeline):
        image = _IMAGE.search(pull.message)
        age = format_age(max(0, timeline.now_s - pull.at_s))
        return _delay(pod, f"it has been pulling {image[1] if image else 'an image'} for {age}", "")
    # They run in their order, and a sidecar keeps running beside those after it.
    running = [item for item in pod.container_statuses if item.is_init and item.is_running]
    is_preparing = any(item.waiting == "PodInitializing" for item in pod.container_statuses)
    if not (running and is_preparing):
        return None
    item = running[-1]
    since_s = parse_timestamp(item.started)
    state = f"has run for {format_age(max(0, timeline.now_s - since_s))}" if since_s else "runs"
    return _delay(pod, f"{container_name(item)} {state}", f"See `{logs_command(pod, item)}`.")


def _open_pull(timeline: Timeline) -> Fact | None:
    pulls = [fact for fact in timeline.facts if fact.reason == PULLING]
    for pull in reversed(pulls):
        if pull.at_s < timeline.since_s(Stage.RUN):
            return None
        # One image may end in the second in which the next begins.
        image = _IMAGE.search(pull.message)
        ends = (fact for fact in timeline.facts if fact.reason == PULLED and fact.at_s >= pull.at_s)
        if not any(image and image[0] in fact.message for fact in ends):
            return pull
    return None


def _delay(pod: Pod, cause: str, remedy: str, *, is_failing: bool = False) -> Delay:
    if pod.is_starting:
        state = "has not started"
    elif (
        any(item.is_running and item.restarts for item in pod.container_statuses)
        and not pod.status_reason
    ):
        state = "keeps crashing"
    else:
        state = "is not running"
    reason = f": {cause}" if cause else ". The kubelet gives no reason yet"
    return Delay(
        kind=DelayKind.START,
        text=f"{state} on node {pod.node_name}{reason}",
        pod=pod.key,
        remedy=remedy,
        is_failing=is_failing,
    )
