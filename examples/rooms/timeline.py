"""Formats the demo's progress table and final report."""

from collections.abc import Iterator, Sequence
from typing import Final

from examples.rooms.checking import ConsistencyChecker
from examples.rooms.state import MemberState

HEAD: Final = "   time    round                 Target    Ready     rooms of each member"
VIOLATIONS_MAX: Final = 10
_EVERY_ROOM: Final = 5


def headline(members: int) -> str:
    """Return the table header."""
    width = _EVERY_ROOM * members
    return f"{HEAD:<{53 + width}}requests"


def line(states: Sequence[MemberState], checker: ConsistencyChecker) -> str:
    """Return a row: the round, Target and Ready members, rooms per member and requests."""
    leader = next((each for each in states if each.is_leader), None)
    known = leader or next(iter(states), None)
    round_ = "unreachable"
    if known is not None:
        numbers = f"{known.current}" if known.current == known.expect else _change(known)
        who = f"led by {leader.index}" if leader is not None else "no leader"
        round_ = f"{numbers} {known.phase}, {who}"
    target = "".join(str(each.index % 10) for each in states if each.is_target)
    ready = "".join(str(each.index % 10) for each in states if each.is_ready)
    rooms = " ".join(f"{each.index}:{len(each.rooms)}" for each in states)
    tally = checker.tally
    return (
        f"{round_:<27} {target:<9} {ready:<9} {rooms:<40} "
        f"{tally.asked} sent, {tally.again} retried, {tally.failed} failed"
    )


def _change(known: MemberState) -> str:
    return f"{known.current} → {known.expect}"


def verdict(checker: ConsistencyChecker, *, moved: int, is_settled: bool) -> Iterator[str]:
    """Yield the lines of the final report."""
    tally = checker.tally
    answered = tally.at_first + tally.again
    share = 100 * answered / max(1, tally.asked)
    yield ""
    yield (
        f"{answered} of {tally.asked} requests succeeded ({share:.2f} %), "
        f"{tally.again} of them after a retry."
    )
    for why, count in sorted(tally.why.items()):
        yield f"  {count} failed: {why}"
    yield f"{len(checker.rooms)} rooms; at least {moved} moves."
    for words in checker.wrongs[:VIOLATIONS_MAX]:
        yield f"  VIOLATION: {words}"
    if not checker.wrongs:
        yield "No room was lost, none had two owners, and no acknowledged message is missing."
    if not is_settled:
        yield "VIOLATION: the members did not settle after the end."
