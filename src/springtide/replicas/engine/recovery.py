"""After an outage: whether what is there is what the status says, before anybody may leave.

Every member feeds this machine, so that whoever leads next knows of an outage that it saw. A source
that was away for longer than `outage_ms_min` makes a comparison due: replicas, members and owners
of new state must agree with the status through one whole window. Times are of a clock that never
runs back, apart from those of the status.
"""

from enum import StrEnum
from typing import TypeAlias, assert_never

import msgspec
from msgspec.structs import replace

from springtide.replicas.engine.holds import format_indexes
from springtide.replicas.engine.phases import RoundPhase, exported_replicas, phase
from springtide.replicas.model.behavior import SAFE, ControllerMode, ScalingBehavior
from springtide.replicas.model.status import ScalingStatus


class OutageSource(StrEnum):
    """What may be away."""

    STORE = "store"
    METRICS = "metrics"


class RecoveryConfig(msgspec.Struct, frozen=True, kw_only=True):
    """How long an outage is worth a comparison, and for how long all has to agree after it.

    Where labels do not follow the status, owners are not compared.
    """

    outage_ms_min: int = 30_000
    window_down_ms: int = 0
    are_labels_led: bool = True
    knobs: ScalingBehavior = SAFE


class RecoveryState(msgspec.Struct, frozen=True, kw_only=True):
    """Which sources are away since when, and how far the comparison is."""

    away_since_ms: dict[OutageSource, int] = {}
    is_due: bool = False
    equal_since_ms: int | None = None
    mismatch: str = ""

    @property
    def holds(self) -> tuple[str, ...]:
        """Return why nothing may shrink yet; nothing if it may."""
        if not self.is_due:
            return ()
        if self.mismatch:
            return (self.mismatch,)
        if self.equal_since_ms is None:
            return ("There was an outage, and what is there was not compared with the status yet.",)
        return (
            "There was an outage, and all has agreed with the status since less than a window.",
        )


class SourceUnavailable(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """A source does not answer; it is told once or often."""

    source: OutageSource
    steady_ms: int
    cause: str


class SourceAvailable(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """A source answers; it is told once or often."""

    source: OutageSource
    steady_ms: int
    cause: str


class DistributionSeen(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """What is there; `replicas` is what the workload is set to, None where nobody can read it.

    `floor` is the highest number that may hold state, which may keep more than the status asks for.
    """

    status: ScalingStatus
    members: frozenset[int]
    owners: frozenset[int]
    now_ms: int
    steady_ms: int
    cause: str
    replicas: int | None = None
    floor: int = 0


class DistributionMismatch(msgspec.Struct, frozen=True):
    """Tell an operator: after an outage something else is there than the status says."""

    words: str


Event: TypeAlias = SourceUnavailable | SourceAvailable | DistributionSeen
Transition: TypeAlias = tuple[RecoveryState, tuple[DistributionMismatch, ...]]


def step(checking: RecoveryConfig, state: RecoveryState, event: Event) -> Transition:
    """Fold one event into the recovery; a mismatch is told once for as long as it stays the same."""
    match event:
        case SourceUnavailable(source=source, steady_ms=steady_ms):
            away = {source: steady_ms, **state.away_since_ms}
            return replace(state, away_since_ms=away), ()
        case SourceAvailable():
            return _on_available(checking, state, event), ()
        case DistributionSeen():
            return _on_distribution(checking, state, event) if state.is_due else (state, ())
        case _:
            assert_never(event)


def differences(checking: RecoveryConfig, survey: DistributionSeen) -> tuple[str, ...]:
    """Return where what is there is not what the status says, as sentences."""
    found = _differences_of_members(checking, survey)
    if checking.are_labels_led:
        found += _differences_of_owners(checking, survey)
    return tuple(found)


def _differences_of_members(checking: RecoveryConfig, survey: DistributionSeen) -> list[str]:
    shown = exported_replicas(survey.status, survey.now_ms, knobs=checking.knobs)
    found = []
    if survey.replicas is not None and survey.replicas != max(shown, survey.floor):
        words = f"The workload is set to {survey.replicas} replicas"
        found.append(f"{words}, and {max(shown, survey.floor)} belong there.")
    missing = set(range(1, min(shown, survey.status.expect) + 1)) - survey.members
    if missing:
        found.append(f"Nobody lives under {format_indexes(missing)}.")
    return found


def _differences_of_owners(checking: RecoveryConfig, survey: DistributionSeen) -> list[str]:
    found = []
    owning = _expected_targets(checking, survey)
    strangers = survey.owners - set(range(1, owning + checking.knobs.rank_slack + 1))
    if strangers:
        found.append(f"New state goes to {format_indexes(strangers)}, which should not own any.")
    shown = exported_replicas(survey.status, survey.now_ms, knobs=checking.knobs)
    idle = set(range(1, min(shown, owning) + 1)) & survey.members - survey.owners
    if idle:
        found.append(f"No new state goes to {format_indexes(idle)}, which should own some.")
    return found


def _expected_targets(checking: RecoveryConfig, survey: DistributionSeen) -> int:
    if checking.knobs.mode is ControllerMode.DRAIN_ALL:
        return 0
    status = survey.status
    is_pending = phase(status, survey.now_ms, knobs=checking.knobs) is RoundPhase.PENDING
    return status.current if is_pending else status.expect


def _on_available(
    checking: RecoveryConfig, state: RecoveryState, event: SourceAvailable
) -> RecoveryState:
    since_ms = state.away_since_ms.get(event.source)
    if since_ms is None:
        return state
    away = {each: ms for each, ms in state.away_since_ms.items() if each is not event.source}
    state = replace(state, away_since_ms=away)
    if event.steady_ms - since_ms <= checking.outage_ms_min:
        return state
    return replace(state, is_due=True, equal_since_ms=None, mismatch="")


def _on_distribution(
    checking: RecoveryConfig, state: RecoveryState, survey: DistributionSeen
) -> Transition:
    found = differences(checking, survey)
    if found:
        words = " ".join(found)
        told = () if words == state.mismatch else (DistributionMismatch(words),)
        return replace(state, equal_since_ms=None, mismatch=words), told
    since_ms = survey.steady_ms if state.equal_since_ms is None else state.equal_since_ms
    is_over = survey.steady_ms - since_ms >= checking.window_down_ms
    equal = replace(state, equal_since_ms=since_ms, mismatch="")
    return replace(equal, is_due=False, equal_since_ms=None) if is_over else equal, ()
