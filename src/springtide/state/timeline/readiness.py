"""Says why a pod whose containers have started is not ready."""

from typing import Final

from springtide.base.formatting import format_age
from springtide.base.timestamps import parse_timestamp
from springtide.model.pod import ContainerStatus, Pod
from springtide.model.step import Delay, DelayKind
from springtide.state.timeline.containers import REPEATS_MIN, describe_advice
from springtide.state.timeline.events import PodEvents

STARTING_UP: Final = "StartupProbe"
NOT_READY: Final = "NotReady"
UNREADY_S_MAX: Final = 60 * 60
"""A large model may load for most of an hour behind a readiness probe."""


def is_ready(pod: Pod) -> bool:
    """A written pod that runs may have no conditions."""
    if pod.ready:
        return pod.ready == "True" or pod.phase == "Succeeded"
    return bool(pod.node_name) and not (pod.is_starting or pod.status_reason)


def is_partly_done(pod: Pod) -> bool:
    """A pod is never ready again once one container has completed, however well the others work."""
    if pod.owner and pod.owner.kind in {"ReplicaSet", "StatefulSet", "DaemonSet"}:
        return False  # Its containers are restarted.
    own = [item for item in pod.container_statuses if not item.is_init]
    left = [item for item in own if not item.has_exited]
    return 0 < len(left) < len(own) and all(
        item.is_running and item.is_ready is not False for item in left
    )


def up_since_s(pod: Pod) -> float:
    """Return when the pod's readiness last changed or a container last started, or 0."""
    starts = [item.started for item in pod.container_statuses]
    return parse_timestamp(max([pod.ready_since or pod.started, *starts]))


def unready(pod: Pod, events: PodEvents) -> Delay:
    restarts = _futile_restarts(pod)
    since_s = parse_timestamp(pod.ready_since) if restarts else up_since_s(pod)
    age_s = max(0, events.now_s - since_s) if since_s else 0
    text = f"runs, but has not been ready for {format_age(age_s)}" if since_s else "is not ready"
    if restarts:
        text += f", after {restarts} restarts"
    # The kubelet enforces this probe's limit itself, by a restart.
    for item in pod.container_statuses:
        if item.is_starting_up and not restarts:
            text += f": its startup probe {_time_left(item, events.now_s)}"
            return Delay(kind=DelayKind.START, key=STARTING_UP, text=text, pod=pod.key)
    if probe := events.failed_probe(pod):
        text += f': "{probe.message}"'
    return Delay(
        kind=DelayKind.START,
        key=NOT_READY,
        text=text,
        pod=pod.key,
        remedy=describe_advice(pod),
        is_failing=age_s >= UNREADY_S_MAX,
    )


def _futile_restarts(pod: Pod) -> int:
    """Count the restarts of a container that has had several, and was not ready in its last run."""
    for item in pod.container_statuses:
        was_unready = item.last_exit and item.last_exit.started > pod.ready_since
        if was_unready and item.restarts >= REPEATS_MIN and not (item.is_init or item.is_ready):
            return item.restarts
    return 0


def _time_left(item: ContainerStatus, now_s: float) -> str:
    left_s = parse_timestamp(item.started) + item.startup_s - now_s
    # A snapshot has no probes.
    return f"has {format_age(left_s)} left" if item.startup_s and left_s >= 1 else "has yet to pass"
