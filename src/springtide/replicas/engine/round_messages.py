"""Events and commands of the round state machine."""

from typing import TypeAlias

import msgspec

from springtide.replicas.engine.deployment.plan import DeploymentPlan
from springtide.replicas.engine.deployment.view import DeploymentView
from springtide.replicas.engine.workload_changes import StatefulSetView
from springtide.replicas.model.limits import RoundSchedule
from springtide.replicas.model.status import LowLoad, ScalingStatus


class StatusSeen(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The stored status, or None. A reset store reports None before its new revisions."""

    status: ScalingStatus | None
    revision: int
    now_ms: int
    cause: str


class StatusUnreadable(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The stored status cannot be decoded and must be rewritten."""

    why: str
    revision: int
    cause: str


class Decided(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """An evaluation finished. `observed` is the member count for the initial status.

    Where victims are named, `deployment` has the pods. Other coordinated Deployments
    complete a scale-down round when `are_victims_drained`.
    """

    replicas: int
    observed: int
    now_ms: int
    why: str
    cause: str
    is_down_unknown: bool = False
    are_victims_drained: bool = False
    deployment: DeploymentView | None = None
    low_loads: tuple[LowLoad, ...] = ()


class WorkloadSeen(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The leader looked at the workload, which it does more often than it evaluates."""

    view: DeploymentView | StatefulSetView
    now_ms: int
    cause: str


class Rescheduled(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """An operator postponed the current round."""

    schedule: RoundSchedule
    now_ms: int
    cause: str


class Written(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The status write succeeded."""

    revision: int
    cause: str


class NotWritten(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The write conflicted, or its outcome is unknown."""

    cause: str


class LeadershipStarted(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    cause: str


class PutStatus(msgspec.Struct, frozen=True):
    """Write the status if `revision` is still current.

    No decision is made until `Written` or `NotWritten` arrives; a timeout is `NotWritten`.
    """

    status: ScalingStatus
    revision: int


class ReadStatus(msgspec.Struct, frozen=True):
    """Read the status again."""


class PrimeWindows(msgspec.Struct, frozen=True):
    """Reset the stabilization windows to this count."""

    expect: int


class ResumeWindows(msgspec.Struct, frozen=True):
    """Continue the stabilization windows from the status, which another leader may have written."""


class ReportProblem(msgspec.Struct, frozen=True):
    message: str


Event: TypeAlias = (
    StatusSeen
    | StatusUnreadable
    | Decided
    | WorkloadSeen
    | Rescheduled
    | Written
    | NotWritten
    | LeadershipStarted
)
Command: TypeAlias = (
    PutStatus | ReadStatus | PrimeWindows | ResumeWindows | ReportProblem | DeploymentPlan
)
