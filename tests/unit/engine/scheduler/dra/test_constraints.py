"""Constraints among the devices of a claim."""

import pytest

from springtide.engine.scheduler.dra.pools import PoolDevice, pools_of
from springtide.engine.scheduler.dra.search_state import ConstraintTracker, add_to_constraints
from springtide.model.resource_claims import DeviceConstraint
from springtide.model.resource_slices import AttributeValue
from tests.support.builders.dra import distinct, dra_device, resource_slice, same


def device(value: AttributeValue | None) -> PoolDevice:
    attributes = {} if value is None else {"numa": value}
    (pool,) = pools_of([resource_slice(dra_device("x", attributes))])
    (found,) = pool.candidates
    return found


@pytest.mark.parametrize(
    ("constraint", "values", "lets_in"),
    [
        (same("numa"), [0, 0], [True, True]),
        (same("numa"), [0, 1], [True, False]),
        (same("numa"), [1, True], [True, False]),
        (same("numa"), [None], [False]),
        (distinct("numa"), [0, 1, 0], [True, True, False]),
        (distinct("numa"), [None], [False]),
    ],
)
def test_a_constraint_lets_in_devices_by_their_values(
    constraint: DeviceConstraint, values: list[AttributeValue | None], lets_in: list[bool]
) -> None:
    watch = ConstraintTracker(constraint)

    assert [watch.add("r", device(value)) for value in values] == lets_in


@pytest.mark.parametrize(
    ("name", "concerns"), [("r", True), ("r/s0", True), ("q/s1", True), ("q/s0", False)]
)
def test_a_constraint_names_requests_or_alternatives(name: str, *, concerns: bool) -> None:
    watch = ConstraintTracker(same("numa", "r", "q/s1"))

    assert watch.add(name, device(None)) != concerns


def test_what_is_taken_back_does_not_count() -> None:
    watch = ConstraintTracker(same("numa"))
    watch.add("r", device(0))

    watch.remove("r")

    assert watch.add("r", device(1))


def test_a_device_is_let_in_everywhere_or_nowhere() -> None:
    first, second = ConstraintTracker(same("numa")), ConstraintTracker(distinct("numa"))
    add_to_constraints([second], "r", device(0))

    answers = [add_to_constraints([first, second], "r", device(value)) for value in (0, 1)]

    assert answers == [False, True]
