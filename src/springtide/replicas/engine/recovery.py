"""Blocks scale-down after an outage until the workload matches its status again.

After an outage longer than `outage_ms_min`, replicas, members and Target labels must match the
status for a full window. Every member tracks outages, so a new leader knows of them too. Times are
monotonic, except those of the status.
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
    STORE = "store"
    METRICS = "metrics"


class RecoveryConfig(msgspec.Struct, frozen=True, kw_only=True):
    """Target labels are compared only if `are_labels_led`."""

    outage_ms_min: int = 30_000
    window_down_ms: int = 0
    are_labels_led: bool = True
    knobs: ScalingBehavior = SAFE


class RecoveryState(msgspec.Struct, frozen=True, kw_only=True):
    """The start of each ongoing outage, and the progress of the consistency check."""

    away_since_ms: dict[OutageSource, int] = {}
    is_due: bool = False
    equal_since_ms: int | None = None
    mismatch: str = ""

    @property
    def holds(self) -> tuple[str, ...]:
        """The reasons that block scale-down, if any."""
        if not self.is_due:
            return ()
        if self.mismatch:
            return (self.mismatch,)
        if self.equal_since_ms is None:
            return ("The workload has not been compared with the status since an outage.",)
        return ("After an outage, the workload must match the status for a full window.",)


class SourceUnavailable(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """May be delivered repeatedly."""

    source: OutageSource
    steady_ms: int
    cause: str


class SourceAvailable(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """May be delivered repeatedly."""

    source: OutageSource
    steady_ms: int
    cause: str


class DistributionSeen(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The live and Target (`owners`) indexes, and the workload's replicas if readable.

    `floor` is the highest protected index, which may exceed the desired count.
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
    """Report that the workload does not match the status after an outage."""

    words: str


Event: TypeAlias = SourceUnavailable | SourceAvailable | DistributionSeen
Transition: TypeAlias = tuple[RecoveryState, tuple[DistributionMismatch, ...]]


def step(checking: RecoveryConfig, state: RecoveryState, event: Event) -> Transition:
    """Apply an event. An unchanged mismatch is reported only once."""
    match event:
        case SourceUnavailable(source=source, steady_ms=steady_ms):
            outages = {source: steady_ms, **state.away_since_ms}
            return replace(state, away_since_ms=outages), ()
        case SourceAvailable():
            return _on_available(checking, state, event), ()
        case DistributionSeen():
            return _on_distribution(checking, state, event) if state.is_due else (state, ())
        case _:
            assert_never(event)


def differences(checking: RecoveryConfig, survey: DistributionSeen) -> tuple[str, ...]:
    """Return a message for each difference from the status."""
    found = _differences_of_members(checking, survey)
    if checking.are_labels_led:
        found += _differences_of_owners(checking, survey)
    return tuple(found)


def _differences_of_members(config: RecoveryConfig, survey: DistributionSeen) -> list[str]:
    exported = exported_replicas(survey.status, survey.now_ms, knobs=config.knobs)
    found = []
    if survey.replicas is not None and survey.replicas != max(exported, survey.floor):
        message = f"The workload is set to {survey.replicas} replicas"
        found.append(f"{message}; expected {max(exported, survey.floor)}.")
    missing = set(range(1, min(exported, survey.status.expect) + 1)) - survey.members
    if missing:
        found.append(f"Indexes without a live member: {format_indexes(missing)}.")
    return found


def _differences_of_owners(config: RecoveryConfig, survey: DistributionSeen) -> list[str]:
    found = []
    owning = _expected_targets(config, survey)
    unexpected = survey.owners - set(range(1, owning + config.knobs.rank_slack + 1))
    if unexpected:
        found.append(f"Indexes that are Target but should not be: {format_indexes(unexpected)}.")
    exported = exported_replicas(survey.status, survey.now_ms, knobs=config.knobs)
    idle = set(range(1, min(exported, owning) + 1)) & survey.members - survey.owners
    if idle:
        found.append(f"Indexes that should be Target but are not: {format_indexes(idle)}.")
    return found


def _expected_targets(config: RecoveryConfig, survey: DistributionSeen) -> int:
    if config.knobs.mode is ControllerMode.DRAIN_ALL:
        return 0
    status = survey.status
    is_pending = phase(status, survey.now_ms, knobs=config.knobs) is RoundPhase.PENDING
    return status.current if is_pending else status.expect


def _on_available(
    config: RecoveryConfig, state: RecoveryState, event: SourceAvailable
) -> RecoveryState:
    since_ms = state.away_since_ms.get(event.source)
    if since_ms is None:
        return state
    outages = {each: ms for each, ms in state.away_since_ms.items() if each is not event.source}
    state = replace(state, away_since_ms=outages)
    if event.steady_ms - since_ms <= config.outage_ms_min:
        return state
    return replace(state, is_due=True, equal_since_ms=None, mismatch="")


def _on_distribution(
    config: RecoveryConfig, state: RecoveryState, survey: DistributionSeen
) -> Transition:
    found = differences(config, survey)
    if found:
        message = " ".join(found)
        commands = () if message == state.mismatch else (DistributionMismatch(message),)
        return replace(state, equal_since_ms=None, mismatch=message), commands
    since_ms = survey.steady_ms if state.equal_since_ms is None else state.equal_since_ms
    is_over = survey.steady_ms - since_ms >= config.window_down_ms
    equal = replace(state, equal_since_ms=since_ms, mismatch="")
    return replace(equal, is_due=False, equal_since_ms=None) if is_over else equal, ()
