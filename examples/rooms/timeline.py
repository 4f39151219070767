"""Formats the demo's progress table and final report."""

from collections.abc import Iterator, Sequence
from typing import Final

from examples.rooms.checker import ConsistencyChecker
from examples.rooms.state import MemberState

HEAD: Final = "   time    round                 Target    Ready     rooms of each member"
VIOLATIONS_MAX: Final = 10
_MEMBER_WIDTH: Final = 5


def header(members: int) -> str:
    """Return the table header."""
    width = _MEMBER_WIDTH * members
    return f"{HEAD:<{53 + width}}requests"


def format_row(states: Sequence[MemberState], checker: ConsistencyChecker) -> str:
    """Return a row: the round, Target and Ready members, rooms per member and requests."""
    leader = next((state for state in states if state.is_leader), None)
    source = leader or next(iter(states), None)
    round_ = "unreachable"
    if source is not None:
        numbers = f"{source.current}" if source.current == source.expect else _change(source)
        leadership = f"led by {leader.index}" if leader is not None else "no leader"
        round_ = f"{numbers} {source.phase}, {leadership}"
    target = "".join(str(state.index % 10) for state in states if state.is_target)
    ready = "".join(str(state.index % 10) for state in states if state.is_ready)
    rooms = " ".join(f"{state.index}:{len(state.rooms)}" for state in states)
    counts = checker.counts
    return (
        f"{round_:<27} {target:<9} {ready:<9} {rooms:<40} "
        f"{counts.sent} sent, {counts.retried} retried, {counts.failed} failed"
    )


def _change(state: MemberState) -> str:
    return f"{state.current} → {state.expect}"


def verdict(checker: ConsistencyChecker, *, moved: int, is_settled: bool) -> Iterator[str]:
    """Yield the lines of the final report."""
    counts = checker.counts
    succeeded = counts.first_try + counts.retried
    share = 100 * succeeded / max(1, counts.sent)
    yield ""
    yield (
        f"{succeeded} of {counts.sent} requests succeeded ({share:.2f} %), "
        f"{counts.retried} of them after a retry."
    )
    for reason, count in sorted(counts.reasons.items()):
        yield f"  {count} failed: {reason}"
    yield f"{len(checker.rooms)} rooms; at least {moved} moves."
    for text in checker.violations[:VIOLATIONS_MAX]:
        yield f"  VIOLATION: {text}"
    if not checker.violations:
        yield "No room was lost, none had two owners, and no acknowledged message is missing."
    if not is_settled:
        yield "VIOLATION: the members did not settle after the end."
