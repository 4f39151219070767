"""Whether devices are what requests select, answered once for equal devices.

Selectors are judged lazily: a class's before the request's own, and only on devices that the search
gets to. A selector that faults ends the search.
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
    """Evaluates selectors of devices."""

    def matches(self, expression: str, device: DeviceProperties) -> bool:
        """Return whether the device is selected, or raise SelectorFault with a message."""
        ...


DeviceKey = tuple[str, Attributes, tuple[DeviceCapacity, ...], bool]


class SelectorCache:
    """The answers so far, by selector and by what a selector can read of a device."""

    def __init__(self, selectors: DeviceSelectors) -> None:
        self._selectors = selectors
        self._answers: dict[tuple[str, DeviceKey], bool | DeviceSelectorError] = {}

    def selects(self, expressions: tuple[str, ...], candidate: PoolDevice, *, whose: str) -> bool:
        """Return whether all expressions select the device, or raise AllocationFault."""
        for index, expression in enumerate(expressions):
            answer = self._answer(expression, candidate)
            if isinstance(answer, DeviceSelectorError):
                where = f"{whose}: selector #{index}"
                raise ClaimAllocationError(f"{where} on device {candidate.text}: {answer}")
            if not answer:
                return False
        return True

    def _answer(self, expression: str, candidate: PoolDevice) -> bool | DeviceSelectorError:
        device = candidate.device
        attributes = referenced_attributes(device, referenced_names(expression))
        seen = (candidate.id[0], attributes, device.capacity, device.allows_multiple)
        known = self._answers.get((expression, seen))
        if known is None:
            known = self._ask(expression, candidate.facts)
            if len(self._answers) >= RESULTS_MAX:
                self._answers.clear()
            self._answers[expression, seen] = known
        return known

    def _ask(self, expression: str, facts: DeviceProperties) -> bool | DeviceSelectorError:
        try:
            return self._selectors.matches(expression, facts)
        except DeviceSelectorError as fault:
            return fault
