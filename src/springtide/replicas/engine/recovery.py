"""Blocks scale-down after an outage until the workload matches its status again.

After an outage longer than `outage_ms_min`, replicas, members and Target labels must match the
status for a full window. Every member tracks outages, so a new leader knows of them too. Times are
monotonic, except those of the status.
"""

from enum import StrEnum
from typing import TypeAlias, assert_never

import msgspec
from msgspec.structs import replace

from springtide.replicas.engine.phases import RoundPhase, exported_replicas, phase
from springtide.replicas.engine.scale_down_holds import format_indexes
from springtide.replicas.model.behavior import SAFE, ControllerMode, ScalingBehavior
from springtide.replicas.model.status import ScalingStatus


class OutageSource(StrEnum):
    STORE = "store"
    METRICS = "metrics"


class RecoveryConfig(msgspec.Struct, frozen=True, kw_only=True):
    """Target labels are compared only if `compares_labels`. The hold ends after `wait_ms_max`."""

    outage_ms_min: int = 30_000
    window_down_ms: int = 0
    wait_ms_max: int = 600_000
    compares_labels: bool = True
    knobs: ScalingBehavior = SAFE


class RecoveryState(msgspec.Struct, frozen=True, kw_only=True):
    """The start of each ongoing outage, and the progress of the consistency check."""

    outage_since_ms: dict[OutageSource, int] = {}
    is_due: bool = False
    due_since_ms: int = 0
    matching_since_ms: int | None = None
    mismatch: str = ""

    @property
    def holds(self) -> tuple[str, ...]:
        """The reasons that block scale-down, if any."""
        if not self.is_due:
            return ()
        if self.mismatch:
            return (self.mismatch,)
        if self.matching_since_ms is None:
            return ("The workload has not been compared with the status since an outage.",)
        return ("After an outage, the workload must match the status for a full window.",)


class SourceUnavailable(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """May be delivered repeatedly."""

    source: OutageSource
    monotonic_ms: int
    cause: str


class SourceAvailable(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """May be delivered repeatedly."""

    source: OutageSource
    monotonic_ms: int
    cause: str


class DistributionSeen(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The live and Target (`owners`) indexes, and the workload's replicas if readable.

    `floor` is the highest protected index, which may exceed the desired count. The indexes in
    `down` are not waited for, nor are the `unstarted` pods, which may lack a node for long.
    """

    status: ScalingStatus
    members: frozenset[int]
    owners: frozenset[int]
    now_ms: int
    monotonic_ms: int
    cause: str
    replicas: int | None = None
    floor: int = 0
    down: frozenset[int] = frozenset()
    unstarted: int = 0


class DistributionMismatch(msgspec.Struct, frozen=True):
    """Report that the workload does not match the status after an outage."""

    message: str


Event: TypeAlias = SourceUnavailable | SourceAvailable | DistributionSeen
Transition: TypeAlias = tuple[RecoveryState, tuple[DistributionMismatch, ...]]


def step(config: RecoveryConfig, state: RecoveryState, event: Event) -> Transition:
    """Apply an event. An unchanged mismatch is reported only once."""
    match event:
        case SourceUnavailable(source=source, monotonic_ms=monotonic_ms):
            outages = {source: monotonic_ms, **state.outage_since_ms}
            return replace(state, outage_since_ms=outages), ()
        case SourceAvailable():
            return _on_available(config, state, event), ()
        case DistributionSeen():
            return _on_distribution(config, state, event) if state.is_due else (state, ())
        case _:
            assert_never(event)


def differences(config: RecoveryConfig, distribution: DistributionSeen) -> tuple[str, ...]:
    """Return a message for each difference from the status."""
    messages = _member_differences(config, distribution)
    if config.compares_labels:
        messages += _target_differences(config, distribution)
    return tuple(messages)


def _member_differences(config: RecoveryConfig, distribution: DistributionSeen) -> list[str]:
    exported = exported_replicas(distribution.status, distribution.now_ms, knobs=config.knobs)
    messages = []
    if distribution.replicas is not None and distribution.replicas != max(
        exported, distribution.floor
    ):
        message = f"The workload is set to {distribution.replicas} replicas"
        messages.append(f"{message}; expected {max(exported, distribution.floor)}.")
    missing = set(range(1, min(exported, distribution.status.expect) + 1)) - distribution.members
    missing -= distribution.down
    if len(missing) > distribution.unstarted:
        messages.append(f"Indexes without a live member: {format_indexes(missing)}.")
    return messages


def _target_differences(config: RecoveryConfig, distribution: DistributionSeen) -> list[str]:
    messages = []
    expected = _expected_targets(config, distribution)
    unexpected = distribution.owners - set(range(1, expected + config.knobs.rank_slack + 1))
    if unexpected:
        messages.append(f"Indexes that are Target but should not be: {format_indexes(unexpected)}.")
    exported = exported_replicas(distribution.status, distribution.now_ms, knobs=config.knobs)
    idle = set(range(1, min(exported, expected) + 1)) & distribution.members - distribution.owners
    idle -= distribution.down
    if idle:
        messages.append(f"Indexes that should be Target but are not: {format_indexes(idle)}.")
    return messages


def _expected_targets(config: RecoveryConfig, distribution: DistributionSeen) -> int:
    if config.knobs.mode is ControllerMode.DRAIN_ALL:
        return 0
    status = distribution.status
    is_pending = phase(status, distribution.now_ms, knobs=config.knobs) is RoundPhase.PENDING
    return status.current if is_pending else status.expect


def _on_available(
    config: RecoveryConfig, state: RecoveryState, event: SourceAvailable
) -> RecoveryState:
    since_ms = state.outage_since_ms.get(event.source)
    if since_ms is None:
        return state
    outages = {
        source: ms for source, ms in state.outage_since_ms.items() if source is not event.source
    }
    state = replace(state, outage_since_ms=outages)
    if event.monotonic_ms - since_ms <= config.outage_ms_min:
        return state
    return replace(
        state, is_due=True, due_since_ms=event.monotonic_ms, matching_since_ms=None, mismatch=""
    )


def _on_distribution(
    config: RecoveryConfig, state: RecoveryState, distribution: DistributionSeen
) -> Transition:
    recovered = RecoveryState(outage_since_ms=state.outage_since_ms)
    # Some differences last, such as the surge of a stuck update. Drains still protect the state.
    if distribution.monotonic_ms - state.due_since_ms >= config.wait_ms_max:
        return recovered, ()
    messages = differences(config, distribution)
    if messages:
        message = " ".join(messages)
        commands = () if message == state.mismatch else (DistributionMismatch(message),)
        return replace(state, matching_since_ms=None, mismatch=message), commands
    since_ms = (
        distribution.monotonic_ms if state.matching_since_ms is None else state.matching_since_ms
    )
    if distribution.monotonic_ms - since_ms >= config.window_down_ms:
        return recovered, ()
    return replace(state, matching_since_ms=since_ms, mismatch=""), ()
