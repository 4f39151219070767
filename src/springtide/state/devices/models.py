"""Selects the device model of each pod from the evidence in the input."""

from collections.abc import Mapping
from functools import lru_cache
from typing import Final

from msgspec.structs import replace

from springtide.base.annotations import NODE
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.devices.stock_plugins import (
    WholeDevices,
    as_stock_only,
    is_stock_only,
    needs,
)
from springtide.engine.placement.admission import admit_pod, quota_denial
from springtide.engine.scheduler.framework.requests import (
    SPEC_CACHE_ENTRIES,
    pod_requests,
    resource_names,
)
from springtide.model.device_model import HAMI_MODEL, DeviceModel, DeviceModelOption
from springtide.model.device_requests import may_count_devices
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.pod import Pod, PodSpec
from springtide.model.quotas import QuotaTracker
from springtide.model.rejection import Rejection
from springtide.state.devices.nodes import DeviceNodes
from springtide.state.extenders.classification import classify_extenders
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.pod_specs import DEFAULT_SCHEDULER

HAMI_SCHEDULER: Final = "hami-scheduler"
WEBHOOK_LABEL: Final = "hami.io/webhook"
WEBHOOK_IGNORE: Final = "ignore"
_LACKS_HAMI: Final = DeviceModel(is_plain=True, lacks_hami=True)


class DeviceModelSelector:
    """Decides for each pod whether HAMi's rules apply on all nodes, on HAMi nodes, or not at all.

    `profiles` are the configured scheduler names, `managed` the resources of their HAMi extender,
    and `hami_scheduler` is the name that HAMi's webhook writes into pods.
    """

    def __init__(
        self,
        decoded: DecodedInput,
        families: Mapping[str, DeviceFamily],
        option: DeviceModelOption = "auto",
        gang_scheduler: str = GANG_SCHEDULER,
    ) -> None:
        self._gang_scheduler = gang_scheduler
        self.option = option
        self.nodes = DeviceNodes(decoded, {} if option == "plain" else families)
        self._families = families
        self._namespaces = decoded.namespaces
        self._resources = frozenset(
            name for family in families.values() for name in family.resource_names()
        )
        self._annotations = frozenset(
            name for family in families.values() for name in family.relevant_annotations()
        )
        extenders = classify_extenders(decoded.scheduler, families)
        self.profiles = extenders.schedulers
        self.managed = frozenset(
            resource.name
            for _, extender in extenders.simulated
            for resource in extender.managed_resources
        )
        # The extender's own cache has no scheduler configuration.
        self._is_extender_cache = decoded.has_own_extender and not self.profiles
        is_renamed = bool(self.managed) and HAMI_SCHEDULER not in self.profiles
        self.hami_scheduler = min(self.profiles) if is_renamed else HAMI_SCHEDULER
        is_mixed = option == "auto" and not self.nodes.plain_resources.isdisjoint(self._resources)
        self._whole = WholeDevices(families)
        self._has_own_extender = decoded.has_own_extender
        self._uses_stock_nodes = decoded.has_own_extender and is_mixed
        # A trimmed or hand-written dump may lack the times.
        self._undated = {pod.key for pod in decoded.pods if not (pod.created or pod.node_name)}
        self._by_spec: dict[PodSpec, DeviceModel] = {}
        self._counted_names = frozenset(
            kind.count for family in families.values() for kind in family.registrations()
        )

    def select(self, pod: Pod) -> DeviceModel:
        """Return the device model of a stored or admitted pod."""
        model = self._by_spec.get(pod.spec)
        if model is None:
            model = self._by_spec[pod.spec] = self._select_for_spec(pod.spec)
        if model.foreign and not self._annotations.isdisjoint(pod.annotations):
            return _LACKS_HAMI
        if self.bypasses_hami(pod):
            return DeviceModel(is_plain=True, counted=resource_names(pod.spec))
        may_be_whole = self._uses_stock_nodes or (is_stock_only(pod) and self.option == "auto")
        if may_be_whole and self.calls_hami(pod.spec) and (whole := self._whole.model(pod)):
            return replace(whole, counted=whole.counted | model.counted)
        if model.per_node and (
            NODE in pod.annotations or not self._annotations.isdisjoint(pod.annotations)
        ):
            return HAMI_MODEL
        return model

    def admit(self, manifest: Pod) -> Pod | Rejection:
        """Return a manifest's pod after HAMi's webhook, if that applies, or the webhook's denial."""
        if not self.device_resources(manifest.spec):
            return manifest
        if (
            self.managed
            and self._uses_plain_default_scheduler(manifest.spec)
            and not self.opts_out(manifest)
            and not self.is_unclaimed(manifest)
            and self.option != "plain"
        ):
            manifest = replace(manifest, spec=_with_scheduler(manifest.spec, self.hami_scheduler))
        is_mutated = self.select(manifest).requires_hami
        return admit_pod(manifest, self._families) if is_mutated else manifest

    def admit_to_stock_plugin(self, manifest: Pod, admitted: Pod) -> Pod | None:
        """Return a pod that is privileged or has a node as Springtide's webhook stores it.

        Returns None if the pod is denied, as each is by HAMi's own webhook.
        """
        whole = self._whole.model(manifest) if self._has_own_extender else None
        if whole is None:
            return None
        if not manifest.node_name:
            spec = _with_scheduler(manifest.spec, admitted.spec.scheduler_name)
            return as_stock_only(replace(manifest, spec=spec))
        for name, family in whole.per_node:
            if needs(manifest.spec, name) and manifest.node_name in self.nodes.hami_nodes[family]:
                return None
        return manifest

    def quota_denial(self, admitted: Pod, quotas: QuotaTracker) -> Rejection | None:
        """Return the webhook's denial for a quota, which counts the defaults that it leaves out."""
        if not quotas.limits_of(admitted.namespace):
            return None
        model, charged = self.select(admitted), admitted
        if model.needs_plugin and not model.foreign:
            defaulted = admit_pod(admitted, self._families)
            charged = defaulted if isinstance(defaulted, Pod) else admitted
        return quota_denial(charged, self._families, quotas=quotas)

    def passes_webhook(self, admitted: Pod) -> bool:
        """Return whether the input shows HAMi's scheduler, and its webhook takes this new pod."""
        return (
            self.option != "plain"
            and admitted.spec.scheduler_name in self.profiles
            and self.calls_hami(admitted.spec)
            and bool(self.device_resources(admitted.spec))
            and not self.opts_out(admitted)
            # A hand-written pod with an allocation stands for one that is already running.
            and NODE not in admitted.annotations
        )

    def device_resources(self, spec: PodSpec) -> frozenset[str]:
        """Return the pod's resources that belong to a device family."""
        return resource_names(spec) & self._resources

    def calls_hami(self, spec: PodSpec) -> bool:
        """Return whether the pod's scheduler is known to call HAMi's extender for it."""
        if spec.scheduler_name in self.profiles:
            return not self.managed.isdisjoint(resource_names(spec))
        if self._is_extender_cache:
            return spec.scheduler_name not in {DEFAULT_SCHEDULER, self._gang_scheduler}
        return spec.scheduler_name == HAMI_SCHEDULER

    def opts_out(self, pod: Pod) -> bool:
        """Return whether a label of the pod or its namespace turns HAMi's webhook off."""
        namespace = self._namespaces.get(pod.namespace, {})
        return WEBHOOK_IGNORE in {pod.labels.get(WEBHOOK_LABEL), namespace.get(WEBHOOK_LABEL)}

    def bypasses_hami(self, pod: Pod) -> bool:
        """Return whether a device pod stays with a default scheduler that has no HAMi extender."""
        if self.option != "auto" or not self._uses_plain_default_scheduler(pod.spec):
            return False
        names = self.device_resources(pod.spec)
        if not names or NODE in pod.annotations:
            return False
        if self.managed or self.opts_out(pod) or self.is_unclaimed(pod):
            return True
        # Had the webhook seen this stored pod, it would have a count or HAMi's scheduler.
        is_stored = pod.created or pod.key in self._undated
        if is_stored and self._lacks_count(pod) and not self._requests_devices(pod):
            return True
        # A scheduler with HAMi's extender never looks for HAMi-only resources on nodes.
        return "Insufficient" in pod.scheduled_message and any(
            f"Insufficient {name}" in pod.scheduled_message
            for name in names.difference(self.nodes.family_of)
        )

    def ignored_shares(self, pod: Pod) -> list[str]:
        """Return the shares that HAMi's scheduler ignores in a pod, because it has no count."""
        if not (self.calls_hami(pod.spec) and self._lacks_count(pod)):
            return []
        requests = pod_requests(pod.spec)
        names = (name for name in self.device_resources(pod.spec) if requests.get(name))
        shares = sorted(filter(may_count_devices, names))
        return [] if not shares or self._requests_devices(pod) else shares

    def is_unclaimed(self, pod: Pod) -> bool:
        """Return whether HAMi's webhook passes over a pod, which has memory or cores but no count.

        Only some vendors' `MutateAdmission` takes such a pod.
        """
        if not self._lacks_count(pod):
            return False
        admitted = admit_pod(pod, self._families)
        if isinstance(admitted, Rejection):
            return False
        return not any(family.additions(admitted).is_claimed for family in self._families.values())

    def _lacks_count(self, pod: Pod) -> bool:
        # A bound pod shows that its scheduler did without one.
        return not pod.node_name and self._counted_names.isdisjoint(self.device_resources(pod.spec))

    def _requests_devices(self, pod: Pod) -> bool:
        return any(family.parse_pod_request(pod) is not None for family in self._families.values())

    def _uses_plain_default_scheduler(self, spec: PodSpec) -> bool:
        return spec.scheduler_name == DEFAULT_SCHEDULER and DEFAULT_SCHEDULER not in self.profiles

    def _select_for_spec(self, spec: PodSpec) -> DeviceModel:
        names = self.device_resources(spec)
        unsupported = (resource_names(spec) - names) & self.managed
        if self.option == "plain":
            return DeviceModel(is_plain=True, counted=names | unsupported)
        if names and self.option == "auto" and spec.scheduler_name == self._gang_scheduler:
            return self._for_gang_scheduler(names, unsupported)
        if not names or self.option == "hami" or self._requires_hami(spec, names):
            return DeviceModel(counted=unsupported)
        if names.isdisjoint(self.nodes.hami_resources):
            # A configured profile specifies for itself which resources it ignores.
            counted = unsupported if spec.scheduler_name in self.profiles else names | unsupported
            return DeviceModel(is_plain=True, counted=counted)
        per_node = tuple((name, self.nodes.family_of[name]) for name in sorted(names))
        return DeviceModel(counted=names | unsupported, per_node=per_node)

    def _for_gang_scheduler(
        self, names: frozenset[str], unsupported: frozenset[str]
    ) -> DeviceModel:
        """It gives out whole devices on stock nodes, even if no such node exists yet."""
        nodes = self.nodes
        if not names <= nodes.family_of.keys():
            return _LACKS_HAMI
        foreign = sorted({nodes.family_of[name] for name in names & nodes.hami_resources})
        return DeviceModel(is_plain=True, counted=names | unsupported, foreign=tuple(foreign))

    def _requires_hami(self, spec: PodSpec, names: frozenset[str]) -> bool:
        nodes = self.nodes
        has_hami_only_resource = not names <= nodes.family_of.keys()
        has_only_hami_nodes = names <= nodes.hami_resources - nodes.plain_resources
        return self.calls_hami(spec) or has_hami_only_resource or has_only_hami_nodes


@lru_cache(maxsize=SPEC_CACHE_ENTRIES)
def _with_scheduler(spec: PodSpec, name: str) -> PodSpec:
    """Cached, so that replicas keep sharing one spec."""
    return replace(spec, scheduler_name=name)
