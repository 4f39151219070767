"""What one member shows of itself in metrics, from what it knows at a moment.

Who holds the lock never takes back the number of replicas to scale to. A follower shows it only as
long as it heard of the status lately, so that a member that is cut off does not hold others up for
good. The number of a member that may hold state is shown until it serves no more, and then as zero
for as long as it takes until everybody has seen it.
"""

from typing import Final

import msgspec

from springtide.replicas.engine.labels import LabelState
from springtide.replicas.engine.phases import PHASE_BITS, RoundPhase, exported_replicas, phase
from springtide.replicas.model.behavior import SAFE, ControllerMode, ScalingBehavior
from springtide.replicas.model.status import ScalingStatus

EXPECT: Final = "hpa_expect_replicas"
EXPECT_OBSERVED: Final = "hpa_expect_replicas_observed"
STATEFUL_INDEX: Final = "hpa_stateful_index"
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
"""How `hpa_round_phase` shows the phase; zero is no status."""


class ExportRules(msgspec.Struct, frozen=True, kw_only=True):
    """How often metrics are taken and fetched, and how old a follower's status may be."""

    is_enabled: bool = True
    export_interval_ms: int = 10_000
    scrape_interval_ms: int = 15_000
    status_age_ms_max: int = 60_000
    knobs: ScalingBehavior = SAFE

    @property
    def linger_ms(self) -> int:
        """Return how long a last value has to be shown until everybody has seen it."""
        return self.export_interval_ms + self.scrape_interval_ms


class ExportInput(msgspec.Struct, frozen=True, kw_only=True):
    """What a member knows of itself and of the status at one moment.

    `unready_ms` is for how long it has not served, None while it does. `stateful_count` is how
    many members may hold state, for workloads whose members have no order.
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
    """What the member shows; None is no series at all."""

    expect: int | None
    stateful_index: int | None
    mask: int
    generation: int
    phase: int
    status_age_ms: int


def expect_name(knobs: ScalingBehavior) -> str:
    """Return under which name replicas are shown; nobody scales by what is only observed."""
    return EXPECT_OBSERVED if knobs.mode is ControllerMode.OBSERVE else EXPECT


def exported_values(rules: ExportRules, seat: ExportInput) -> ExportedValues:
    """Return what the member shows now."""
    status = seat.status
    return ExportedValues(
        expect=_expect(rules, seat),
        stateful_index=_stateful_index(rules, seat),
        mask=mask(rules, seat),
        generation=status.generation if status is not None else 0,
        phase=PHASE_NUMBERS[_phase(rules, status, seat)] if status is not None else 0,
        status_age_ms=seat.status_age_ms,
    )


def mask(rules: ExportRules, seat: ExportInput) -> int:
    """Return who the member is, both labels and the phase, a bit each."""
    bits = (
        (LEADER_BIT, seat.holds_lock),
        (ORDINAL_BIT, seat.has_ordinal),
        (READY_BIT, seat.labels.is_ready),
        (TARGET_BIT, seat.labels.is_target),
    )
    found = sum(bit for bit, is_set in bits if is_set)
    if seat.status is None:
        return found
    return found | PHASE_BITS[_phase(rules, seat.status, seat)]


def has_lingered(rules: ExportRules, seat: ExportInput) -> bool:
    """Return whether everybody has seen that a stopping member serves no more."""
    is_gone = seat.labels.plan.is_stopping and not seat.labels.is_ready
    return is_gone and seat.unready_ms is not None and seat.unready_ms >= rules.linger_ms


def _expect(rules: ExportRules, seat: ExportInput) -> int | None:
    if not rules.is_enabled or seat.status is None:
        return None
    if not seat.holds_lock and not _follower_may_export(rules, seat):
        return None
    return exported_replicas(seat.status, seat.now_ms, knobs=rules.knobs)


def _follower_may_export(rules: ExportRules, seat: ExportInput) -> bool:
    is_known = seat.status_age_ms <= rules.status_age_ms_max
    return is_known and (rules.knobs.do_followers_export or seat.has_led)


def _stateful_index(rules: ExportRules, seat: ExportInput) -> int | None:
    if not rules.is_enabled or has_lingered(rules, seat):
        return None
    return seat.labels.stateful_index if seat.stateful_count is None else seat.stateful_count


def _phase(rules: ExportRules, status: ScalingStatus, seat: ExportInput) -> RoundPhase:
    return phase(status, seat.now_ms, knobs=rules.knobs)
