"""The shared inputs of class tables: ledger, frameworks, families and policies."""

from collections.abc import Callable, Mapping

import msgspec

from springtide.engine.devices.family import DeviceFamily, PodDeviceRequest
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.policy import PolicyTable
from springtide.engine.placement.quota import cap_requests
from springtide.engine.scheduler.framework.framework import Framework
from springtide.model.ledger import Ledger


class PlacementContext(msgspec.Struct, frozen=True, kw_only=True):
    """Pods use the framework of their schedulerName, falling back to `framework`.

    With `is_strict`, node scores count the devices of all families, as in HAMi. `is_kube_scheduler`
    tells by a scheduler's name whether it handles errors and preempts as kube-scheduler does.
    """

    ledger: Ledger
    framework: Framework
    families: Mapping[str, DeviceFamily]
    by_scheduler: Mapping[str, Framework]
    policies: PolicyTable
    is_strict: bool = False
    is_kube_scheduler: Callable[[str], bool] | None = None

    def is_for_kube_scheduler(self, pod_class: PodClass) -> bool:
        name = pod_class.info.spec.scheduler_name
        return self.is_kube_scheduler is not None and self.is_kube_scheduler(name)

    def framework_of(self, pod_class: PodClass) -> Framework:
        if not self.by_scheduler:
            return self.framework
        return self.by_scheduler.get(pod_class.info.spec.scheduler_name, self.framework)

    def capped_requests(self, pod_class: PodClass) -> tuple[PodDeviceRequest, ...]:
        """Return the class's device requests, constrained by the remaining quota."""
        if not pod_class.quota_namespace:
            return pod_class.device_requests
        quota, families = pod_class.quota_namespace, self.families
        return cap_requests(pod_class.device_requests, quota, ledger=self.ledger, families=families)
