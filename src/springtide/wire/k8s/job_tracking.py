"""Takes a pod out of its Job's count, and puts it back.

The Job controller counts a pod's success or failure only while the pod has the tracking finalizer
(`getValidPodsWithFilter`), and removes that finalizer itself from the pods of a suspended Job.
No API promises this, so the tests run it on the oldest and the newest Kubernetes that we support.

Each patch replaces the list of finalizers, and so needs the pod's version as a precondition.
"""

from collections.abc import Sequence
from typing import Any, Final

import msgspec

from springtide.base.annotations import MARK_VERSION, UNTRACKED_LABEL
from springtide.wire.k8s.schema import ApiStruct

TRACKING_FINALIZER: Final = "batch.kubernetes.io/job-tracking"
_LIVE_PHASES: Final = frozenset({"Pending", "Running"})

Patch = dict[str, Any]


class _Metadata(ApiStruct, frozen=True):
    uid: str = ""
    resource_version: str = ""
    deletion_timestamp: str | None = None
    labels: dict[str, str] = msgspec.field(default_factory=dict)
    finalizers: tuple[str, ...] = ()


class _Status(ApiStruct, frozen=True):
    phase: str = "Pending"


class TrackedPod(ApiStruct, frozen=True):
    """What a stored pod says about its place in the count."""

    metadata: _Metadata
    status: _Status = _Status()

    @property
    def is_live(self) -> bool:
        return self.status.phase in _LIVE_PHASES and not self.metadata.deletion_timestamp


def untrack_patch(pod: TrackedPod) -> Patch | None:
    """Return the patch that hides a pod's end. A pod that has already ended by itself counts."""
    metadata = pod.metadata
    if not pod.is_live or TRACKING_FINALIZER not in metadata.finalizers:
        return None
    others = [name for name in metadata.finalizers if name != TRACKING_FINALIZER]
    return {"metadata": {"finalizers": others, "labels": {UNTRACKED_LABEL: MARK_VERSION}}}


def track_patch(pod: TrackedPod, *, counts_failure: bool = True) -> Patch | None:
    """Return the patch that undoes `untrack_patch`, also for a pod that has ended meanwhile."""
    metadata = pod.metadata
    if UNTRACKED_LABEL not in metadata.labels:
        return None
    change: Patch = {"labels": {UNTRACKED_LABEL: None}}
    is_excused = pod.status.phase == "Failed" and not counts_failure
    if not (is_excused or metadata.deletion_timestamp):
        change["finalizers"] = with_tracking(metadata.finalizers)
    return {"metadata": change}


def with_tracking(finalizers: Sequence[str]) -> list[str]:
    """Return a pod's finalizers with the Job's. A pod that is being deleted accepts no new one."""
    return list(dict.fromkeys([*finalizers, TRACKING_FINALIZER]))
