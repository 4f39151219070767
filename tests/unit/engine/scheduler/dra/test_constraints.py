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
    (candidate,) = pool.candidates
    return candidate


@pytest.mark.parametrize(
    ("constraint", "values", "expected"),
    [
        (same("numa"), [0, 0], [True, True]),
        (same("numa"), [0, 1], [True, False]),
        (same("numa"), [1, True], [True, False]),
        (same("numa"), [None], [False]),
        (distinct("numa"), [0, 1, 0], [True, True, False]),
        (distinct("numa"), [None], [False]),
    ],
)
def test_constraint_accepts_devices_by_attribute_value(
    constraint: DeviceConstraint, values: list[AttributeValue | None], expected: list[bool]
) -> None:
    tracker = ConstraintTracker(constraint)

    assert [tracker.add("r", device(value)) for value in values] == expected


@pytest.mark.parametrize(
    ("name", "applies"), [("r", True), ("r/s0", True), ("q/s1", True), ("q/s0", False)]
)
def test_a_constraint_names_requests_or_alternatives(name: str, *, applies: bool) -> None:
    tracker = ConstraintTracker(same("numa", "r", "q/s1"))

    assert tracker.add(name, device(None)) != applies


def test_removed_device_no_longer_constrains() -> None:
    tracker = ConstraintTracker(same("numa"))
    tracker.add("r", device(0))

    tracker.remove("r")

    assert tracker.add("r", device(1))


def test_device_is_added_to_all_constraints_or_none() -> None:
    first, second = ConstraintTracker(same("numa")), ConstraintTracker(distinct("numa"))
    add_to_constraints([second], "r", device(0))

    accepted = [add_to_constraints([first, second], "r", device(value)) for value in (0, 1)]

    assert accepted == [False, True]
