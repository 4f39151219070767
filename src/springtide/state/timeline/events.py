"""Finds the events that concern a pod that does not run."""

from collections.abc import Collection, Iterable, Iterator
from functools import cached_property
from typing import Final

from springtide.model.event import InputEvent
from springtide.model.gang import PodGroup
from springtide.model.pod import Pod
from springtide.model.storage import VolumeClaim
from springtide.model.volumes import ClaimVolume, DiskVolume
from springtide.state.pod_owners import PodOwners
from springtide.state.present import present_s
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.input_events import UNHEALTHY
from springtide.wire.k8s.workloads import WorkloadEntry

FAILED_SCALE_UP: Final = "FailedScaleUp"
NO_SCALE_UP: Final = "NotTriggerScaleUp"
"""Cluster Autoscaler's refusal, which has the type Normal."""
RECENT_S: Final = 35 * 60
"""Controllers repeat a lasting error sooner. The longest backoff, Cluster Autoscaler's, is 30 minutes."""


def event_subjects(decoded: DecodedInput, namespaces: Collection[str]) -> Iterator[tuple[str, str]]:
    """Yield the namespace and name of each object whose events may say why a pod has not started.

    No `namespaces` means all.
    """
    events = PodEvents(decoded)
    for pod in (*decoded.pods, *decoded.manifests):
        is_waiting = pod.phase == "Pending" and not pod.is_terminating
        if is_waiting and (not namespaces or pod.namespace in namespaces):
            yield from ((pod.namespace, name) for _, name, _ in events.subjects(pod))
    for group in decoded.pod_groups:
        if group.phase == "Pending" and (not namespaces or group.namespace in namespaces):
            yield group.namespace, group.name


def is_restarting(pod: Pod) -> bool:
    """Return whether a pod is not ready, and one of its containers has run before."""
    if pod.ready == "True" or pod.is_finished:
        return False
    return any(item.last_exit for item in pod.container_statuses if not item.is_init)


class PodEvents:
    """The recent events of an input, by pod."""

    def __init__(self, decoded: DecodedInput) -> None:
        self._decoded = decoded
        self._owners = PodOwners(decoded)

    @cached_property
    def now_s(self) -> float:
        return present_s(self._decoded)

    def of(self, pod: Pod) -> list[tuple[str, InputEvent]]:
        """Return the events of a pod and of what it waits for, with their objects, newest first."""
        if not self._decoded.events or not (pod.phase == "Pending" or is_restarting(pod)):
            return []
        events = self._of_subjects(pod.namespace, self.subjects(pod))
        return [item for item in events if not _repeats_condition(item[1], pod)]

    def failed_probe(self, pod: Pod) -> InputEvent | None:
        """Return the latest failure of one of a pod's probes, which `of` leaves out."""
        for _, event in self._of_subjects(pod.namespace, [("Pod", pod.name, pod.uid)]):
            if event.reason == UNHEALTHY:
                return event
        return None

    def of_workload(self, workload: WorkloadEntry) -> list[tuple[str, InputEvent]]:
        """Like `of`, for a stored workload and its children."""
        return self._of_subjects(workload.key.namespace, self._family(workload))

    def of_group(self, group: PodGroup) -> list[tuple[str, InputEvent]]:
        """Like `of`, for a stored PodGroup."""
        return self._of_subjects(group.namespace, [("PodGroup", group.name, group.uid)])

    def _of_subjects(
        self, namespace: str, subjects: Iterable[tuple[str, str, str]]
    ) -> list[tuple[str, InputEvent]]:
        events = []
        for kind, name, uid in subjects:
            label = f"{kind}/{namespace}/{name}"
            # An earlier object of the same name has another UID.
            own = (item for item in self._decoded.events.get(label, ()) if item.uid in {"", uid})
            # An error is repeated while it lasts, but a step that has begun is reported once.
            events += [
                (label, item)
                for item in own
                if not item.is_warning or self.now_s - item.seen_s <= RECENT_S
            ]
        return sorted(events, key=lambda item: -item[1].seen_s)

    def latest(self, pod: Pod, reason: str) -> tuple[str, InputEvent] | None:
        return next((item for item in self.of(pod) if item[1].reason == reason), None)

    def subjects(self, pod: Pod) -> Iterator[tuple[str, str, str]]:
        """Yield the kind, name and UID of a pod, or of its workload, and of its unbound claims."""
        if not self._owners.is_manifest(pod):
            yield "Pod", pod.name, pod.uid
        elif pod.key not in self._decoded.suspended_pods:
            workload = self._owners.workload(pod)
            if workload and not workload.is_manifest:
                yield from self._family(workload)
        for claim in self.unbound_claims(pod):
            yield "PersistentVolumeClaim", claim.name, claim.uid

    def _family(self, workload: WorkloadEntry) -> Iterator[tuple[str, str, str]]:
        return ((item.key.kind, item.key.name, item.uid) for item in self._owners.family(workload))

    def unbound_claims(self, pod: Pod) -> Iterator[VolumeClaim]:
        return (claim for claim in self.claims(pod) if not claim.is_bound)

    def claims(self, pod: Pod) -> Iterator[VolumeClaim]:
        """Yield a pod's stored claims."""
        for volume in pod.spec.volumes:
            if not isinstance(volume, DiskVolume):
                name = (
                    volume.claim
                    if isinstance(volume, ClaimVolume)
                    else f"{pod.name}-{volume.volume}"
                )
                claim = self._decoded.storage.claims.get(f"{pod.namespace}/{name}")
                if claim and not claim.is_manifest:
                    yield claim


def is_from_scheduler(event: InputEvent, pod: Pod) -> bool:
    return event.component == pod.spec.scheduler_name or "scheduler" in event.component


def _repeats_condition(event: InputEvent, pod: Pod) -> bool:
    """Return whether an event says what the pod's status does, or is out of date."""
    if event.reason == UNHEALTHY:
        return True
    is_settled = bool(pod.scheduled_reason or pod.node_name)
    return event.reason == "FailedScheduling" and is_from_scheduler(event, pod) and is_settled
