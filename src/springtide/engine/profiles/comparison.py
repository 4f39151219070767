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
    promised: str = ""
    found: str = ""

    @property
    def text(self) -> str:
        one = "devices" if self.position is None else f"device {self.position}"
        if not self.promised and not self.found:
            return f"{self.family} {one}: {self.field} differs"
        return f"{self.family} {one}: {self.field} is {self.found}, expected {self.promised}"


class InventoryComparison(msgspec.Struct, frozen=True, kw_only=True):
    """The outcome, with the differences that caused it or the parse error (`fault`)."""

    outcome: ComparisonOutcome
    differences: tuple[DeviceDifference, ...] = ()
    fault: str = ""
    missing: tuple[str, ...] = ()

    @property
    def text(self) -> str:
        """Summarize the differences, or return an empty string."""
        if self.fault:
            return self.fault
        if self.missing:
            return f"no {', '.join(self.missing)} devices are registered"
        if not self.differences:
            return ""
        more = len(self.differences) - 1
        others = f", and {more} more {'differ' if more > 1 else 'differs'}" if more else ""
        return f"{self.differences[0].text}{others}"


def compare_inventory(
    promised: FamilyDevices, registered: RegisteredDevices
) -> InventoryComparison:
    """Compare registered devices with the expected (`promised`) ones."""
    error = next((each.text for each in registered.values() if isinstance(each, Rejection)), "")
    if error:
        return InventoryComparison(outcome=ComparisonOutcome.MALFORMED, fault=error)
    found = {name: each for name, each in registered.items() if isinstance(each, Inventory)}
    worse, better = _differences(promised, found)
    if worse:
        return InventoryComparison(outcome=ComparisonOutcome.MISMATCH, differences=tuple(worse))
    missing = tuple(family for family, _ in promised if family not in found)
    if missing:
        return InventoryComparison(outcome=ComparisonOutcome.UNREGISTERED, missing=missing)
    outcome = ComparisonOutcome.EXCEEDS if better else ComparisonOutcome.VERIFIED
    return InventoryComparison(outcome=outcome, differences=tuple(better))


def is_same(one: FamilyDevices, other: FamilyDevices) -> bool:
    """Return whether two device lists are equivalent."""
    return dict(one).keys() == dict(other).keys() and all(
        compare_inventory(first, {name: Inventory(name, own) for name, own in second}).outcome
        is ComparisonOutcome.VERIFIED
        for first, second in ((one, other), (other, one))
    )


Differences = list[DeviceDifference]


def _differences(
    promised: FamilyDevices, found: Mapping[str, Inventory]
) -> tuple[Differences, Differences]:
    """Return the mismatches, and the fields in which the node exceeds the profile."""
    worse: Differences = []
    better: Differences = []
    for family, devices in promised:
        if family in found:
            own = found[family].devices
            _count(family, len(devices), len(own), worse, better)
            for position, (expected, actual) in enumerate(zip(devices, own, strict=False)):
                _sizes(family, position, (expected, actual), worse, better)
                worse += _others(family, position, (expected, actual), (devices, own))
    described = {family for family, _ in promised}
    for family in sorted(found.keys() - described):
        _count(family, 0, len(found[family].devices), worse, better)
    return worse, better


def _count(family: str, promised: int, found: int, worse: Differences, better: Differences) -> None:
    if promised != found:
        difference = DeviceDifference(
            family=family, field="count", promised=str(promised), found=str(found)
        )
        (worse if found < promised else better).append(difference)


Pair = tuple[Device, Device]
_SIZES: Final = (("memoryMiB", "memory_mib"), ("cores", "cores"), ("slots", "slots"))


def _sizes(family: str, position: int, pair: Pair, worse: Differences, better: Differences) -> None:
    expected, actual = pair
    for field, name in _SIZES:
        promised, found = getattr(expected, name), getattr(actual, name)
        if promised != found:
            (worse if found < promised else better).append(
                DeviceDifference(
                    family=family,
                    field=field,
                    position=position,
                    promised=str(promised),
                    found=str(found),
                )
            )


def _others(
    family: str, position: int, pair: Pair, lists: tuple[Sequence[Device], Sequence[Device]]
) -> Iterator[DeviceDifference]:
    """Yield the differences in fields that must match exactly."""
    expected, actual = pair
    fields: list[tuple[str, str, str]] = []
    if expected.type != actual.type:
        fields.append(("type", expected.type, actual.type))
    if not _is_mode(expected.mode, actual.mode):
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
    if sorted(expected.mig_profiles, key=_named) != sorted(actual.mig_profiles, key=_named):
        fields.append(("migGeometries", "", ""))
    if expected.links and _scores(expected, lists[0]) != _scores(actual, lists[1], len(lists[0])):
        fields.append(("links", "", ""))
    for field, promised, found in fields:
        yield DeviceDifference(
            family=family, field=field, position=position, promised=promised, found=found
        )


def _named(profile: object) -> str:
    return repr(profile)


def _is_mode(promised: str, found: str) -> bool:
    return promised == found or (promised == DEFAULT_MODE and not found)


def _scores(device: Device, devices: Sequence[Device], most: int | None = None) -> list[int]:
    """Return a device's link scores by peer position, defaulting to 0."""
    scores = dict(device.links)
    return [0 if other.id == device.id else scores.get(other.id, 0) for other in devices[:most]]
