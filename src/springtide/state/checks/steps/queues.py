"""The steps of a queue, and of the jobs that must leave it. Waiting for its turn is no step."""

from collections.abc import Callable
from functools import cached_property
from typing import Final

from springtide.base.timestamps import parse_timestamp
from springtide.model.admission import Admission, AdmissionState
from springtide.model.gang import PodGroup
from springtide.model.kueue import MULTIKUEUE, Workload
from springtide.model.pod import Pod
from springtide.model.step import Stall, Step
from springtide.state.checks.steps.actors import Actors
from springtide.wire.documents import DecodedInput

KUEUE: Final = "Kueue"
_KUEUE_PODS: Final = "kueue-controller"


class QueueSteps:
    def __init__(self, decoded: DecodedInput, actors: Actors) -> None:
        self._decoded = decoded
        self._actors = actors

    def workload(self, pod: Pod) -> Workload | None:
        return self._find_workload(pod) if self._decoded.kueue else None

    def holder(self, admission: Admission) -> Stall | None:
        """Return the step of a job that Kueue has evicted, and whose quota would be enough."""
        for workload in self._evicted if admission.system == KUEUE else ():
            suffices = admission.shortfalls and all(
                dict(item.holders).get(workload.label, 0) >= item.missing
                for item in admission.shortfalls
            )
            if suffices or workload.full_label in admission.victims:
                return self._actors.stall(
                    Step.LEAVE,
                    workload.full_label.replace("/", " ", 1),
                    parse_timestamp(workload.evicted_at),
                    word="Kueue has evicted it, but it still holds its quota",
                    remedy=f"Check why the pods of {workload.label} do not stop, or delete it.",
                )
        return None

    def kueue(self, pod: Pod, admission: Admission) -> Stall | None:
        """Return the step for a job that Kueue has not released."""
        objects, workload = self._decoded.kueue, self.workload(pod)
        step, word, has_failed = Step.ADMIT, "", False
        if objects is None:
            return None
        if workload is None:
            are_listed = objects.workloads or "Workload" in self._decoded.listed_kinds
            if not are_listed or (admission.holds_pods and not admission.victims):
                return None
            since, word = pod.created, "it has created no Workload for it"
        elif workload.is_admitted:
            # Kueue resumes a job at once, but ungates its pods only as they get their domains.
            step, since = Step.RESUME, workload.admitted_at
            has_failed = pod.key in self._decoded.suspended_pods
            state = "is still suspended" if has_failed else "still has gated pods"
            word = f"it {state}, although Kueue has admitted it"
        elif workload.has_quota:
            return self._check(workload, admission)
        elif workload.message or admission.lacks_room:
            return None
        elif admission.state is AdmissionState.ADMITTED or admission.victims:
            since = workload.queued
        else:
            return None
        return self._actors.stall(
            step,
            KUEUE,
            parse_timestamp(since),
            word=word,
            has_failed=has_failed,
            controller=_KUEUE_PODS,
        )

    def _check(self, workload: Workload, admission: Admission) -> Stall | None:
        """A request that its autoscaler has accepted, and another cluster's queue, take their time."""
        assert self._decoded.kueue is not None
        is_open = admission.state is AdmissionState.UNKNOWN or admission.caveat
        for name, message in workload.pending_checks if is_open else ():
            check = self._decoded.kueue.checks.get(name)
            if check is None or check.controller != MULTIKUEUE:
                return self._actors.stall(
                    Step.CHECK,
                    f"the controller of the admission check {name}",
                    parse_timestamp(workload.reserved_at),
                    word=message and f'it reports "{message}"',
                )
        return None

    def enqueued(self, group: PodGroup, scheduler: str, controller: str) -> Stall | None:
        """Return the step for a job that has room, and whose PodGroup is Pending."""
        return self._actors.stall(
            Step.ADMIT,
            "Volcano's scheduler" if scheduler == "volcano" else f'the scheduler "{scheduler}"',
            parse_timestamp(group.created),
            word=group.pending_reason and f'its PodGroup is Pending: "{group.pending_reason}"',
            has_failed=bool(group.pending_reason),
            controller=controller,
        )

    @cached_property
    def _find_workload(self) -> Callable[[Pod], Workload | None]:
        from springtide.state.kueue.jobs import workload_finder  # noqa: PLC0415 - slow to load

        return workload_finder(self._decoded)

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
            id(self.workload(pod))
            for pod in (self._decoded.pods if evicted else ())
            if pod.is_terminating
            and not self._actors.is_overdue(Step.LEAVE, parse_timestamp(pod.deleted))
        }
        return [item for item in evicted if id(item) not in in_grace]
