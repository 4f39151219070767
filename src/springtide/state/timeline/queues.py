"""The steps of a queue, and of the jobs that must leave it. Waiting for its turn is no step."""

from functools import cached_property
from typing import Final

from springtide.base.timestamps import parse_timestamp
from springtide.model.admission import Admission, AdmissionState
from springtide.model.kueue import MULTIKUEUE, Workload
from springtide.model.pod import Pod
from springtide.model.step import Delay, DelayKind, Stall, Step
from springtide.model.timeline import Stage, Timeline, due
from springtide.state.pod_owners import PodOwners
from springtide.state.timeline.actors import Actors
from springtide.state.timeline.facts import Timelines
from springtide.state.timeline.names import KUEUE
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.job_endings import ended_condition

_KUEUE_PODS: Final = "kueue-controller"


class QueueSteps:
    def __init__(
        self, decoded: DecodedInput, owners: PodOwners, timelines: Timelines, actors: Actors
    ) -> None:
        self._decoded = decoded
        self._owners = owners
        self._timelines = timelines
        self._actors = actors

    def holder(self, admission: Admission) -> Stall | Delay | None:
        """Return the step for the quota of an evicted or finished job, if that would be enough."""
        if admission.system != KUEUE:
            return None
        for workload in self._evicted:
            if _would_suffice(workload, admission) or workload.full_label in admission.victims:
                return self._actors.judge(
                    Step.LEAVE,
                    workload.full_label.replace("/", " ", 1),
                    self._since(workload.evicted_at),
                    word="Kueue has evicted it, but it still uses its quota",
                    remedy=f"Check why the pods of {workload.label} do not stop, or delete it.",
                )
        for workload, ended in self._finished:
            if _would_suffice(workload, admission):
                return self._actors.judge(
                    Step.ADMIT,
                    KUEUE,
                    self._since(ended),
                    word=f"{workload.label} has finished, but still uses its quota",
                    controller=_KUEUE_PODS,
                )
        return None

    def kueue(self, pod: Pod, admission: Admission) -> Stall | Delay | None:
        """Return the step for a job that Kueue has not released."""
        objects, workload = self._decoded.kueue, self._timelines.workload(pod)
        word, facts = "", []
        if objects is None:
            return None
        if workload is None:
            are_listed = objects.workloads or "Workload" in self._decoded.listed_kinds
            if not are_listed or (admission.holds_pods and not admission.victims):
                return None
            word = "it has created no Workload for it"
        elif workload.is_admitted:
            return self._resume(pod, workload)
        elif workload.has_quota:
            return self._check(pod, workload, admission)
        elif _is_admissible(workload, admission):
            # In a strict queue, Kueue looks at a job only once those before it have their quota.
            ahead = (
                item for item in objects.workloads if item.cluster_queue == admission.quota_queue
            )
            if latest := max(ahead, key=lambda item: item.reserved_at, default=None):
                facts = self._since(latest.reserved_at).facts
        else:
            return None
        timeline = self._timelines.of_pod(pod).plus(facts)
        return self._actors.judge(Step.ADMIT, KUEUE, timeline, word=word, controller=_KUEUE_PODS)

    def _resume(self, pod: Pod, workload: Workload) -> Stall | Delay | None:
        decoded = self._decoded
        state = (
            "is still suspended" if pod.key in decoded.suspended_pods else "still has gated pods"
        )
        word = f"it {state}, although Kueue has admitted it"
        timeline = self._timelines.of_pod(pod)
        step = self._actors.judge(Step.RESUME, KUEUE, timeline, word=word, controller=_KUEUE_PODS)
        # This takes a moment. Without a heartbeat, a dump may be much later than its last change.
        if step or (workload.admitted_at and (decoded.read_at_s or decoded.heartbeats)):
            return step
        remedy = "If that stays so, read Kueue's log."
        return Delay(kind=DelayKind.UNDATED, key="NotResumed", text=word, remedy=remedy)

    def _check(self, pod: Pod, workload: Workload, admission: Admission) -> Stall | Delay | None:
        """A request that its autoscaler has accepted, and another cluster's queue, take their time."""
        assert self._decoded.kueue is not None
        if admission.state is not AdmissionState.UNKNOWN and not admission.caveat:
            return None
        for name, message in workload.pending_checks:
            check = self._decoded.kueue.checks.get(name)
            if check is None or check.controller != MULTIKUEUE:
                return self._actors.judge(
                    Step.CHECK,
                    f"the controller of the admission check {name}",
                    self._timelines.of_pod(pod),
                    word=message and f'it reports "{message}"',
                )
        return None

    def _since(self, time: str) -> Timeline:
        """Return the time at which another job has made way, as a precondition."""
        at_s = parse_timestamp(time)
        return Timeline([due(Stage.QUEUE, at_s)] if at_s else [], self._timelines.now_s)

    @cached_property
    def _finished(self) -> list[tuple[Workload, str]]:
        """Return the Workloads that have quota although their job has ended, with that time."""
        finished = []
        for item in self._decoded.kueue.workloads if self._decoded.kueue else ():
            entry = (
                self._owners.named(item.job_kind, item.namespace, item.job)
                if item.has_quota
                else None
            )
            if entry and entry.uid in item.owner_uids and (condition := ended_condition(entry)):
                finished.append((item, condition.last_transition_time or ""))
        return finished

    @cached_property
    def _evicted(self) -> list[Workload]:
        """Return the Workloads that have kept their quota for too long since their eviction."""
        workloads = self._decoded.kueue.workloads if self._decoded.kueue else ()
        evicted = [
            item
            for item in workloads
            if item.is_evicted
            and item.has_quota
            and self._actors.is_overdue(Step.LEAVE, parse_timestamp(item.evicted_at))
        ]
        in_grace = {
            id(self._timelines.workload(pod))
            for pod in (self._decoded.pods if evicted else ())
            if pod.is_terminating
            and not self._actors.is_overdue(Step.LEAVE, parse_timestamp(pod.deleted))
        }
        return [item for item in evicted if id(item) not in in_grace]


def _is_admissible(workload: Workload, admission: Admission) -> bool:
    """Return whether a job has quota, and Kueue has said nothing against that."""
    if workload.message or admission.lacks_room:
        return False
    return admission.state is AdmissionState.ADMITTED or bool(admission.victims)


def _would_suffice(holder: Workload, admission: Admission) -> bool:
    return bool(admission.shortfalls) and all(
        dict(item.holders).get(holder.label, 0) >= item.missing for item in admission.shortfalls
    )
