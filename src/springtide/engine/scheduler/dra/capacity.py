"""Consumable device capacity.

A request policy rounds a request up to the next valid value or step. An unrequested capacity
consumes its default, or all of it. An exclusive device only has to be large enough; its consumption
is not tracked.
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


def consumption(device: SliceDevice, requested: Mapping[str, int]) -> CapacityAmounts | None:
    """Return what the request consumes of each capacity, None if the device cannot serve it."""
    if requested and not requested.keys() <= {capacity.name for capacity in device.capacity}:
        return None
    amounts: CapacityAmounts = {}
    for capacity in device.capacity:
        amount = _round_up(capacity, requested.get(capacity.name))
        if amount > capacity.value.nano or not _is_allowed(amount, capacity.policy):
            return None
        amounts[capacity.name] = amount
    return amounts


def as_published(amounts: Mapping[str, int], device: SliceDevice, driver: str) -> CapacityAmounts:
    """Spell the names as the device does. With and without the driver's domain, a name is the same."""
    prefix = f"{driver}/"
    published = {item.name.removeprefix(prefix): item.name for item in device.capacity}
    renamed: CapacityAmounts = {}
    for name, amount in amounts.items():
        key = published.get(name.removeprefix(prefix), name)
        renamed[key] = renamed.get(key, 0) + amount
    return renamed


def is_large_enough(device: SliceDevice, requested: Mapping[str, int]) -> bool:
    """Return whether a device has these capacities, whatever its policies say."""
    sizes = {item.name: item.value.nano for item in device.capacity}
    return all(name in sizes and amount <= sizes[name] for name, amount in requested.items())


def has_capacity(device: SliceDevice, amounts: CapacityAmounts, used: Mapping[str, int]) -> bool:
    """Return whether `amounts` fits in addition to `used`."""
    return all(
        amounts[capacity.name] + used.get(capacity.name, 0) <= capacity.value.nano
        for capacity in device.capacity
    )


def _round_up(capacity: DeviceCapacity, requested: int | None) -> int:
    policy = capacity.policy
    if requested is None:
        default = policy.default if policy is not None else None
        return capacity.value.nano if default is None else default.nano
    if policy is None:
        return requested
    if policy.range is not None and policy.range.low is not None:
        return _round_to_step(requested, policy.range)
    larger = [value.nano for value in policy.values or () if value.nano >= requested]
    return min(larger, default=requested)


def _round_to_step(requested: int, allowed: RequestRange) -> int:
    low = allowed.low.nano if allowed.low is not None else 0
    if requested < low:
        return low
    if allowed.step is None or allowed.step.nano <= 0:
        return requested
    steps = -((low - requested) // allowed.step.nano)
    return low + steps * allowed.step.nano


def _is_allowed(amount: int, policy: CapacityRequestPolicy | None) -> bool:
    if policy is None or (policy.default is not None and policy.default.nano == amount):
        return True
    if policy.range is not None:
        return _is_within(amount, policy.range)
    return policy.values is None or any(value.nano == amount for value in policy.values)


def _is_within(amount: int, allowed: RequestRange) -> bool:
    if allowed.high is not None and amount > allowed.high.nano:
        return False
    if allowed.step is None or allowed.step.nano <= 0:
        return True
    low = allowed.low.nano if allowed.low is not None else 0
    return (amount - low) % allowed.step.nano == 0
