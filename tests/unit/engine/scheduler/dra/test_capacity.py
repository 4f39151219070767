"""Consumable device capacity."""

import pytest

from springtide.base import quantity
from springtide.engine.scheduler.dra.capacity import consumption, has_capacity
from springtide.model.resource_slices import CapacityRequestPolicy, RequestRange
from tests.support.builders.dra import dra_device

GIB = quantity.parse("1Gi").nano


def size(text: str) -> quantity.Quantity:
    return quantity.parse(text)


VALUES = CapacityRequestPolicy(default=size("2Gi"), values=(size("2Gi"), size("4Gi"), size("8Gi")))
STEPS = CapacityRequestPolicy(
    default=size("1Gi"), range=RequestRange(low=size("1Gi"), high=size("8Gi"), step=size("2Gi"))
)


@pytest.mark.parametrize(
    ("policy", "requested_gib", "gib"),
    [
        (None, None, 16),
        (None, 3, 3),
        (None, 17, None),
        (CapacityRequestPolicy(default=size("2Gi")), None, 2),
        (CapacityRequestPolicy(default=size("2Gi")), 9, 9),
        (VALUES, None, 2),
        (VALUES, 3, 4),
        (VALUES, 9, None),
        (STEPS, 0, 1),
        (STEPS, 2, 3),
        (STEPS, 3, 3),
        (STEPS, 8, None),
        (CapacityRequestPolicy(range=RequestRange(low=size("4Gi"))), 1, 4),
        (CapacityRequestPolicy(range=RequestRange(low=size("4Gi"))), 5, 5),
        (CapacityRequestPolicy(range=RequestRange(high=size("4Gi"))), 5, None),
        (CapacityRequestPolicy(range=RequestRange(step=size("2Gi"))), 5, None),
        (CapacityRequestPolicy(range=RequestRange(step=size("2Gi"))), 6, 6),
    ],
)
def test_request_is_rounded_up_by_the_policy(
    policy: CapacityRequestPolicy | None, requested_gib: int | None, gib: int | None
) -> None:
    device = dra_device("x", capacity={"memory": "16Gi"}, policy=policy)

    amounts = consumption(device, {} if requested_gib is None else {"memory": requested_gib * GIB})

    assert amounts == (None if gib is None else {"memory": gib * GIB})


def test_capacity_that_the_device_lacks_cannot_be_requested() -> None:
    device = dra_device("x", capacity={"memory": "16Gi"})

    assert consumption(device, {"cores": 1}) is None


def test_capacity_is_available_up_to_the_last_unit() -> None:
    device = dra_device("x", capacity={"memory": "16Gi"})

    assert has_capacity(device, {"memory": 6 * GIB}, {"memory": 10 * GIB})
    assert not has_capacity(device, {"memory": 6 * GIB + 1}, {"memory": 10 * GIB})
