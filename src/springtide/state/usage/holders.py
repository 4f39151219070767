"""Says why the holder of a device does not run, and what to do about it."""

import shlex
from collections.abc import Mapping, Sequence
from functools import cached_property
from math import inf
from typing import Final

import msgspec

from springtide.base.formatting import format_age, pluralize
from springtide.base.timestamps import parse_timestamp
from springtide.model.device_requests import (
    Certainty,
    device_containers,
    main_containers,
    pod_requests_devices,
)
from springtide.model.ledger import Ledger
from springtide.model.pod import ContainerStatus, Owner, Pod, StatusReason
from springtide.model.resource_claims import DraObjects
from springtide.model.step import Step
from springtide.state.pod_owners import PodOwners
from springtide.state.present import is_dated, present_s
from springtide.state.timeline.containers import has_repeated_exits
from springtide.state.timeline.workloads import cluster_of
from springtide.state.usage.availability import is_running
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.controllers.ownership import implied_owners
from springtide.wire.k8s.controllers.table import CLUSTER_KINDS
from springtide.wire.k8s.job_endings import cleanup_of, created_cluster, ending_of
from springtide.wire.k8s.workloads import WorkloadEntry

_STARTING: Final = frozenset({"", "ContainerCreating", "PodInitializing"})
_FINAL_ERRORS: Final = frozenset({"ErrImageNeverPull", "InvalidImageName"})
"""Trying again does not mend these."""
_IMAGE_ERRORS: Final = _FINAL_ERRORS | {"ErrImagePull", "ImagePullBackOff"}
_ENDLESS_KINDS: Final = frozenset({"DaemonSet", "ReplicaSet", "StatefulSet", "Node"})
_CLEANUP_S: Final = 5 * 60
"""The time that an operator or a script gets to remove the pods of a finished job."""
_RETRIES_S: Final = 5 * 60
"""The kubelet's longest backoff, within which it has tried a failed start several times."""
_HOUR_S: Final = 3_600
_DAY_S: Final = 24 * _HOUR_S


class Fault(msgspec.Struct, frozen=True, gc=False):
    """A pod's `problem` completes the sentence "The pod is".

    `job` is `Kind/namespace/name` of the finished job that has left the pod behind, if one has.
    `ended_s` is when the pod's work has ended, if that is known: later work disputes the fault.
    """

    problem: str
    remedy: str
    is_starting: bool = False
    job: str = ""
    ended_s: float = 0.0


UNUSED_CLAIM: Final = Fault("It is allocated, but no pod uses it.", "Delete it if no pod will.")


def holds_devices(pod: Pod, ledger: Ledger, dra: DraObjects) -> bool:
    """Return whether a bound pod holds accelerators, under any manager."""
    holding = ledger.holdings.get(pod.uid)
    if holding is None:
        return False
    return bool(holding.shares) or pod_requests_devices(pod, dra) is Certainty.YES


class HolderFaults:
    """Finds the bound pods of one input that the cluster's own evidence shows to do no work."""

    def __init__(self, decoded: DecodedInput) -> None:
        self._decoded = decoded
        self._owners = PodOwners(decoded)
        self._is_dated = is_dated(decoded)
        self._by_owner: dict[tuple[str, Owner], Fault | None] = {}

    def on(self, pods: Sequence[Pod]) -> Mapping[str, Fault]:
        """Return the faults of these bound pods, by pod key."""
        return {pod.key: fault for pod in pods if (fault := self._fault(pod))}

    def _fault(self, pod: Pod) -> Fault | None:
        # Whatever else is wrong with a terminating pod, it is about to free its devices.
        if pod.is_terminating:
            return self._stuck(pod)
        # The pods of a finished job need no repair, even if they crash.
        if fault := self._left_over(pod):
            return fault
        return self._container_fault(pod)

    def _container_fault(self, pod: Pod) -> Fault | None:
        """Return why a pod's containers do not use its devices, if that has repeated or lasted."""
        dra = self._decoded.device_objects
        status = None if is_running(pod, dra) else _stopped(pod, dra)
        if status is None:
            return None
        # 1. A container that has stopped just once may be back in a moment. After one that has
        # completed, the next may be starting, or another may be uploading the results.
        names = main_containers(pod, dra)
        if pod.is_starting:
            names += device_containers(pod.spec.init_containers, pod, dra)
        for item in pod.container_statuses:
            if item.name in names and self._has_just_exited(item) and not _keeps_crashing(item):
                return None
        # 2. A failure that is final or has repeated need not last. It may be an init container's.
        named = [item for item in pod.container_statuses if item.name == status.container]
        if status.reason in _FINAL_ERRORS or any(map(_keeps_crashing, named)):
            return _describe(pod, status)
        # 3. What has just happened to an init container is no reason to stop the pod.
        if pod.is_starting and any(map(self._has_just_exited, pod.container_statuses)):
            status = StatusReason(reason="")
        # 4. A failed pull, or a Secret that is created a moment later, is part of starting.
        allowed_s = Step.START.normal_s if status.reason in _STARTING else _RETRIES_S
        if pod.phase == "Pending" and self._is_within(pod.started or pod.created, allowed_s):
            return None
        return _describe(pod, status)

    @cached_property
    def _now_s(self) -> float:
        """Return the present. Without a date, it is only known to be no earlier than this."""
        return present_s(self._decoded)

    def _has_just_exited(self, item: ContainerStatus) -> bool:
        finished = item.last_exit.finished if item.last_exit else ""
        return self._is_within(finished, Step.START.normal_s)

    def _is_within(self, timestamp: str, limit_s: float) -> bool:
        """Return whether a time is known to be this close to the present."""
        at_s = parse_timestamp(timestamp)
        if not (self._is_dated and at_s):
            return False
        return abs(self._now_s - at_s) < limit_s

    def _stuck(self, pod: Pod) -> Fault | None:
        # The deletion timestamp is the end of the grace period.
        due_s = parse_timestamp(pod.deleted)
        if not due_s or self._now_s - due_s < Step.LEAVE.normal_s:
            return None
        remedy = f"Check the finalizers of {pod.key}, and the kubelet's log on its node."
        return Fault(f"stuck terminating for {coarse_age(self._now_s - due_s)}", remedy)

    def _left_over(self, pod: Pod) -> Fault | None:
        if pod.owner is None or pod.owner.kind in _ENDLESS_KINDS:
            return None
        key = pod.namespace, pod.owner
        if key not in self._by_owner:
            # The outermost job decides, because it may restart or outlive the ones that it owns.
            job = self._job(pod, pod.owner)
            self._by_owner[key] = self._finished(job) if job else None
        return self._by_owner[key]

    def _job(self, pod: Pod, owner: Owner) -> WorkloadEntry | None:
        """Return the outermost stored owner of a pod, unless other jobs use the pod too."""
        entry = self._owners.workload(pod)
        if owner.kind in CLUSTER_KINDS:
            if (pod.namespace, owner.name) in self._selected_clusters:
                return None
            entry = entry or self._creator(pod, owner)
        # A job that was created again under its name is not the owner of the old pods.
        elif entry and entry.uid and owner.uid and entry.uid != owner.uid:
            return None
        entry = self._owners.outermost(entry) if entry else None
        return None if entry is None or entry.is_manifest else entry

    def _creator(self, pod: Pod, cluster: Owner) -> WorkloadEntry | None:
        """Return the job that has created a cluster which the input lacks."""
        for kind, name in implied_owners(cluster, pod.labels):
            job = self._owners.named(kind, pod.namespace, name)
            if job and created_cluster(job) == cluster.name:
                return job
        return None

    @cached_property
    def _selected_clusters(self) -> frozenset[tuple[str, str]]:
        """Return the clusters on which unfinished jobs run without owning them."""
        return frozenset(
            (key.namespace, name)
            for key, entry in self._decoded.workloads.items()
            if (name := cluster_of(entry)) and not ending_of(entry)
        )

    def _finished(self, job: WorkloadEntry) -> Fault | None:
        ending = ending_of(job)
        cleanup = cleanup_of(job) if ending else None
        if ending is None or cleanup is None:
            return None
        ended_s, key = parse_timestamp(ending.time), job.key
        remedy = f"Delete the {key.kind}"
        if cleanup.delay_s == inf:
            if self._is_dated and ended_s and self._now_s - ended_s < _CLEANUP_S:
                return None
            remedy += f"; in the next one, set {cleanup.setting}."
        elif ended_s and self._now_s - ended_s >= cleanup.delay_s + _CLEANUP_S:
            remedy += ", and check why its controller has not removed the pods."
        else:
            return None
        problem = f"left over after the {key.kind} has {ending.how}"
        return Fault(problem, remedy, job=key.label, ended_s=ended_s)


def coarse_age(seconds: float) -> str:
    """Round a time down so far that the pods of a workload read alike, and seldom change."""
    if days := int(seconds // _DAY_S):
        return pluralize(days, "day")
    return "over an hour" if seconds >= _HOUR_S else f"over {format_age(Step.LEAVE.normal_s)}"


def _keeps_crashing(item: ContainerStatus) -> bool:
    is_backing_off = item.waiting == "CrashLoopBackOff"
    # Without the time of the crash, the kubelet's word is all that is known.
    if item.last_exit is None or not item.last_exit.finished:
        return is_backing_off
    # A container may succeed at its third attempt, and is then not restarted.
    has_failed = is_backing_off or item.last_exit.code != 0
    return has_failed and has_repeated_exits(item)


def _describe(pod: Pod, status: StatusReason) -> Fault:
    target = shlex.join(("-n", pod.namespace, pod.name))
    if status.reason in _STARTING:
        remedy = f"See `kubectl describe pod {target}`."
        return Fault("still starting", remedy, is_starting=True)
    if status.reason == "Completed":
        problem = f"kept alive after the container {status.container} has completed"
        return Fault(problem, "Make the other containers exit, or declare them as sidecars.")
    if status.reason in _IMAGE_ERRORS:
        remedy = "Correct the image or its pull secret, or stop the workload."
    elif status.reason in {"CrashLoopBackOff", "Error"}:
        remedy = f"Fix or stop it; see `kubectl logs {target} -c {shlex.quote(status.container)}`."
    else:
        remedy = f"Fix or stop it; see `kubectl describe pod {target}`."
    return Fault(f"in {status.reason}", remedy)


def _stopped(pod: Pod, dra: DraObjects) -> StatusReason | None:
    stopped = {}
    for item in pod.container_statuses:
        if item.is_init:
            continue
        if item.waiting is not None:
            stopped[item.name] = StatusReason(reason=item.waiting, container=item.name)
        elif item.has_exited and item.last_exit:
            reason = "Error" if item.last_exit.code else "Completed"
            stopped[item.name] = StatusReason(reason=reason, container=item.name)
    if not stopped:
        return (pod.status_reason or StatusReason(reason="")) if pod.is_starting else None
    # Another container, such as a log shipper, may fail while the devices work.
    names = main_containers(pod, dra)
    if not names or not all(name in stopped for name in names):
        return None
    # Until the init containers finish, the others only report PodInitializing.
    status = stopped[names[0]]
    return pod.status_reason if status.reason == "PodInitializing" else status
