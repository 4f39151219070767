"""Explanations of executor decisions, for the log and `/v1/status`."""

from collections.abc import Sequence
from typing import Final

from springtide.replicas.engine.executor.records import DesiredState, ExecutorState

_SECOND_MS: Final = 1000
OBSERVE_FIRST: Final = "What there is has to be seen before anything is ordered."
OBSERVE_AGAIN: Final = "It is time to look again."
OBSERVE_STALE: Final = "What was seen is older than the last order, so it is looked again."
OBSERVE_RESULT: Final = "An order was carried out; it is looked what came of it."
NEW_MEMBER: Final = (
    "A new member has not said yet whether it must serve, so none is stopped for now."
)
OBSERVE_UNKNOWN: Final = (
    "Nobody knows what came of an order, so it is looked before anything is repeated."
)


def outdated(generation: int, applied: int) -> str:
    return (
        f"Generation {generation} is older than {applied}, which was applied, and does not count. "
        "If the store of statuses was emptied, remove the file applied.json and restart."
    )


def generation_applied(generation: int) -> str:
    return f"Generation {generation} counts now, and no older one."


def observation_failed(told: str) -> str:
    return f"It cannot be seen which members there are, so none is started or stopped: {told}"


def outcome_unknown(number: int, told: str) -> str:
    return f"Nobody knows what came of the order for {number}: {told}"


def failed(number: int, told: str) -> str:
    return f"The order for {number} had no effect: {told}"


def expired(age_ms: int) -> str:
    return f"nothing has been heard for {age_ms / _SECOND_MS:g} s"


def desired_unknown(wish: DesiredState, count: int) -> str:
    why = wish.why or "its source does not say"
    return f"How many members are wanted is unknown ({why}), so all {count} stay and none is added."


def steady(wish: DesiredState, desired: int) -> str:
    return f"{_members(desired)} run, as wanted: {_inputs(wish)}."


def scaling_up(state: ExecutorState, due: Sequence[int]) -> str:
    target = f"{_members(state.desired or 0)} are wanted ({_inputs(state.wish)}{_lost(state)})"
    if due:
        return f"{target} and {_members(len(state.nodes or ()))} run: {_listed(due)} started."
    return f"{target}; those missing were tried a moment ago and are tried again later."


def scaled(state: ExecutorState, number: int, count: int) -> str:
    desired = _members(state.desired or 0)
    step = "" if number == state.desired else " One at a time is taken away."
    return f"{desired} are wanted ({_inputs(state.wish)}) and {count} run: {number} ordered.{step}"


def awaiting_effect(number: int, count: int) -> str:
    return f"{_members(number)} were ordered and {count} run; it is waited for the effect."


def floor_unknown(wish: DesiredState) -> str:
    why = wish.why or "its source does not say"
    return f"Which members must keep serving is unknown ({why}), so none is stopped."


def reports_missing(spoken: int, staying: int) -> str:
    return (
        f"Only {spoken} of {staying} members have said whether they must serve, so none is stopped."
    )


def floor_above_max(index: int, floor: int, most: int) -> str:
    return (
        f"Member {index} stays: members up to {floor} must keep serving, though at most {most} are "
        "allowed. Raise bounds.max, or wait until they have drained."
    )


def serving(index: int) -> str:
    return f"Member {index} is too many, but it must keep serving until it has drained."


def stopping(state: ExecutorState, index: int) -> str:
    given = _inputs(state.wish)
    return f"{_members(state.desired or 0)} are wanted ({given}): member {index} is drained and stopped."


def stop_later(index: int) -> str:
    return (
        f"Member {index} is too many, but had an order a moment ago; it is stopped a little later."
    )


def leaving(index: int, *, overdue_ms: int = 0) -> str:
    if not overdue_ms:
        return f"Member {index} was asked to stop; it is waited until it has ended."
    waited = f"{overdue_ms / _SECOND_MS:g} s"
    return f"Member {index} was asked to stop {waited} ago and still runs. Look at it, or set forceAfter."


def forced(index: int, since_ms: int) -> str:
    waited = f"{since_ms / _SECOND_MS:g} s"
    return (
        f"Member {index} has drained, was asked to stop {waited} ago and still runs: it is killed."
    )


def _inputs(wish: DesiredState) -> str:
    floor = "unknown" if wish.floor is None else wish.floor
    return f"expected are {wish.expect}, the highest that must serve is {floor}"


def _lost(state: ExecutorState) -> str:
    if not state.lost:
        return ""
    numbers = ", ".join(str(index) for index in sorted(state.lost))
    return f", and of {numbers} state may be left"


def _members(count: int) -> str:
    return "1 member" if count == 1 else f"{count} members"


def _listed(indexes: Sequence[int]) -> str:
    if len(indexes) == 1:
        return f"member {indexes[0]} is"
    return f"members {', '.join(map(str, indexes[:-1]))} and {indexes[-1]} are"
