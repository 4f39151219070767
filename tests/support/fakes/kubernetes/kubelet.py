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
    FOR_EVER,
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
    until_s: float = FOR_EVER
    why: str = ""


class Kubelet(msgspec.Struct, frozen=True, kw_only=True):
    """The kubelet's state; `work` is by UID, in arrival order."""

    node: str
    conduct: NodeBehavior = HEALTHY
    work: Mapping[str, PodState] = {}


class PodUpdated(msgspec.Struct, frozen=True):
    pod: Pod


class PodDeleted(msgspec.Struct, frozen=True):
    uid: str


class AllocationFinished(msgspec.Struct, frozen=True):
    """`why` is the error message, or empty on success."""

    uid: str
    why: str = ""


class BehaviorChanged(msgspec.Struct, frozen=True):
    conduct: NodeBehavior


class TimerFired(msgspec.Struct, frozen=True):
    pass


Event: TypeAlias = PodUpdated | PodDeleted | AllocationFinished | BehaviorChanged | TimerFired


class Allocate(msgspec.Struct, frozen=True):
    """Call the device plugin for a pod."""

    pod: Pod


class ReportPhase(msgspec.Struct, frozen=True, kw_only=True):
    """Write a pod's phase; `reason` and `why` describe a failure."""

    pod: Pod
    phase: str
    exit_code: int = 0
    reason: str = ""
    why: str = ""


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
    if after.conduct.is_silent:
        return after, ()
    moved, commands = _advance_all(after, now_s)
    until_s = min((each.until_s for each in moved.work.values()), default=FOR_EVER)
    wake = () if until_s == FOR_EVER else (WakeAt(until_s),)
    return moved, (*commands, *wake)


def _apply_event(kubelet: Kubelet, event: Event, now_s: float) -> Kubelet:
    work = dict(kubelet.work)
    match event:
        case PodUpdated(pod=pod):
            known = work.get(pod.metadata.uid)
            work[pod.metadata.uid] = (
                _arrived(kubelet, pod, now_s)
                if known is None
                else msgspec.structs.replace(known, pod=pod)
            )
        case PodDeleted(uid=uid):
            work.pop(uid, None)
        case AllocationFinished(uid=uid, why=why):
            if uid in work and work[uid].stage is PodStage.ALLOCATING:
                work[uid] = _answered(kubelet, work[uid].pod, why, now_s)
        case BehaviorChanged(conduct=conduct):
            return msgspec.structs.replace(kubelet, conduct=conduct)
        case TimerFired():
            pass
        case _:
            assert_never(event)
    return msgspec.structs.replace(kubelet, work=work)


def _arrived(kubelet: Kubelet, pod: Pod, now_s: float) -> PodState:
    """Adopt a pod, which may already be running after a kubelet restart."""
    if pod.has_ended:
        return PodState(pod=pod, stage=PodStage.ENDED)
    if pod.status.phase == "Running":
        return _running(kubelet, pod, now_s)
    return PodState(pod=pod, stage=PodStage.WAITING)


def _answered(kubelet: Kubelet, pod: Pod, why: str, now_s: float) -> PodState:
    if why:
        return PodState(pod=pod, stage=PodStage.REFUSED, why=why)
    conduct = behavior_for_pod(kubelet.conduct, pod.metadata.annotations)
    return PodState(pod=pod, stage=PodStage.STARTING, until_s=now_s + conduct.start_s)


def _running(kubelet: Kubelet, pod: Pod, now_s: float) -> PodState:
    conduct = behavior_for_pod(kubelet.conduct, pod.metadata.annotations)
    return PodState(pod=pod, stage=PodStage.RUNNING, until_s=now_s + conduct.run_s)


def _advance_all(kubelet: Kubelet, now_s: float) -> tuple[Kubelet, tuple[Command, ...]]:
    work: dict[str, PodState] = {}
    commands: list[Command] = []
    is_busy = any(each.stage is PodStage.ALLOCATING for each in kubelet.work.values())
    for uid, each in kubelet.work.items():
        moved = each
        if not (is_busy and each.stage is PodStage.WAITING and not each.pod.is_going):
            moved, done = _advance(kubelet, each, now_s)
            commands += done
        is_busy = is_busy or moved.stage is PodStage.ALLOCATING
        work[uid] = moved
    return msgspec.structs.replace(kubelet, work=work), tuple(commands)


def _advance(
    kubelet: Kubelet, work: PodState, now_s: float
) -> tuple[PodState, tuple[Command, ...]]:
    if work.pod.is_going:
        return _stopped(kubelet, work, now_s)
    match work.stage:
        case PodStage.WAITING:
            return PodState(pod=work.pod, stage=PodStage.ALLOCATING), (Allocate(work.pod),)
        case PodStage.REFUSED:
            report = ReportPhase(
                pod=work.pod, phase="Failed", reason=NOT_ADMITTED, why=work.why, exit_code=1
            )
            return PodState(pod=work.pod, stage=PodStage.ENDED), (report,)
        case PodStage.STARTING if work.until_s <= now_s:
            return _running(kubelet, work.pod, now_s), (ReportPhase(pod=work.pod, phase="Running"),)
        case PodStage.RUNNING if work.until_s <= now_s:
            code = behavior_for_pod(kubelet.conduct, work.pod.metadata.annotations).exit_code
            phase = "Failed" if code else "Succeeded"
            report = ReportPhase(pod=work.pod, phase=phase, exit_code=code)
            return PodState(pod=work.pod, stage=PodStage.ENDED), (report,)
        case _:
            return work, ()


def _stopped(
    kubelet: Kubelet, work: PodState, now_s: float
) -> tuple[PodState, tuple[Command, ...]]:
    """Stop a terminating pod's containers, then remove it."""
    if work.stage is PodStage.REMOVED:
        return work, ()
    if work.stage is not PodStage.STOPPING:
        stop_s = behavior_for_pod(kubelet.conduct, work.pod.metadata.annotations).stop_s
        work = PodState(pod=work.pod, stage=PodStage.STOPPING, until_s=now_s + stop_s)
    if work.until_s > now_s:
        return work, ()
    return PodState(pod=work.pod, stage=PodStage.REMOVED), (Remove(work.pod),)
