"""A fake kubelet as a pure state machine.

Pods are admitted one at a time, so a hung device plugin blocks later pods. A failed allocation
fails the pod. The machine is level-triggered: late or duplicate events are harmless, and a silent
node catches up when it resumes.
"""

from collections.abc import Mapping
from enum import Enum, auto
from typing import Final, TypeAlias, assert_never

import msgspec

from tests.support.fakes.kubernetes.behavior import (
    FOREVER,
    HEALTHY,
    NodeBehavior,
    behavior_for_pod,
)
from tests.support.fakes.kubernetes.schema import Pod

NOT_ADMITTED: Final = "UnexpectedAdmissionError"


class PodStage(Enum):
    WAITING = auto()
    ALLOCATING = auto()
    REFUSED = auto()
    STARTING = auto()
    RUNNING = auto()
    ENDED = auto()
    STOPPING = auto()
    REMOVED = auto()


class PodState(msgspec.Struct, frozen=True, kw_only=True):
    """A pod's stage, its end time and any admission error."""

    pod: Pod
    stage: PodStage
    until_s: float = FOREVER
    error: str = ""


class Kubelet(msgspec.Struct, frozen=True, kw_only=True):
    """The kubelet's state; `pods` is by UID, in arrival order."""

    node: str
    behavior: NodeBehavior = HEALTHY
    pods: Mapping[str, PodState] = {}


class PodUpdated(msgspec.Struct, frozen=True):
    pod: Pod


class PodDeleted(msgspec.Struct, frozen=True):
    uid: str


class AllocationFinished(msgspec.Struct, frozen=True):
    """`error` is the error message, or empty on success."""

    uid: str
    error: str = ""


class BehaviorChanged(msgspec.Struct, frozen=True):
    behavior: NodeBehavior


class TimerFired(msgspec.Struct, frozen=True):
    pass


Event: TypeAlias = PodUpdated | PodDeleted | AllocationFinished | BehaviorChanged | TimerFired


class Allocate(msgspec.Struct, frozen=True):
    """Call the device plugin for a pod."""

    pod: Pod


class ReportPhase(msgspec.Struct, frozen=True, kw_only=True):
    """Write a pod's phase; `reason` and `error` describe a failure."""

    pod: Pod
    phase: str
    exit_code: int = 0
    reason: str = ""
    error: str = ""


class Remove(msgspec.Struct, frozen=True):
    """Delete a pod whose containers have stopped."""

    pod: Pod


class WakeAt(msgspec.Struct, frozen=True):
    """Set a timer."""

    when_s: float


Command: TypeAlias = Allocate | ReportPhase | Remove | WakeAt


def step(kubelet: Kubelet, event: Event, *, now_s: float) -> tuple[Kubelet, tuple[Command, ...]]:
    """Apply an event and return the new state and commands."""
    after = _apply_event(kubelet, event, now_s)
    if after.behavior.is_silent:
        return after, ()
    advanced, commands = _advance_all(after, now_s)
    until_s = min((state.until_s for state in advanced.pods.values()), default=FOREVER)
    wake = () if until_s == FOREVER else (WakeAt(until_s),)
    return advanced, (*commands, *wake)


def _apply_event(kubelet: Kubelet, event: Event, now_s: float) -> Kubelet:
    pods = dict(kubelet.pods)
    match event:
        case PodUpdated(pod=pod):
            existing = pods.get(pod.metadata.uid)
            pods[pod.metadata.uid] = (
                _adopt(kubelet, pod, now_s)
                if existing is None
                else msgspec.structs.replace(existing, pod=pod)
            )
        case PodDeleted(uid=uid):
            pods.pop(uid, None)
        case AllocationFinished(uid=uid, error=error):
            if uid in pods and pods[uid].stage is PodStage.ALLOCATING:
                pods[uid] = _after_allocation(kubelet, pods[uid].pod, error, now_s)
        case BehaviorChanged(behavior=behavior):
            return msgspec.structs.replace(kubelet, behavior=behavior)
        case TimerFired():
            pass
        case _:
            assert_never(event)
    return msgspec.structs.replace(kubelet, pods=pods)


def _adopt(kubelet: Kubelet, pod: Pod, now_s: float) -> PodState:
    """Adopt a pod, which may already be running after a kubelet restart."""
    if pod.has_ended:
        return PodState(pod=pod, stage=PodStage.ENDED)
    if pod.status.phase == "Running":
        return _running(kubelet, pod, now_s)
    return PodState(pod=pod, stage=PodStage.WAITING)


def _after_allocation(kubelet: Kubelet, pod: Pod, error: str, now_s: float) -> PodState:
    if error:
        return PodState(pod=pod, stage=PodStage.REFUSED, error=error)
    behavior = behavior_for_pod(kubelet.behavior, pod.metadata.annotations)
    return PodState(pod=pod, stage=PodStage.STARTING, until_s=now_s + behavior.start_s)


def _running(kubelet: Kubelet, pod: Pod, now_s: float) -> PodState:
    behavior = behavior_for_pod(kubelet.behavior, pod.metadata.annotations)
    return PodState(pod=pod, stage=PodStage.RUNNING, until_s=now_s + behavior.run_s)


def _advance_all(kubelet: Kubelet, now_s: float) -> tuple[Kubelet, tuple[Command, ...]]:
    pods: dict[str, PodState] = {}
    commands: list[Command] = []
    is_busy = any(state.stage is PodStage.ALLOCATING for state in kubelet.pods.values())
    for uid, state in kubelet.pods.items():
        advanced = state
        if not (is_busy and state.stage is PodStage.WAITING and not state.pod.is_terminating):
            advanced, pod_commands = _advance(kubelet, state, now_s)
            commands += pod_commands
        is_busy = is_busy or advanced.stage is PodStage.ALLOCATING
        pods[uid] = advanced
    return msgspec.structs.replace(kubelet, pods=pods), tuple(commands)


def _advance(
    kubelet: Kubelet, state: PodState, now_s: float
) -> tuple[PodState, tuple[Command, ...]]:
    if state.pod.is_terminating:
        return _stop(kubelet, state, now_s)
    match state.stage:
        case PodStage.WAITING:
            return PodState(pod=state.pod, stage=PodStage.ALLOCATING), (Allocate(state.pod),)
        case PodStage.REFUSED:
            report = ReportPhase(
                pod=state.pod, phase="Failed", reason=NOT_ADMITTED, error=state.error, exit_code=1
            )
            return PodState(pod=state.pod, stage=PodStage.ENDED), (report,)
        case PodStage.STARTING if state.until_s <= now_s:
            return _running(kubelet, state.pod, now_s), (
                ReportPhase(pod=state.pod, phase="Running"),
            )
        case PodStage.RUNNING if state.until_s <= now_s:
            code = behavior_for_pod(kubelet.behavior, state.pod.metadata.annotations).exit_code
            phase = "Failed" if code else "Succeeded"
            report = ReportPhase(pod=state.pod, phase=phase, exit_code=code)
            return PodState(pod=state.pod, stage=PodStage.ENDED), (report,)
        case _:
            return state, ()


def _stop(kubelet: Kubelet, state: PodState, now_s: float) -> tuple[PodState, tuple[Command, ...]]:
    """Stop a terminating pod's containers, then remove it."""
    if state.stage is PodStage.REMOVED:
        return state, ()
    if state.stage is not PodStage.STOPPING:
        stop_s = behavior_for_pod(kubelet.behavior, state.pod.metadata.annotations).stop_s
        state = PodState(pod=state.pod, stage=PodStage.STOPPING, until_s=now_s + stop_s)
    if state.until_s > now_s:
        return state, ()
    return PodState(pod=state.pod, stage=PodStage.REMOVED), (Remove(state.pod),)
