"""How much of a device's capacities a request consumes, and whether that is there.

A request policy rounds up what is asked: to the next of some values, or to whole steps of a range.
What nobody asks for is consumed by default, or as a whole. A device that does not share itself has to
be as large as what is asked, and no more is counted.
"""

from collections.abc import Mapping

from springtide.model.resource_slices import (
    CapacityRequestPolicy,
    DeviceCapacity,
    RequestRange,
    SliceDevice,
)

CapacityAmounts = dict[str, int]
"""Nano units by capacity."""


def consumption(device: SliceDevice, asked: Mapping[str, int]) -> CapacityAmounts | None:
    """Return what the request consumes of each capacity, None if the device cannot serve it."""
    if asked and not asked.keys() <= {each.name for each in device.capacity}:
        return None
    amounts: CapacityAmounts = {}
    for each in device.capacity:
        amount = _round_up(each, asked.get(each.name))
        if amount > each.value.nano or not _is_allowed(amount, each.policy):
            return None
        amounts[each.name] = amount
    return amounts


def has_capacity(device: SliceDevice, wanted: CapacityAmounts, used: Mapping[str, int]) -> bool:
    """Return whether the device can give this much beside what is used."""
    return all(
        wanted[each.name] + used.get(each.name, 0) <= each.value.nano for each in device.capacity
    )


def _round_up(capacity: DeviceCapacity, asked: int | None) -> int:
    policy = capacity.policy
    if asked is None:
        default = policy.default if policy is not None else None
        return capacity.value.nano if default is None else default.nano
    if policy is None:
        return asked
    if policy.range is not None and policy.range.low is not None:
        return _round_to_step(asked, policy.range)
    larger = [each.nano for each in policy.values or () if each.nano >= asked]
    return min(larger, default=asked)


def _round_to_step(asked: int, allowed: RequestRange) -> int:
    low = allowed.low.nano if allowed.low is not None else 0
    if asked < low:
        return low
    if allowed.step is None or allowed.step.nano <= 0:
        return asked
    steps = -((low - asked) // allowed.step.nano)
    return low + steps * allowed.step.nano


def _is_allowed(amount: int, policy: CapacityRequestPolicy | None) -> bool:
    if policy is None or (policy.default is not None and policy.default.nano == amount):
        return True
    if policy.range is not None:
        return _is_within(amount, policy.range)
    return policy.values is None or any(each.nano == amount for each in policy.values)


def _is_within(amount: int, allowed: RequestRange) -> bool:
    if allowed.high is not None and amount > allowed.high.nano:
        return False
    if allowed.step is None or allowed.step.nano <= 0:
        return True
    low = allowed.low.nano if allowed.low is not None else 0
    return (amount - low) % allowed.step.nano == 0
