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

    def __init__(
        self, context: PlacementContext, *, cached_fits_max: int = CACHED_FITS_MAX
    ) -> None:
        self._ledger = context.ledger
        self._families = context.families
        self._policies = context.policies
        self._cached_fits_max = cached_fits_max
        self._cache: dict[tuple[PodDeviceRequest, DeviceView, Ranks], Allocation | Rejection] = {}

    def on_row(
        self, request: PodDeviceRequest, row: int, preferred: tuple[int, ...] = ()
    ) -> Allocation | Rejection:
        """Return the placement on a row as it is now; its devices must be registered."""
        view = self._ledger.view(row, request.family)
        assert view is not None
        if preferred:
            ranks = tuple(int(position not in preferred) for position in range(len(view.usages)))
            return self._families[request.family].place(request, view, ranks=ranks)
        return self.on_view(request, view)

    def on_view(self, request: PodDeviceRequest, view: DeviceView) -> Allocation | Rejection:
        policy = self._policies.for_devices(request)
        ranks = () if policy is None else policy.ranks(request, view)
        key = (request, view, ranks)
        result = self._cache.get(key)
        if result is None:
            if len(self._cache) >= self._cached_fits_max:
                self._cache.clear()
            result = self._families[request.family].place(request, view, ranks=ranks)
            self._cache[key] = result
        return result
