"""Says why the holder of a device does not run, and what to do about it."""

import shlex
from collections.abc import Iterable
from math import inf
from typing import Final

import msgspec

from springtide.base.timestamps import parse_timestamp
from springtide.model.pod import Pod, StatusReason
from springtide.model.step import Step
from springtide.state.timeline.containers import device_containers

_STARTING: Final = frozenset({"", "ContainerCreating", "PodInitializing"})
_IMAGE_ERRORS: Final = frozenset(
    {"ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName"}
)


class Fault(msgspec.Struct, frozen=True, gc=False):
    """A pod's `problem` completes the sentence "The pod is"."""

    problem: str
    remedy: str
    is_starting: bool = False


UNUSED_CLAIM: Final = Fault("It is allocated, but no pod uses it.", "Delete it if no pod will.")


def new_pods(pods: Iterable[Pod], read_at_s: float) -> frozenset[str]:
    """Return the keys of the bound pods that have not had their time to start; none without a time."""
    return frozenset(
        pod.key
        for pod in pods
        if pod.phase == "Pending"
        and abs(read_at_s - (parse_timestamp(pod.started or pod.created) or inf))
        < Step.START.normal_s
    )


def pod_fault(pod: Pod, *, is_new: bool) -> Fault | None:
    """Return why a bound pod cannot be using its devices, or None if it may be or soon will."""
    status = None if pod.ready == "True" else _stopped(pod)
    if status is None:
        return None
    target = shlex.join(("-n", pod.namespace, pod.name))
    if status.reason in _STARTING:
        remedy = f"See `kubectl describe pod {target}`."
        return None if is_new else Fault("still starting", remedy, is_starting=True)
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


def _stopped(pod: Pod) -> StatusReason | None:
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
    names = device_containers(pod) or [container.name for container in pod.spec.containers]
    if not names or not all(name in stopped for name in names):
        return None
    # Until the init containers finish, the others only report PodInitializing.
    status = stopped[names[0]]
    return pod.status_reason if status.reason == "PodInitializing" else status
