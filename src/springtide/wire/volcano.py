"""The requests of Volcano's extender plugin. Fields that Springtide does not read are skipped."""

from collections.abc import Callable
from enum import IntEnum
from typing import Final

import msgspec


class TaskStatus(IntEnum):
    """The states of a task in a Volcano session."""

    PENDING = 1
    ALLOCATED = 2
    PIPELINED = 4
    BINDING = 8
    BOUND = 16
    RUNNING = 32
    RELEASING = 64
    SUCCEEDED = 128


READY_STATUSES: Final = frozenset(TaskStatus) - {
    TaskStatus.PENDING,
    TaskStatus.PIPELINED,
    TaskStatus.RELEASING,
}
VERSION_MIN: Final = "1.13"
"""Earlier releases ignore `allocateFuncVerb`."""
ABSTAIN: Final = 0
PERMIT: Final = 1


class _PodStatus(msgspec.Struct, frozen=True, rename="camel"):
    nominated_node_name: str = ""


class _PodSpec(msgspec.Struct, frozen=True, rename="camel"):
    resource_claims: list[msgspec.Raw] | None = None


class _Pod(msgspec.Struct, frozen=True):
    spec: _PodSpec = _PodSpec()
    status: _PodStatus = _PodStatus()


class _Resources(msgspec.Struct, frozen=True, rename="pascal"):
    scalar_resources: dict[str, float] | None = None


class VolcanoTask(msgspec.Struct, frozen=True, kw_only=True, rename="pascal"):
    """A pod. Volcano's Binding will carry `pod_annotations`, as of the start of its session.

    A `best_effort` pod requests nothing, so the action `backfill` places it.
    """

    uid: str = msgspec.field(name="UID")
    status: int
    job: str = ""
    node_name: str = ""
    resreq: _Resources | None = None
    pod: _Pod | None = None
    pod_annotations: dict[str, str] | None = None
    best_effort: bool = False

    @property
    def has_claims(self) -> bool:
        return self.pod is not None and bool(self.pod.spec.resource_claims)

    def may_request(self, matches: Callable[[str], object]) -> bool:
        """Return whether the pod requests a matching extended resource, or does not say."""
        return self.resreq is None or any(map(matches, self.resreq.scalar_resources or ()))


class _Node(msgspec.Struct, frozen=True, rename="pascal", gc=False):
    name: str


class _Job(msgspec.Struct, frozen=True, rename="pascal"):
    task_status_index: dict[int, dict[str, msgspec.Raw] | None] | None = None


class TaskRequest(msgspec.Struct, frozen=True):
    """The body of prioritize, allocateFunc and deallocateFunc; only the first has nodes."""

    task: VolcanoTask
    nodes: list[_Node] | None = None


def needs_scores(request: object) -> bool:
    """Return whether a request is for `prioritize`, and an error would crash Volcano's scheduler.

    Without scores, `backfill` has no best node, and dereferences it (Volcano 1.15.1).
    """
    return isinstance(request, TaskRequest) and bool(request.nodes) and request.task.best_effort


class VictimsRequest(msgspec.Struct, frozen=True):
    """The body of preemptable and reclaimable. Victims must be echoed whole."""

    evictor: VolcanoTask
    evictees: list[msgspec.Raw] | None = None


class JobRequest(msgspec.Struct, frozen=True):
    """The body of jobReady."""

    job: _Job


class IgnoredRequest(msgspec.Struct, frozen=True):
    """Any JSON object."""


NO_SCORES: Final[dict[str, object]] = {"nodeScore": {}, "errorMessage": ""}
NEUTRAL_RESPONSES: Final[dict[str, dict[str, object]]] = {
    "onSessionOpen": {},
    "onSessionClose": {},
    "predicate": {"status": "", "code": 0},
    "queueOverused": {"overused": False},
    "jobEnqueueable": {"status": ABSTAIN},
    "jobEnqueued": {},
}
"""The verbs on which Springtide has no opinion."""
