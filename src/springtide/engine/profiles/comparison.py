"""Compares a node's registered devices with its profile.

IDs, health and usage are ignored, as are link scores, networks and NUMA nodes that the profile does
not specify.
"""

from collections.abc import Iterator, Mapping, Sequence
from enum import StrEnum
from typing import Final

import msgspec

from springtide.model.device import Device, Inventory
from springtide.model.device_profile import FamilyDevices, has_known_numa
from springtide.model.rejection import Rejection

RegisteredDevices = Mapping[str, Inventory | Rejection]
"""A node's inventories or parse errors, by family."""

DEFAULT_MODE: Final = "hami-core"
"""The mode assumed if a plugin registers none."""


class ComparisonOutcome(StrEnum):
    VERIFIED = "Verified"
    EXCEEDS = "Exceeds"
    MISMATCH = "Mismatch"
    MALFORMED = "Malformed"
    UNREGISTERED = "Unregistered"


class DeviceDifference(msgspec.Struct, frozen=True, kw_only=True):
    """A field that differs from the profile; without a position, it is family-wide."""

    family: str
    field: str
    position: int | None = None
    expected: str = ""
    actual: str = ""

    @property
    def text(self) -> str:
        subject = "devices" if self.position is None else f"device {self.position}"
        if not self.expected and not self.actual:
            return f"{self.family} {subject}: {self.field} differs"
        return f"{self.family} {subject}: {self.field} is {self.actual}, expected {self.expected}"


class InventoryComparison(msgspec.Struct, frozen=True, kw_only=True):
    """The outcome, with the differences that caused it or the parse error."""

    outcome: ComparisonOutcome
    differences: tuple[DeviceDifference, ...] = ()
    error: str = ""
    missing: tuple[str, ...] = ()

    @property
    def text(self) -> str:
        """Summarize the differences, or return an empty string."""
        if self.error:
            return self.error
        if self.missing:
            return f"no {', '.join(self.missing)} devices are registered"
        if not self.differences:
            return ""
        more = len(self.differences) - 1
        others = f", and {more} more {'differ' if more > 1 else 'differs'}" if more else ""
        return f"{self.differences[0].text}{others}"


def compare_inventory(
    expected: FamilyDevices, registered: RegisteredDevices
) -> InventoryComparison:
    """Compare registered devices with the expected ones."""
    error = next(
        (result.text for result in registered.values() if isinstance(result, Rejection)), ""
    )
    if error:
        return InventoryComparison(outcome=ComparisonOutcome.MALFORMED, error=error)
    inventories = {
        name: result for name, result in registered.items() if isinstance(result, Inventory)
    }
    worse, better = _differences(expected, inventories)
    if worse:
        return InventoryComparison(outcome=ComparisonOutcome.MISMATCH, differences=tuple(worse))
    missing = tuple(family for family, _ in expected if family not in inventories)
    if missing:
        return InventoryComparison(outcome=ComparisonOutcome.UNREGISTERED, missing=missing)
    outcome = ComparisonOutcome.EXCEEDS if better else ComparisonOutcome.VERIFIED
    return InventoryComparison(outcome=outcome, differences=tuple(better))


def is_same(left: FamilyDevices, right: FamilyDevices) -> bool:
    """Return whether two device lists are equivalent."""
    return dict(left).keys() == dict(right).keys() and all(
        compare_inventory(
            first, {name: Inventory(name, devices) for name, devices in second}
        ).outcome
        is ComparisonOutcome.VERIFIED
        for first, second in ((left, right), (right, left))
    )


Differences = list[DeviceDifference]


def _differences(
    expected: FamilyDevices, inventories: Mapping[str, Inventory]
) -> tuple[Differences, Differences]:
    """Return the mismatches, and the fields in which the node exceeds the profile."""
    worse: Differences = []
    better: Differences = []
    for family, devices in expected:
        if family in inventories:
            registered = inventories[family].devices
            _compare_count(family, len(devices), len(registered), worse, better)
            for position, (expected_device, device) in enumerate(
                zip(devices, registered, strict=False)
            ):
                _compare_sizes(family, position, (expected_device, device), worse, better)
                worse += _compare_exact_fields(
                    family, position, (expected_device, device), (devices, registered)
                )
    described = {family for family, _ in expected}
    for family in sorted(inventories.keys() - described):
        _compare_count(family, 0, len(inventories[family].devices), worse, better)
    return worse, better


def _compare_count(
    family: str, expected: int, actual: int, worse: Differences, better: Differences
) -> None:
    if expected != actual:
        difference = DeviceDifference(
            family=family, field="count", expected=str(expected), actual=str(actual)
        )
        (worse if actual < expected else better).append(difference)


Pair = tuple[Device, Device]
_SIZES: Final = (("memoryMiB", "memory_mib"), ("cores", "cores"), ("slots", "slots"))


def _compare_sizes(
    family: str, position: int, pair: Pair, worse: Differences, better: Differences
) -> None:
    expected, actual = pair
    for field, name in _SIZES:
        expected_size, actual_size = getattr(expected, name), getattr(actual, name)
        if expected_size != actual_size:
            (worse if actual_size < expected_size else better).append(
                DeviceDifference(
                    family=family,
                    field=field,
                    position=position,
                    expected=str(expected_size),
                    actual=str(actual_size),
                )
            )


def _compare_exact_fields(
    family: str, position: int, pair: Pair, lists: tuple[Sequence[Device], Sequence[Device]]
) -> Iterator[DeviceDifference]:
    """Yield the differences in fields that must match exactly."""
    expected, actual = pair
    fields: list[tuple[str, str, str]] = []
    if expected.type != actual.type:
        fields.append(("type", expected.type, actual.type))
    if not _mode_matches(expected.mode, actual.mode):
        fields.append(("mode", expected.mode or "none", actual.mode or "none"))
    if has_known_numa(expected) and expected.numa != actual.numa:
        fields.append(("numa", str(expected.numa), str(actual.numa)))
    if expected.network not in (None, actual.network):
        fields.append(("network", str(expected.network), str(actual.network)))
    fields += [
        (f"attributes.{name}", value, actual.attribute(name) or "none")
        for name, value in expected.attributes
        if actual.attribute(name) != value
    ]
    if sorted(expected.mig_profiles, key=_sort_key) != sorted(actual.mig_profiles, key=_sort_key):
        fields.append(("migGeometries", "", ""))
    if expected.links and _link_scores(expected, lists[0]) != _link_scores(
        actual, lists[1], len(lists[0])
    ):
        fields.append(("links", "", ""))
    for field, expected_text, actual_text in fields:
        yield DeviceDifference(
            family=family,
            field=field,
            position=position,
            expected=expected_text,
            actual=actual_text,
        )


def _sort_key(profile: object) -> str:
    return repr(profile)


def _mode_matches(expected: str, actual: str) -> bool:
    return expected == actual or (expected == DEFAULT_MODE and not actual)


def _link_scores(device: Device, devices: Sequence[Device], limit: int | None = None) -> list[int]:
    """Return a device's link scores by peer position, defaulting to 0."""
    scores = dict(device.links)
    return [0 if other.id == device.id else scores.get(other.id, 0) for other in devices[:limit]]
