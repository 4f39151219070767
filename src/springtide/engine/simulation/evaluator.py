"""What devices say to a pod, exactly: the fit functions of the live scheduler on devices given as records.

One answer serves every way of simulating, so that a call without state, a session and the live path agree.
"""

from collections.abc import Callable, Mapping
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.engine.devices.family import DeviceFamily, PodDeviceRequest
from springtide.engine.devices.rejections import unregistered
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
"""No rule of kube-scheduler: who simulates has asked them before."""

DevicesOf = Callable[[str], DeviceView | Rejection]
"""What a node has of a family, and what is in use of it; or why it takes no pod of the family."""

Shares = tuple[tuple[str, tuple[DeviceShare, ...]], ...]


class DeviceFit(msgspec.Struct, frozen=True, kw_only=True):
    """What a pod gets of a node's devices, and what it is charged for there."""

    allocations: tuple[Allocation, ...] = ()
    shares: Shares = ()


EMPTY_FIT: Final = DeviceFit()


class DeviceOnlyPolicies(PolicyTable):
    """Policies for devices alone: nobody here chooses among nodes."""

    def for_nodes(self, pod_class: PodClass) -> PlacementPolicy | None:
        """Return nothing."""
        del pod_class
        return None


class DeviceEvaluator:
    """Answers for any pod on any devices; equal questions are answered once."""

    def __init__(self, families: Mapping[str, DeviceFamily], policies: PolicyTable) -> None:
        self.families = families
        self.policies = policies
        self.unregistered = {name: unregistered(name) for name in families}
        ledger = Ledger()
        rules = Framework(DEVICES_ONLY)
        self._classes = DeviceClassifier(families, ledger)
        self.exact = ExactFit(
            PlacementContext(
                ledger=ledger,
                framework=rules,
                families=families,
                by_scheduler={},
                policies=policies,
            )
        )
        self._hopeless: GenerationalCache[tuple[PodDeviceRequest, Inventory], bool] = (
            GenerationalCache(weight_max=UNRESOLVABLE_CACHE_ENTRIES)
        )

    def class_of(self, pod: Pod) -> PodClass:
        """Return the class of the pods that ask the same of devices."""
        return self._classes.of(pod)

    def answer(self, pod_class: PodClass, devices_of: DevicesOf) -> DeviceFit | Rejection:
        """Return what a pod of this class gets, or why the devices refuse it.

        A refusal is unresolvable where the node would refuse the pod if nobody were on it.
        """
        if pod_class.refusal is not None:
            return replace(pod_class.refusal, is_unresolvable=True)
        given: list[Allocation] = []
        shares: list[tuple[str, tuple[DeviceShare, ...]]] = []
        for ask in pod_class.asks:
            view = devices_of(ask.family)
            if isinstance(view, Rejection):
                return view
            answer = self.exact.on(ask, view)
            if isinstance(answer, Rejection):
                devices = view.inventory if ask.reads_ids else view.but_for_ids
                return replace(answer, is_unresolvable=self.is_hopeless(ask, devices))
            given.append(answer)
            shares.append((ask.family, self.families[ask.family].shares(answer, view.inventory)))
        return DeviceFit(allocations=tuple(given), shares=tuple(shares)) if given else EMPTY_FIT

    def is_hopeless(self, ask: PodDeviceRequest, inventory: Inventory) -> bool:
        """Return whether these devices refuse the ask even if nobody uses them."""
        known = self._hopeless.get((ask, inventory))
        if known is None:
            answer = self.exact.on(ask, empty_view(inventory))
            hopeless = isinstance(answer, Rejection)
            known = self._hopeless.put((ask, inventory), hopeless, weight=1)
        return known

    def annotations(self, fit: DeviceFit) -> dict[str, str]:
        """Return the annotations that the live scheduler would write of what a pod gets."""
        return {
            name: text
            for each in fit.allocations
            for name, text in self.families[each.family].encode(each).items()
        }

    def written(self) -> frozenset[str]:
        """Return the annotations by which pods tell what they hold."""
        return frozenset().union(*(each.written_annotations() for each in self.families.values()))
