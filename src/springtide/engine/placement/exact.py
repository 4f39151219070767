"""Cached exact device allocation on one node."""

from typing import Final

from springtide.engine.devices.family import PodDeviceRequest
from springtide.engine.placement.context import PlacementContext
from springtide.engine.placement.policy import Ranks
from springtide.model.device import Allocation, DeviceView
from springtide.model.rejection import Rejection

CACHED_FITS_MAX: Final = 65_536
"""Sized for many identical new nodes. An entry takes about 1 KiB."""


class ExactFit:
    """Calls `DeviceFamily.place` with the policy's device order, and caches the result."""

    def __init__(self, grounds: PlacementContext, *, answers_max: int = CACHED_FITS_MAX) -> None:
        self._ledger = grounds.ledger
        self._families = grounds.families
        self._policies = grounds.policies
        self._answers_max = answers_max
        self._answers: dict[tuple[PodDeviceRequest, DeviceView, Ranks], Allocation | Rejection] = {}

    def on_row(
        self, ask: PodDeviceRequest, row: int, preferred: tuple[int, ...] = ()
    ) -> Allocation | Rejection:
        """Return the placement on a row as it is now; its devices must be registered."""
        view = self._ledger.view(row, ask.family)
        assert view is not None
        if preferred:
            ranks = tuple(int(each not in preferred) for each in range(len(view.uses)))
            return self._families[ask.family].place(ask, view, ranks=ranks)
        return self.on(ask, view)

    def on(self, ask: PodDeviceRequest, view: DeviceView) -> Allocation | Rejection:
        policy = self._policies.for_devices(ask)
        ranks = () if policy is None else policy.ranks(ask, view)
        key = (ask, view, ranks)
        result = self._answers.get(key)
        if result is None:
            if len(self._answers) >= self._answers_max:
                self._answers.clear()
            result = self._families[ask.family].place(ask, view, ranks=ranks)
            self._answers[key] = result
        return result
