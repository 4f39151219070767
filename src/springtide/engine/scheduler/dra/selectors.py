"""Cached evaluation of device selectors.

Evaluation is lazy: class selectors run before request selectors, and only on devices that the
search reaches. A selector error aborts the search.
"""

from typing import Final, Protocol

from springtide.engine.scheduler.dra.errors import ClaimAllocationError
from springtide.engine.scheduler.dra.pools import PoolDevice
from springtide.engine.scheduler.dra.selector_analysis import (
    Attributes,
    referenced_attributes,
    referenced_names,
)
from springtide.model.resource_slices import DeviceCapacity, DeviceProperties, DeviceSelectorError

RESULTS_MAX: Final = 1 << 18


class DeviceSelectors(Protocol):
    """Evaluates CEL device selectors."""

    def matches(self, expression: str, device: DeviceProperties) -> bool:
        """Return whether the device matches; raise if the expression cannot be evaluated."""
        ...


DeviceKey = tuple[str, Attributes, tuple[DeviceCapacity, ...], bool]


class SelectorCache:
    """Results by expression and by the device properties that it can read."""

    def __init__(self, selectors: DeviceSelectors) -> None:
        self._selectors = selectors
        self._results: dict[tuple[str, DeviceKey], bool | DeviceSelectorError] = {}

    def selects(self, expressions: tuple[str, ...], candidate: PoolDevice, *, owner: str) -> bool:
        """Return whether all expressions match, or raise `ClaimAllocationError`."""
        for index, expression in enumerate(expressions):
            result = self._result(expression, candidate)
            if isinstance(result, DeviceSelectorError):
                where = f"{owner}: selector #{index}"
                raise ClaimAllocationError(f"{where} on device {candidate.text}: {result}")
            if not result:
                return False
        return True

    def _result(self, expression: str, candidate: PoolDevice) -> bool | DeviceSelectorError:
        device = candidate.device
        attributes = referenced_attributes(device, referenced_names(expression))
        device_key = (candidate.id[0], attributes, device.capacity, device.allows_multiple)
        cached = self._results.get((expression, device_key))
        if cached is None:
            cached = self._evaluate(expression, candidate.properties)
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
