"""Cached evaluation of device selectors.

Evaluation is lazy: class selectors run before request selectors, and only on devices that the
search reaches. A selector error aborts the search. A template's device is not selected if that
depends on a property that is unknown. Nor is a device with an unknown field, which may be a value.
"""

from typing import Final, Protocol

from springtide.engine.scheduler.dra.errors import ClaimAllocationError
from springtide.engine.scheduler.dra.pools import PoolDevice
from springtide.engine.scheduler.dra.selector_analysis import (
    Attributes,
    read_properties,
    referenced_attributes,
    referenced_names,
    tests_presence,
)
from springtide.model.resource_slices import DeviceCapacity, DeviceProperties, DeviceSelectorError

RESULTS_MAX: Final = 1 << 18
_STANDARD_DOMAIN: Final = "resource.kubernetes.io"


class DeviceSelectors(Protocol):
    """Evaluates CEL device selectors."""

    def matches(self, expression: str, device: DeviceProperties) -> bool:
        """Return whether the device matches; raise if the expression cannot be evaluated."""
        ...


DeviceKey = tuple[str, Attributes, tuple[DeviceCapacity, ...], bool, bool]
_Result = bool | DeviceSelectorError | frozenset[str]
"""A set has the unknown properties that decide."""


class SelectorCache:
    """Results by expression and by the device properties that it can read."""

    def __init__(self, selectors: DeviceSelectors) -> None:
        self._selectors = selectors
        self._results: dict[tuple[str, DeviceKey], _Result] = {}

    def selects(self, expressions: tuple[str, ...], candidate: PoolDevice, *, owner: str) -> bool:
        """Return whether all expressions match, or raise `ClaimAllocationError`."""
        for index, expression in enumerate(expressions):
            result = self._result(expression, candidate)
            if isinstance(result, DeviceSelectorError):
                where = f"{owner}: selector #{index}"
                raise ClaimAllocationError(f"{where} on device {candidate.text}: {result}")
            if result is not True:
                return False
        return True

    def may_select(self, expressions: tuple[str, ...], candidate: PoolDevice) -> bool:
        """Return whether no expression is sure to reject a device."""
        return all(self._result(expression, candidate) is not False for expression in expressions)

    def unknown(self, expressions: tuple[str, ...], candidate: PoolDevice) -> set[str] | None:
        """Return the unknown properties on which a match depends, or None if there is no match."""
        names: set[str] = set()
        for expression in expressions:
            result = self._result(expression, candidate)
            if isinstance(result, frozenset):
                names |= result
            elif result is not True:
                return None
        return names

    def _result(self, expression: str, candidate: PoolDevice) -> _Result:
        device = candidate.device
        attributes = referenced_attributes(device, referenced_names(expression))
        is_partial = device.is_partial or bool(device.unknown_fields)
        device_key = (
            candidate.id[0],
            attributes,
            device.capacity,
            device.allows_multiple,
            is_partial,
        )
        cached = self._results.get((expression, device_key))
        if cached is None:
            cached = self._evaluate(expression, candidate.properties)
            if is_partial:
                cached = _unknown_reads(expression, candidate.properties, cached) or cached
            if len(self._results) >= RESULTS_MAX:
                self._results.clear()
            self._results[expression, device_key] = cached
        return cached

    def _evaluate(
        self, expression: str, properties: DeviceProperties
    ) -> bool | DeviceSelectorError:
        try:
            return self._selectors.matches(expression, properties)
        except DeviceSelectorError as error:
            return error


def _unknown_reads(expression: str, device: DeviceProperties, result: _Result) -> frozenset[str]:
    """Return what an expression reads that a partial device lacks, if that affects the result."""
    reads = read_properties(expression)
    if reads is None:
        return frozenset({"all attributes"})
    # CEL's operators drop the error of a missing name only if the other operand decides alone.
    if isinstance(result, bool) and not tests_presence(expression):
        return frozenset()
    known = {*device.attributes, *device.capacity}
    return frozenset(
        name
        for domain, name in reads
        if domain in {device.driver, _STANDARD_DOMAIN} and f"{domain}/{name}" not in known
    )
