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


def single(getter: Callable[[CollectionInput], float | None]) -> Rows:
    """Adapt a getter to an unlabeled metric, which is absent while it returns None."""

    def rows(inputs: CollectionInput) -> Iterator[Row]:
        value = getter(inputs)
        if value is not None:
            yield (), value

    return rows


def expected(inputs: CollectionInput, *, mode: ControllerMode) -> int | None:
    """Return the desired count if the controller is in `mode`."""
    return inputs.snapshot.expected if inputs.snapshot.mode is mode else None


def generation(inputs: CollectionInput) -> int | None:
    status = inputs.snapshot.status
    return None if status is None else status.generation


def phase(inputs: CollectionInput) -> int:
    current = inputs.snapshot.phase
    return 0 if current is None else PHASE_NUMBERS[current]


def clock_offset_s(inputs: CollectionInput) -> float | None:
    offset_ms = inputs.snapshot.clock_offset_ms
    return None if offset_ms is None else offset_ms / 1000


def valid(inputs: CollectionInput) -> Iterator[Row]:
    for policy in inputs.snapshot.policies:
        if inputs.age_s(policy) is not None:
            yield (policy.name, "up"), float(not policy.up_unknown)
            yield (policy.name, "down"), float(not policy.down_unknown)


def values(inputs: CollectionInput) -> Iterator[Row]:
    for policy in inputs.snapshot.policies:
        if policy.value is not None and inputs.age_s(policy) is not None:
            yield (policy.name,), policy.value


def ages(inputs: CollectionInput) -> Iterator[Row]:
    for policy in inputs.snapshot.policies:
        age_s = inputs.age_s(policy)
        if age_s is not None:
            yield (policy.name,), age_s


def checked(inputs: CollectionInput) -> Iterator[Row]:
    for policy in inputs.snapshot.policies:
        yield (policy.name,), float(policy.is_checked)


def never_scales_down(inputs: CollectionInput) -> Iterator[Row]:
    for policy in inputs.snapshot.policies:
        if policy.never_scales_down:
            yield (policy.name,), 1


def unknown(inputs: CollectionInput) -> Iterator[Row]:
    for policy in inputs.snapshot.policies:
        for reason, count in policy.unknown_counts.items():
            yield (policy.name, reason), count


def suggestions(inputs: CollectionInput) -> Iterator[Row]:
    """Yield the suggested counts, on the leader only."""
    snapshot = inputs.snapshot
    if not snapshot.is_leader:
        return
    for direction, replicas in (("up", snapshot.suggestion_up), ("down", snapshot.suggestion_down)):
        if replicas is not None:
            yield (direction,), replicas


def transitions(inputs: CollectionInput) -> Iterator[Row]:
    zeros = {(label, to): 0 for label in _LABELS for to in ("0", "1")}
    yield from {**zeros, **inputs.snapshot.tally.label_transitions}.items()


def backend_errors(inputs: CollectionInput) -> Iterator[Row]:
    for operation, count in inputs.snapshot.tally.backend_errors.items():
        yield (operation,), count


def exits(inputs: CollectionInput) -> Iterator[Row]:
    for kind, count in inputs.snapshot.tally.exits.items():
        yield (kind,), count


def skipped(inputs: CollectionInput) -> Iterator[Row]:
    yield from inputs.skipped.items()
