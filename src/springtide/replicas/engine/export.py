"""Computes the scaling metrics that a member exports.

The leader always exports the desired count. A follower does so only while its status is fresh, so a
partitioned member cannot block scaling forever. A member exports its index while it is Ready, then
zero for long enough to be scraped.
"""

from collections.abc import Container, Iterable
from typing import Final

import msgspec

from springtide.replicas.engine.labels import LabelState
from springtide.replicas.engine.phases import PHASE_BITS, RoundPhase, exported_replicas, phase
from springtide.replicas.model.behavior import SAFE, ScalingBehavior
from springtide.replicas.model.member import Member
from springtide.replicas.model.status import ScalingStatus

EXPECT: Final = "hpa_expect_replicas"
EXPECT_OBSERVED: Final = "hpa_expect_replicas_observed"
STATEFUL_INDEX: Final = "hpa_stateful_index"
WORKLOAD_FLOOR: Final = "hpa_workload_floor"
MEMBER_INDEX: Final = "hpa_member_index"
LEADER_BIT: Final = 0x1
ORDINAL_BIT: Final = 0x2
READY_BIT: Final = 0x10
TARGET_BIT: Final = 0x20
PHASE_NUMBERS: Final = {
    RoundPhase.PENDING: 1,
    RoundPhase.MIGRATING: 2,
    RoundPhase.WAITING: 3,
    RoundPhase.DONE: 4,
}
"""Values of `hpa_round_phase`; 0 means no status."""


class ExportRules(msgspec.Struct, frozen=True, kw_only=True):
    is_enabled: bool = True
    export_interval_ms: int = 10_000
    scrape_interval_ms: int = 15_000
    status_age_ms_max: int = 60_000
    knobs: ScalingBehavior = SAFE

    @property
    def linger_ms(self) -> int:
        """How long a final value must be exported to be scraped."""
        return self.export_interval_ms + self.scrape_interval_ms


class ExportInput(msgspec.Struct, frozen=True, kw_only=True):
    """A member's current state.

    `unready_ms` is how long it has not been Ready, or None. `stateful_count` is the number of Ready
    members, for workloads without ordinals.
    """

    now_ms: int
    labels: LabelState
    status: ScalingStatus | None = None
    status_age_ms: int = 0
    holds_lock: bool = False
    has_led: bool = False
    has_ordinal: bool = False
    unready_ms: int | None = None
    stateful_count: int | None = None


class ExportedValues(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """None means that the series is absent."""

    expect: int | None
    stateful_index: int | None
    mask: int
    generation: int
    phase: int
    status_age_ms: int


def exported_values(rules: ExportRules, member: ExportInput) -> ExportedValues:
    status = member.status
    return ExportedValues(
        expect=_expect(rules, member),
        stateful_index=_stateful_index(rules, member),
        mask=mask(rules, member),
        generation=status.generation if status is not None else 0,
        phase=PHASE_NUMBERS[_phase(rules, status, member)] if status is not None else 0,
        status_age_ms=member.status_age_ms,
    )


def mask(rules: ExportRules, member: ExportInput) -> int:
    """Return the bit mask of leadership, ordinal, labels and round phase."""
    bits = (
        (LEADER_BIT, member.holds_lock),
        (ORDINAL_BIT, member.has_ordinal),
        (READY_BIT, member.labels.is_ready),
        (TARGET_BIT, member.labels.is_target),
    )
    flags = sum(bit for bit, is_set in bits if is_set)
    if member.status is None:
        return flags
    return flags | PHASE_BITS[_phase(rules, member.status, member)]


def has_lingered(rules: ExportRules, member: ExportInput) -> bool:
    """Return whether a stopping member has exported zero long enough to be scraped."""
    has_stopped = member.labels.plan.is_stopping and not member.labels.is_ready
    return has_stopped and member.unready_ms is not None and member.unready_ms >= rules.linger_ms


def undrained_members(members: Iterable[Member], lost: Container[str] = ()) -> list[Member]:
    """Return the members whose pods the floor must keep, as far as the store shows."""
    undrained = []
    for member in members:
        # A terminating pod is past protecting, and counting it would bring it back.
        if (member.is_stopping and not member.is_alive) or member.name in lost:
            continue
        # The application keeps its sessions while its sidecar is down, or before it has one.
        is_silent = not member.is_alive or member.started_ms == 0
        if member.is_ready or member.may_hold_state or is_silent:
            undrained.append(member)
    return undrained


def _expect(rules: ExportRules, member: ExportInput) -> int | None:
    if not rules.is_enabled or member.status is None:
        return None
    if not member.holds_lock and not _follower_may_export(rules, member):
        return None
    return exported_replicas(member.status, member.now_ms, knobs=rules.knobs)


def _follower_may_export(rules: ExportRules, member: ExportInput) -> bool:
    is_fresh = member.status_age_ms <= rules.status_age_ms_max
    return is_fresh and (rules.knobs.do_followers_export or member.has_led)


def _stateful_index(rules: ExportRules, member: ExportInput) -> int | None:
    if not rules.is_enabled or has_lingered(rules, member):
        return None
    return member.labels.stateful_index if member.stateful_count is None else member.stateful_count


def _phase(rules: ExportRules, status: ScalingStatus, member: ExportInput) -> RoundPhase:
    return phase(status, member.now_ms, knobs=rules.knobs)
