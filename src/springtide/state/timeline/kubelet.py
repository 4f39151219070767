"""The step of the kubelet, to start a bound pod, and what the pod does meanwhile."""

import shlex
from typing import Final

from msgspec.structs import replace

from springtide.base.formatting import format_age
from springtide.base.patterns import lazy_pattern
from springtide.base.timestamps import parse_timestamp
from springtide.engine.scheduler.dra.pod_claims import claim_keys
from springtide.model.device_requests import (
    Certainty,
    device_containers,
    main_containers,
    pod_requests_devices,
)
from springtide.model.outlook import Outlook
from springtide.model.pod import Pod
from springtide.model.resource_claims import DraObjects
from springtide.model.step import Delay, DelayKind, Stall, Step
from springtide.model.timeline import Fact, Mark, Stage, Timeline, quote
from springtide.model.volumes import ClaimVolume
from springtide.state.cluster_state import ClusterState
from springtide.state.devices.missed_allocation import missed_allocation
from springtide.state.pod_owners import PodOwners, workload_name
from springtide.state.timeline.actors import Actors
from springtide.state.timeline.containers import (
    REPEATS_MIN,
    container_failure,
    container_name,
    describe_advice,
    has_only_failing_sidecars,
    logs_command,
    rejected_attempts,
    status_error,
    status_word,
    working_containers,
)
from springtide.state.timeline.events import PodEvents, is_restarting
from springtide.state.timeline.facts import CHANGING_OWNERSHIP, PULLED, PULLING, Timelines
from springtide.state.timeline.names import kubelet_name
from springtide.wire.documents import DecodedInput

_IMAGE: Final = lazy_pattern(r'image "([^"]+)"')
CRASH: Final = "CrashLoopBackOff"
_BARE_BACKOFF: Final = lazy_pattern(r'Back-off pulling image ("[^"]+")')
_PULL_ERRORS: Final = frozenset(
    {"ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "RegistryUnavailable"}
)
_CORRECT: Final = "Correct what it reports."
_READ_LOG: Final = "Read the kubelet's log on that node."


class KubeletSteps:
    def __init__(
        self,
        decoded: DecodedInput,
        state: ClusterState,
        timelines: Timelines,
        actors: Actors,
        events: PodEvents,
    ) -> None:
        self._events = events
        self._decoded = decoded
        self._owners = PodOwners(decoded)
        self._ledger = state.snapshot.ledger
        self._device_models = state.device_models
        self._timelines = timelines
        self._actors = actors
        self._rejections: dict[object, Stall | None] = {}

    def next(self, pod: Pod) -> Stall | Delay | None:
        """Return why a bound pod does not run, or None if it does."""
        step = self._next(pod)
        if isinstance(step, Delay) and step.is_failing:
            return replace(step, remedy=self.deletion_advice(pod) or step.remedy)
        return step

    def deletion_advice(self, pod: Pod) -> str:
        """Return the remedy for a broken pod that its StatefulSet waits for in vain, or ''."""
        from springtide.state.timeline.stateful_sets import is_abandoned  # noqa: PLC0415 - slow to load

        if not is_abandoned(self._owners.workload(pod), pod):
            return ""
        return f"Delete pod {pod.name}: its template has changed, but a StatefulSet replaces no broken pod."

    def _next(self, pod: Pod) -> Stall | Delay | None:
        if not (pod.is_starting or pod.status_reason or pod.container_statuses):
            return None
        kills = self._timelines.of_pod(pod).facts if is_restarting(pod) else ()
        if failure := container_failure(pod, self._timelines.now_s, kills):
            delay = _delay(pod, CRASH, failure.text, failure.remedy, is_failing=True)
            if state := self._partial_state(pod):
                return replace(delay, text=f"{state}: {failure.text}")
            return delay
        if pod.is_starting:
            step = (not pod.ready and self.rejections(pod)) or self._starting(pod)
            return replace(step, pod=pod.key)
        if pod.status_reason:
            # A container that is being restarted waits for a moment without an error.
            is_failing = bool(status_error(pod))
            remedy = describe_advice(pod) if is_failing else ""
            reason = pod.status_reason.reason
            return _delay(pod, reason, status_word(pod), remedy, is_failing=is_failing)
        return _kept_alive(pod, self._decoded.device_objects, self._timelines.now_s)

    def _partial_state(self, pod: Pod) -> str:
        """Describe a pod that may work although one of its containers fails, or return ''."""
        dra, now_s = self._decoded.device_objects, self._timelines.now_s
        if has_only_failing_sidecars(pod, dra, now_s):
            return f"runs on node {pod.node_name}, but a sidecar crashes"
        # Nothing tells which of several such containers does the work.
        if working_containers(pod, now_s).intersection(main_containers(pod, dra)):
            return f"runs only in part on node {pod.node_name}"
        return ""

    def rejections(self, pod: Pod) -> Stall | None:
        """Return the step of a kubelet that rejects one pod of this controller after another."""
        if not self._timelines.has_failed_pods(pod.namespace):
            return None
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
        # A sound node rejects a pod that has bypassed HAMi, and so would any other.
        missed = missed_allocation(last, self._device_models)
        return Stall(
            step=Step.START,
            actor=kubelet_name(last),
            word=f"it has rejected its last {len(there)} pods with {status}",
            remedy=missed or f"Repair node {last.node_name}, or cordon it.",
            has_failed=True,
        )

    def _starting(self, pod: Pod) -> Stall | Delay:
        """The cases are in the order of what they explain: a node that is down hides the rest."""
        timeline = self._timelines.of_pod(pod)
        row = self._ledger.rows.get(pod.node_name)
        if row is not None and not self._ledger.nodes[row].is_ready:
            return self._fault(
                pod,
                timeline,
                "NodeNotReady",
                "its node is not ready",
                "Repair the node, or delete the pod.",
            )
        if claim := self._unallocated_claim(pod):
            word = f"its claim {claim} is not allocated, so it has not passed through the scheduler"
            remedy = "Replace spec.nodeName by a nodeSelector on kubernetes.io/hostname."
            return self._fault(pod, timeline, "UnallocatedClaim", word, remedy)
        if status_error(pod):
            return self._status_fault(pod, timeline)
        fact = timeline.word(Stage.START)
        if (
            fact is None
            or fact.mark is not Mark.WARNING
            or not fact.reason
            or _is_chowning(timeline)
        ):
            return _progress(pod, timeline) or self._silent(pod, timeline)
        return self._warned(pod, timeline, fact)

    def _status_fault(self, pod: Pod, timeline: Timeline) -> Delay:
        assert pod.status_reason is not None
        key, outlook = pod.status_reason.reason, Outlook.WAITING
        cause = status_error(pod)
        if key == "InvalidImageName":
            outlook = Outlook.NEVER
        elif key in _PULL_ERRORS:
            key, outlook, cause = "PullError", Outlook.BLOCKED, self._pull_error(pod)
            # The status keeps its error throughout the pull that succeeds, which may take long.
            if self._is_pulling(pod):
                outlook, cause = Outlook.WAITING, f"{cause}; the kubelet is pulling again"
        delay = self._own_fault(pod, timeline, key, cause, _CORRECT)
        return replace(delay, outlook=outlook)

    def _pull_error(self, pod: Pod) -> str:
        """During a back-off, an older kubelet leaves the registry's answer out of the status."""
        assert pod.status_reason is not None
        if bare := _BARE_BACKOFF.fullmatch(pod.status_reason.message):
            prefix = f"Failed to pull image {bare[1]}: "
            for _, event in self._events.of(pod):
                if event.message.startswith(prefix):
                    return f'{status_error(pod)}, after "{event.message.removeprefix(prefix)}"'
        return status_error(pod)

    def _is_pulling(self, pod: Pod) -> bool:
        """Return whether the kubelet has begun another pull since the last one failed."""
        pull, failure = self._events.latest(pod, PULLING), self._events.latest(pod, "Failed")
        return bool(pull and failure and pull[1].seen_s > failure[1].seen_s)

    def _warned(self, pod: Pod, timeline: Timeline, fact: Fact) -> Stall | Delay:
        if fact.reason == "FailedAttachVolume" and (taken := self._taken_volume(pod)):
            return self._own_fault(pod, timeline, "VolumeInUse", *taken)
        # No running pod keeps the disk, so the warning ends once its last node has released it.
        is_moving = fact.reason == "FailedAttachVolume" and "Multi-Attach" in fact.message
        if is_moving and not self._actors.is_overdue(Step.START, timeline.since_s(Stage.START)):
            return _delay(
                pod, "VolumeMoves", f"its volume has yet to leave another node ({fact.word})", ""
            )
        writer = "it" if fact.actor == kubelet_name(pod) else fact.actor
        return self._fault(pod, timeline, fact.reason, fact.word, _CORRECT, writer=writer)

    def _own_fault(self, pod: Pod, timeline: Timeline, key: str, cause: str, remedy: str) -> Delay:
        """Return a fault that lies in the job, such as its image. No kubelet is late for that."""
        since_s = timeline.since_s(Stage.START)
        if not self._actors.is_overdue(Step.START, since_s):
            return _delay(pod, key, cause, "" if remedy == _CORRECT else remedy, is_failing=True)
        return _delay(pod, key, cause, remedy, is_failing=True, waited_s=timeline.now_s - since_s)

    def _taken_volume(self, pod: Pod) -> tuple[str, str] | None:
        """Return the cause and the remedy if a pod on another node has one of the pod's disks."""
        for volume in pod.spec.volumes:
            if not isinstance(volume, ClaimVolume):
                continue
            claim = self._decoded.storage.claims.get(f"{pod.namespace}/{volume.claim}")
            for other in self._decoded.pods if claim and claim.is_single_node else ():
                is_apart = other.namespace == pod.namespace and other.node_name not in {
                    "",
                    pod.node_name,
                }
                if (
                    is_apart
                    and other.phase == "Running"
                    and not other.is_terminating
                    and volume in other.spec.volumes
                ):
                    is_own = workload_name(other) == workload_name(pod)
                    first = (
                        "Set maxUnavailable to 100% in its strategy" if is_own else "Stop that pod"
                    )
                    return (
                        f"pod {other.name} has its ReadWriteOnce claim {volume.claim} on node {other.node_name}",
                        f"{first}, or use a ReadWriteMany claim.",
                    )
        return None

    def _fault(
        self, pod: Pod, timeline: Timeline, key: str, word: str, remedy: str, *, writer: str = ""
    ) -> Stall | Delay:
        """A fault may pass, so it holds the pod up only once the step is overdue."""
        said = f"{writer} reports {word}" if writer else word
        step = self._actors.judge(Step.START, kubelet_name(pod), timeline, word=said, remedy=remedy)
        if isinstance(step, Stall):
            return step
        return _delay(pod, key, word, "" if writer else remedy, is_failing=True)

    def _silent(self, pod: Pod, timeline: Timeline) -> Stall | Delay:
        reports = [fact for fact in timeline.facts if fact.stage is Stage.START and fact.reason]
        word = reports[-1].word if reports else ""
        said = f"it reports {word}" if word else ""
        step = self._actors.judge(
            Step.START, kubelet_name(pod), timeline, word=said, remedy=_READ_LOG
        )
        if not isinstance(step, Stall):
            return _delay(pod, "Preparing", word or status_word(pod), "")
        if word or not (pod.ready or pod.status_reason):
            return step
        # A kubelet that has taken a pod writes events. They were not read, or have expired.
        cause = ", and ".join(
            filter(None, (status_word(pod), "the input has no event of the kubelet"))
        )
        remedy = f"See `kubectl describe pod {shlex.join(('-n', pod.namespace, pod.name))}`."
        return _delay(pod, "Preparing", cause, remedy, is_failing=True, waited_s=step.waited_s)

    def _unallocated_claim(self, pod: Pod) -> str:
        keys, claims = claim_keys(pod), self._decoded.device_objects.claims
        return next((key for key in keys if key in claims and not claims[key].allocation), "")


def _progress(pod: Pod, timeline: Timeline) -> Delay | None:
    """Return the work that is under way, none of which has a time limit."""
    if _is_chowning(timeline):
        first_s = min(fact.first_s for fact in timeline.facts if fact.reason == CHANGING_OWNERSHIP)
        age = format_age(max(0, timeline.now_s - first_s))
        cause = f"the kubelet has been changing the ownership of its volume's files for {age}"
        return _delay(
            pod,
            CHANGING_OWNERSHIP,
            cause,
            "Set fsGroupChangePolicy: OnRootMismatch to skip that next time.",
        )
    if pull := _open_pull(timeline):
        image = _IMAGE.search(pull.message)
        age = format_age(max(0, timeline.now_s - pull.at_s))
        return _delay(
            pod, PULLING, f"it has been pulling {image[1] if image else 'an image'} for {age}", ""
        )
    # They run in their order, and a sidecar keeps running beside those after it.
    running = [item for item in pod.container_statuses if item.is_init and item.is_running]
    is_preparing = any(item.waiting == "PodInitializing" for item in pod.container_statuses)
    if not (running and is_preparing):
        return None
    item = running[-1]
    since_s = parse_timestamp(item.started)
    state = f"has run for {format_age(max(0, timeline.now_s - since_s))}" if since_s else "runs"
    return _delay(
        pod,
        f"Init {item.name}",
        f"{container_name(item)} {state}",
        f"See `{logs_command(pod, item)}`.",
    )


def _is_chowning(timeline: Timeline) -> bool:
    reports = [fact.at_s for fact in timeline.facts if fact.reason == CHANGING_OWNERSHIP]
    if not reports or reports[-1] < timeline.since_s(Stage.START):
        return False
    return timeline.now_s - reports[-1] < Step.START.normal_s


def _kept_alive(pod: Pod, dra: DraObjects, now_s: float) -> Delay | None:
    """Return the delay of a pod whose work is done, and that another container keeps from ending."""
    if pod_requests_devices(pod, dra) is not Certainty.YES:
        return None
    names = device_containers(pod.spec.containers, pod, dra)
    done = [item for item in pod.container_statuses if item.name in names and item.has_exited]
    others = [item for item in pod.container_statuses if item.is_running and not item.is_init]
    if not (names and len(done) == len(names) and others):
        return None
    ended_s = max(parse_timestamp(item.last_exit.finished) for item in done if item.last_exit)
    # The other one may be uploading the results.
    if not ended_s or now_s - ended_s < Step.LEAVE.normal_s:
        return None
    cause = f"container {done[0].name} completed {format_age(now_s - ended_s)} ago"
    return Delay(
        kind=DelayKind.START,
        key="KeptAlive",
        text=f"does not end on node {pod.node_name}: {cause}, but {others[0].name} keeps running",
        pod=pod.key,
        remedy=f"Make {others[0].name} exit, or declare it as a sidecar.",
        is_failing=True,
    )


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


def _delay(
    pod: Pod, key: str, cause: str, remedy: str, *, is_failing: bool = False, waited_s: float = 0
) -> Delay:
    if pod.is_starting:
        state = "has not started"
    elif (
        any(item.is_running and item.restarts for item in pod.container_statuses)
        and not pod.status_reason
    ):
        state = "keeps crashing"
    else:
        state = "is not running"
    duration = f" in {format_age(waited_s)}" if waited_s else ""
    reason = f": {cause}" if cause else ". The kubelet gives no reason yet"
    return Delay(
        kind=DelayKind.START,
        key=key,
        text=f"{state} on node {pod.node_name}{duration}{reason}",
        pod=pod.key,
        remedy=remedy,
        is_failing=is_failing,
    )
