"""Reads from a job's status whether it has counted the success of pods that were being deleted."""

import re
from collections.abc import Sequence
from typing import Any, Final

import msgspec

from springtide.model.pod import Pod
from springtide.wire.k8s.controllers.kind import COMPLETION_INDEX
from springtide.wire.k8s.custom_objects import to_custom_object
from springtide.wire.k8s.gang_links import parse_size
from springtide.wire.k8s.job_endings import ending_of
from springtide.wire.k8s.workloads import WorkloadEntry, WorkloadKey

_INTERVAL: Final = re.compile(r"([0-9]+)(?:-([0-9]+))?")


def counted_as_complete(owner: dict[str, Any], pods: Sequence[Pod]) -> Sequence[Pod]:
    """Return those of a stored owner's succeeded pods that it is known not to run again."""
    group = owner["apiVersion"].rpartition("/")[0]
    if group != "batch":
        return pods if _has_succeeded(owner, group) else ()
    spec, status = owner["spec"], owner.get("status", {})
    if spec.get("completionMode") == "Indexed":
        return [pod for pod in pods if _has_index(status.get("completedIndexes", ""), pod)]
    # As `isPodFailed` in the Job controller: a deleted pod counts as failed at once, unless the Job
    # waits for its final phase. Without indexes, the status does not tell which pods have failed.
    awaits_phase = spec.get("podFailurePolicy") or spec.get("podReplacementPolicy") == "Failed"
    if status.get("succeeded") and (awaits_phase or not status.get("failed")):
        return pods
    return ()


def _has_index(intervals: str, pod: Pod) -> bool:
    """Return whether a list such as `1,3-5` has the pod's index."""
    if COMPLETION_INDEX not in pod.annotations:
        return False
    index = parse_size(pod.annotations[COMPLETION_INDEX])
    bounds = _INTERVAL.findall(intervals)
    return any(int(first) <= index <= int(last or first) for first, last in bounds)


def _has_succeeded(owner: dict[str, Any], group: str) -> bool:
    item = to_custom_object(msgspec.json.encode(owner), group=group, kind=owner["kind"], source="")
    if item is None:
        return False
    metadata = item.resource.metadata
    key = WorkloadKey(group, owner["kind"], metadata.namespace, metadata.name)
    ending = ending_of(WorkloadEntry(key, item.resource, "", metadata.uid))
    return ending is not None and ending.how == "succeeded"
