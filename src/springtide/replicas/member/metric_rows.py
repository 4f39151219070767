"""Computes the samples of each member metric from a snapshot.

A row holds label values and a number. Unknown values have no row. The number of rows does not
depend on the number of members.
"""

from collections.abc import Callable, Iterator
from typing import Final, TypeAlias

import msgspec

from springtide.replicas.engine.export import PHASE_NUMBERS
from springtide.replicas.member.snapshot import PolicySnapshot, Snapshot
from springtide.replicas.model.behavior import ControllerMode

Row: TypeAlias = tuple[tuple[str, ...], float]
Rows: TypeAlias = "Callable[[CollectionInput], Iterator[Row]]"

_LABELS: Final = ("hpa_scaling_target", "hpa_scaling_ready")


class CollectionInput(msgspec.Struct, frozen=True, kw_only=True):
    """A snapshot, the collection time, and the maximum age of a query result."""

    snapshot: Snapshot
    now_s: float
    answer_ms_max: int
    skipped: dict[tuple[str, str], int] = {}

    def age_s(self, policy: PolicySnapshot) -> float | None:
        """Return the age of a policy's result; None if absent or expired on a follower."""
        if policy.pulled_ms is None:
            return None
        age_s = max(0.0, self.now_s - policy.pulled_ms / 1000)
        is_current = self.snapshot.is_leader or age_s * 1000 <= self.answer_ms_max
        return age_s if is_current else None


def single(said: Callable[[CollectionInput], float | None]) -> Rows:
    """Adapt a getter to an unlabeled metric, which is absent while it returns None."""

    def rows(moment: CollectionInput) -> Iterator[Row]:
        value = said(moment)
        if value is not None:
            yield (), value

    return rows


def expected(moment: CollectionInput, *, mode: ControllerMode) -> int | None:
    """Return the desired count if the controller is in `mode`."""
    return moment.snapshot.expected if moment.snapshot.mode is mode else None


def generation(moment: CollectionInput) -> int | None:
    status = moment.snapshot.status
    return None if status is None else status.generation


def phase(moment: CollectionInput) -> int:
    at = moment.snapshot.phase
    return 0 if at is None else PHASE_NUMBERS[at]


def clock_offset_s(moment: CollectionInput) -> float | None:
    offset_ms = moment.snapshot.clock_offset_ms
    return None if offset_ms is None else offset_ms / 1000


def valid(moment: CollectionInput) -> Iterator[Row]:
    for each in moment.snapshot.policies:
        if moment.age_s(each) is not None:
            yield (each.name, "up"), float(not each.up_unknown)
            yield (each.name, "down"), float(not each.down_unknown)


def values(moment: CollectionInput) -> Iterator[Row]:
    for each in moment.snapshot.policies:
        if each.value is not None and moment.age_s(each) is not None:
            yield (each.name,), each.value


def ages(moment: CollectionInput) -> Iterator[Row]:
    for each in moment.snapshot.policies:
        age_s = moment.age_s(each)
        if age_s is not None:
            yield (each.name,), age_s


def checked(moment: CollectionInput) -> Iterator[Row]:
    for each in moment.snapshot.policies:
        yield (each.name,), float(each.is_checked)


def unknown(moment: CollectionInput) -> Iterator[Row]:
    for each in moment.snapshot.policies:
        for reason, count in each.unknown_counts.items():
            yield (each.name, reason), count


def suggestions(moment: CollectionInput) -> Iterator[Row]:
    """Yield the suggested counts, on the leader only."""
    snapshot = moment.snapshot
    if not snapshot.is_leader:
        return
    for direction, replicas in (("up", snapshot.suggestion_up), ("down", snapshot.suggestion_down)):
        if replicas is not None:
            yield (direction,), replicas


def transitions(moment: CollectionInput) -> Iterator[Row]:
    none = {(label, to): 0 for label in _LABELS for to in ("0", "1")}
    yield from {**none, **moment.snapshot.tally.label_transitions}.items()


def backend_errors(moment: CollectionInput) -> Iterator[Row]:
    for operation, count in moment.snapshot.tally.backend_errors.items():
        yield (operation,), count


def exits(moment: CollectionInput) -> Iterator[Row]:
    for kind, count in moment.snapshot.tally.exits.items():
        yield (kind,), count


def skipped(moment: CollectionInput) -> Iterator[Row]:
    yield from moment.skipped.items()
