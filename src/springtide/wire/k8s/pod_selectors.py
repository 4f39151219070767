"""Collects the pod selectors of Services and controllers."""

from collections import defaultdict
from collections.abc import Mapping

from springtide.base.selectors import LabelSelector
from springtide.model.pod_selectors import ControllerKey, PodSelectors
from springtide.wire.k8s import schema
from springtide.wire.k8s.metadata import DEFAULT_NAMESPACE
from springtide.wire.k8s.pod_affinity import to_selector


class SelectorCollector:
    def __init__(self) -> None:
        self._services: dict[str, dict[str, Mapping[str, str]]] = defaultdict(dict)
        self._controllers: dict[ControllerKey, LabelSelector | Mapping[str, str]] = {}

    def add(self, obj: schema.Service | schema.ReplicationController) -> bool:
        """Add an object's selector and return False for a duplicate."""
        metadata, selector = obj.metadata, obj.spec.selector
        namespace = metadata.namespace or DEFAULT_NAMESPACE
        if isinstance(obj, schema.Service):
            services = self._services[namespace]
            is_new = metadata.name not in services
            services.setdefault(metadata.name, selector)
            return is_new
        reference = ("ReplicationController", namespace, metadata.name)
        is_new = reference not in self._controllers
        self._controllers.setdefault(reference, selector)
        return is_new

    def add_selector(self, reference: ControllerKey, selector: schema.LabelSelector | None) -> None:
        """Add a workload's selector."""
        converted = to_selector(selector)
        if converted is not None:
            self._controllers[reference] = converted

    def pod_selectors(self) -> PodSelectors:
        services = {name: tuple(by_name.values()) for name, by_name in self._services.items()}
        return PodSelectors(services=services, controllers=dict(self._controllers))
