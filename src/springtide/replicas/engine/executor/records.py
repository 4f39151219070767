"""State, events and commands of the executor. Times are monotonic milliseconds."""

from enum import StrEnum
from typing import Final, TypeAlias

import msgspec

from springtide.replicas.model.execution import MemberInstance, MemberObservation, ScaleRequest

STARTS_MAX: Final = 16
"""Maximum number of starts between observations."""
DOUBLINGS_MAX: Final = 6
"""Cap on the backoff exponent."""


class ExecutionRules(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """Executor settings.

    - `least`, `most`: replica bounds.
    - `by_number`: the back end takes a count instead of individual indexes.
    - `grace_ms`: a stop that takes longer is reported as overdue.
    - `force_after_ms`: kill a member this long after its stop request; None never kills.
    - `settle_ms`: time for an action with an unknown outcome to become visible.
    - `wish_ms_max`: maximum age of the desired state.
    - `checks_members`: trust the floor only if all members report.
    """

    least: int = 1
    most: int = 100
    by_number: bool = False
    grace_ms: int = 30_000
    force_after_ms: int | None = None
    settle_ms: int = 30_000
    retry_ms: int = 5_000
    steady_ms: int = 60_000
    wish_ms_max: int = 60_000
    checks_members: bool = True


class ExecutorPhase(StrEnum):
    STEADY = "Steady"
    GROWING = "Growing"
    DRAINING = "Draining"


class DesiredState(msgspec.Struct, frozen=True, kw_only=True):
    """The desired count (`expect`), the floor and the Ready indexes; None if unknown.

    `spoken` is the number of reporting members, or None if the floor does not depend on it.
    `alive` has the indexes of the members that the source sees, whoever started them.
    """

    generation: int | None = None
    expect: int | None = None
    floor: int | None = None
    ready: frozenset[int] | None = None
    spoken: int | None = None
    why: str = ""
    alive: frozenset[int] | None = None


class ActionAttempt(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """Retry state: the attempt count, the last attempt and the earliest next one."""

    tries: int
    at_ms: int
    again_ms: int


class PendingStop(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    index: int
    since_ms: int
    is_forced: bool = False


class ExecutorState(msgspec.Struct, frozen=True, kw_only=True):
    """State of the executor.

    - `wish`: the desired state, read at `wished_ms`.
    - `is_looking`: an observation is in flight.
    - `awaited`: indexes or counts with an action in flight.
    - `lost`: Ready members that exited unexpectedly; each stays desired until it is back.
    - `grown_ms`: when a new member was last observed.
    - `last_count`: the members to keep running while the desired count or the floor is unknown.
    - `recovering`: the count that was restored without a desired one. It stays until
      `recovering_until_ms`, so that the members can declare their state.
    - `managed`: indexes that were observed and have not left the source since.
    - `unmanaged`: indexes that only the source sees, such as members started by hand.
    - `unstarted`: how many of the `nodes` have never run, such as pods that wait for a node.
    """

    phase: ExecutorPhase = ExecutorPhase.STEADY
    generation: int = 0
    wish: DesiredState = DesiredState()
    wished_ms: int = 0
    nodes: tuple[MemberInstance, ...] | None = None
    grown_ms: int = -1
    is_looking: bool = False
    awaited: frozenset[int] = frozenset()
    touched_ms: int = 0
    attempts: dict[int, ActionAttempt] = {}
    stops: tuple[PendingStop, ...] = ()
    lost: frozenset[int] = frozenset()
    desired: int | None = None
    why: str = "Nothing has been observed yet."
    last_count: int = 0
    recovering: int = 0
    recovering_until_ms: int = 0
    managed: frozenset[int] = frozenset()
    unmanaged: frozenset[int] = frozenset()
    unstarted: int = 0


class DesiredStateRead(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    wish: DesiredState
    now_ms: int
    cause: str


class MembersObserved(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """`asked_ms` is when the observation started."""

    observation: MemberObservation
    asked_ms: int
    now_ms: int
    cause: str


class ObservationFailed(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    words: str
    now_ms: int
    cause: str


class Started(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The member was started or was already running."""

    index: int
    now_ms: int
    cause: str


class Stopped(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """A stop or kill was sent. The member is gone once it is no longer observed."""

    index: int
    now_ms: int
    cause: str


class Scaled(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The back end accepted the count."""

    desired: int
    now_ms: int
    cause: str


class ActionTimedOut(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The outcome is unknown; the action may still take effect."""

    index: int
    words: str
    now_ms: int
    cause: str


class ActionFailed(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The action had no effect."""

    index: int
    words: str
    now_ms: int
    cause: str


class Tick(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    now_ms: int
    cause: str


class Observe(msgspec.Struct, frozen=True):
    """List the members."""

    why: str


class Start(msgspec.Struct, frozen=True):
    """Start a member. Succeeds if it is already running."""

    index: int
    why: str


class StopGracefully(msgspec.Struct, frozen=True):
    index: int
    why: str


class Kill(msgspec.Struct, frozen=True):
    index: int
    why: str


class ScaleTo(msgspec.Struct, frozen=True):
    order: ScaleRequest
    why: str


class SaveGeneration(msgspec.Struct, frozen=True):
    """Persist the applied generation."""

    generation: int
    why: str


class ReportRejection(msgspec.Struct, frozen=True):
    """Report that an outdated desired state was rejected."""

    why: str


ActionResult: TypeAlias = Started | Stopped | Scaled | ActionTimedOut | ActionFailed
Event: TypeAlias = DesiredStateRead | MembersObserved | ObservationFailed | ActionResult | Tick
ExecutorAction: TypeAlias = Start | StopGracefully | Kill | ScaleTo
Command: TypeAlias = Observe | ExecutorAction | SaveGeneration | ReportRejection
Transition: TypeAlias = tuple[ExecutorState, tuple[Command, ...]]
