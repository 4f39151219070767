"""Classifies pods by device requests only, which keeps the number of tables small.

Used by the extender and the simulation service, whose callers have already run kube-scheduler's
filters.
"""

from collections.abc import Callable, Mapping
from typing import Final

from msgspec.structs import replace

from springtide.engine.devices.family import DeviceFamily
from springtide.engine.devices.stock_plugins import WholeDevices, is_stock_only
from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.model.device_model import HAMI_MODEL, DeviceModel
from springtide.model.ledger import Ledger
from springtide.model.pod import Container, Pod, PodSpec
from springtide.model.resources import Resources

SPECS_MAX: Final = 16_384
CLASSIFIED_MAX: Final = 100_000
"""The cache is reset after this many pods, to drop unused classes."""


class DeviceClassifier:
    """Maps pods to classes, ignoring everything but devices."""

    def __init__(
        self,
        families: Mapping[str, DeviceFamily],
        ledger: Ledger,
        *,
        has_stock_nodes: Callable[[], bool] | None = None,
    ) -> None:
        """The extender passes `has_stock_nodes`: its ledger also has the kubelets' counts."""
        self._has_stock_nodes = has_stock_nodes
        self._whole = WholeDevices(families)
        self._families = families
        self._ledger = ledger
        self._names = frozenset(
            name for family in families.values() for name in family.resource_names()
        )
        self._device_specs: dict[PodSpec, PodSpec] = {}
        self.reset()

    def classify(self, pod: Pod) -> PodClass:
        if self._count >= CLASSIFIED_MAX:
            self.reset()
        self._count += 1
        return self._classifier.class_of(
            replace(pod, spec=self._device_spec(pod.spec), node_name="")
        )

    def reset(self) -> None:
        """Clear the cache. Required when quota limits change."""
        self._count = 0
        self._classifier = PodClassifier(
            self._families,
            quotas=self._ledger.quotas,
            device_model=self._device_model,
            checks_kubelet=self._has_stock_nodes is not None,
        )

    def _device_model(self, pod: Pod) -> DeviceModel:
        has_stock_nodes = self._has_stock_nodes is not None and self._has_stock_nodes()
        if not has_stock_nodes and not is_stock_only(pod):
            return HAMI_MODEL
        return self._whole.model(pod) or HAMI_MODEL

    def _device_spec(self, spec: PodSpec) -> PodSpec:
        """Return the spec reduced to its device resources."""
        reduced = self._device_specs.get(spec)
        if reduced is None:
            if len(self._device_specs) >= SPECS_MAX:
                self._device_specs.clear()
            reduced = self._device_specs[spec] = PodSpec(
                containers=tuple(map(self._device_container, spec.containers)),
                init_containers=tuple(map(self._device_container, spec.init_containers)),
            )
        return reduced

    def _device_container(self, container: Container) -> Container:
        return Container(
            name="",
            requests=self._managed(container.requests),
            limits=self._managed(container.limits),
            is_sidecar=container.is_sidecar,
        )

    def _managed(self, resources: Resources) -> Resources:
        return tuple(pair for pair in resources if pair[0] in self._names)
