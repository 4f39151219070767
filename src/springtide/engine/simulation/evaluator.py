"""Exact device evaluation with the extender's fit functions.

Stateless requests and sessions both use it, so they agree with each other and with the extender.
"""

from collections.abc import Callable, Mapping
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.engine.devices.family import DeviceFamily, PodDeviceRequest
from springtide.engine.devices.rejections import NEEDS_STOCK_PLUGIN, unregistered
from springtide.engine.devices.unsupported import unsupported_error
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.context import PlacementContext
from springtide.engine.placement.device_classes import DeviceClassifier
from springtide.engine.placement.exact import ExactFit
from springtide.engine.placement.policy import PlacementPolicy, PolicyTable
from springtide.engine.scheduler.framework.framework import Framework, FrameworkConfig
from springtide.engine.simulation.cache import GenerationalCache
from springtide.model.device import Allocation, DeviceShare, DeviceView, Inventory, empty_view
from springtide.model.ledger import Ledger
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

UNRESOLVABLE_CACHE_ENTRIES: Final = 65_536
DEVICES_ONLY: Final = FrameworkConfig(filters=(), pre_filters=frozenset())
"""No filter plugins; simulation clients have already run them."""

DevicesOf = Callable[[str], DeviceView | Rejection]
"""Returns a node's devices and usage for a family, or why they are unavailable."""

Shares = tuple[tuple[str, tuple[DeviceShare, ...]], ...]


class DeviceFit(msgspec.Struct, frozen=True, kw_only=True):
    """A pod's allocations on a node, and the resulting ledger shares."""

    allocations: tuple[Allocation, ...] = ()
    shares: Shares = ()


EMPTY_FIT: Final = DeviceFit()


class DeviceOnlyPolicies(PolicyTable):
    """Device policies only, because simulation does not choose among nodes."""

    def for_nodes(self, pod_class: PodClass) -> PlacementPolicy | None:
        del pod_class
        return None


class DeviceEvaluator:
    """Evaluates pods on device views, with a cache."""

    def __init__(
        self,
        families: Mapping[str, DeviceFamily],
        policies: PolicyTable,
        *,
        unsupported: Mapping[str, str] | None = None,
    ) -> None:
        """`unsupported` has the resources that the extender does not allocate."""
        self._unsupported = unsupported
        self.families = families
        self.policies = policies
        self.unregistered = {name: unregistered(name) for name in families}
        ledger = Ledger()
        framework = Framework(DEVICES_ONLY)
        self._classes = DeviceClassifier(families, ledger)
        self.exact = ExactFit(
            PlacementContext(
                ledger=ledger,
                framework=framework,
                families=families,
                by_scheduler={},
                policies=policies,
            )
        )
        self._unresolvable: GenerationalCache[tuple[PodDeviceRequest, Inventory], bool] = (
            GenerationalCache(weight_max=UNRESOLVABLE_CACHE_ENTRIES)
        )

    def class_of(self, pod: Pod) -> PodClass:
        """Return the pod's class, based on device requests only."""
        pod_class = self._classes.classify(pod)
        if self._unsupported and (error := unsupported_error(pod, self._unsupported)):
            rejection = Rejection(rule="configuration", reasons=(error,), is_unresolvable=True)
            return replace(pod_class, device_requests=(), rejection=rejection)
        return pod_class

    def allocate(self, pod_class: PodClass, devices_of: DevicesOf) -> DeviceFit | Rejection:
        """Allocate devices for a pod of this class, or return the rejection.

        The rejection is unresolvable if the pod would not fit the empty node either.
        """
        if pod_class.rejection is not None:
            return replace(pod_class.rejection, is_unresolvable=True)
        allocations: list[Allocation] = []
        shares: list[tuple[str, tuple[DeviceShare, ...]]] = []
        for request in pod_class.device_requests:
            view = devices_of(request.family)
            if isinstance(view, Rejection):
                return view
            if request.family in pod_class.info.device_model.foreign:
                return NEEDS_STOCK_PLUGIN
            result = self.exact.on_view(request, view)
            if isinstance(result, Rejection):
                devices = view.inventory if request.reads_ids else view.cache_key
                return replace(result, is_unresolvable=self.is_unresolvable(request, devices))
            allocations.append(result)
            shares.append(
                (request.family, self.families[request.family].shares(result, view.inventory))
            )
        return (
            DeviceFit(allocations=tuple(allocations), shares=tuple(shares))
            if allocations
            else EMPTY_FIT
        )

    def is_unresolvable(self, request: PodDeviceRequest, inventory: Inventory) -> bool:
        """Return whether the request fails even on idle devices."""
        cached = self._unresolvable.get((request, inventory))
        if cached is None:
            result = self.exact.on_view(request, empty_view(inventory))
            is_rejected = isinstance(result, Rejection)
            cached = self._unresolvable.put((request, inventory), is_rejected, weight=1)
        return cached

    def annotations(self, fit: DeviceFit) -> dict[str, str]:
        """Return the annotations that the extender would write for this allocation."""
        return {
            name: text
            for allocation in fit.allocations
            for name, text in self.families[allocation.family].encode(allocation).items()
        }
