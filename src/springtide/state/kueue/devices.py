"""What Kueue charges for DRA devices under its `deviceClassMappings`, as in its package `dra`."""

from collections import Counter
from functools import cache

from springtide.base.quantity import NANO, Quantity
from springtide.base.resource_names import is_extended_resource
from springtide.engine.kueue.requests import charged_requests
from springtide.engine.scheduler.dra.extended_resources import classes_by_resource, extended_names
from springtide.model.kueue import KueueConfig
from springtide.model.pod import Container, PodClaim, PodSpec
from springtide.model.resource_claims import ALL, ExactRequest
from springtide.model.resources import AmountList, amount
from springtide.state.kueue.holds import CONFIG_HINT, Hold, lacking, never, unknown
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.admission_input import ManifestTemplate
from springtide.wire.k8s.pod_admission.plugins import spec_field


class DeviceCharges:
    """The charges in one input, which `has_all_classes` if it shows every DeviceClass."""

    def __init__(self, decoded: DecodedInput, *, has_all_classes: bool) -> None:
        self._has_config = decoded.kueue_config is not None
        self._config = decoded.kueue_config or KueueConfig()
        self._objects = objects = decoded.device_objects
        self._backing = classes_by_resource(objects.classes.values())
        self._lacks_classes = not (has_all_classes or objects.classes)
        self.requests = cache(self._requests)

    def unmapped(self, spec: PodSpec) -> Hold | None:
        """Return a hold if the charge for a pod with only limits depends on Kueue's version."""
        mapped = self._mapped_resources(spec)
        if isinstance(mapped, Hold):
            return None
        for name, resource in mapped.items():
            if resource != name:
                return unknown(
                    f"before 0.19.10, Kueue charges {name} as {resource} only if it is under requests",
                    f"Repeat the limit of {name} under requests.",
                )
        return None

    def _requests(self, namespace: str, spec: PodSpec) -> AmountList | Hold | None:
        """Return all that one pod is charged, or None if no DeviceClass changes that."""
        mapped = self._mapped_resources(spec)
        if isinstance(mapped, Hold):
            return mapped
        if not (mapped or spec.device_claims):
            return None
        devices: Counter[str] = Counter()
        for reference in spec.device_claims:
            claimed = self._claimed(namespace, reference)
            if isinstance(claimed, Hold):
                return claimed
            devices.update(claimed)
        charged = dict(charged_requests(spec, self._config))
        for name, resource in mapped.items():
            charged.pop(name, None)
            # Kueue counts a sidecar like any other init container here.
            starting = max((_count(item, name) for item in spec.init_containers), default=0)
            devices[resource] += max(starting, sum(_count(item, name) for item in spec.containers))
        for name, count in devices.items():
            charged[name] = charged.get(name, 0) + amount(name, Quantity(nano=count * NANO))
        return tuple(sorted(charged.items()))

    def _mapped_resources(self, spec: PodSpec) -> dict[str, str] | Hold:
        """Return the name under which Kueue charges each extended resource that it maps."""
        config, mapped = self._config, {}
        is_mapping = config.maps_extended and bool(config.device_resources)
        for name in sorted(filter(is_extended_resource, extended_names(spec))):
            device_class = self._backing.get(name)
            cause = f"Kueue's deviceClassMappings may charge {name} under another name"
            if is_mapping and self._lacks_classes:
                return unknown(cause, kinds=("deviceclasses",))
            if device_class is None:
                continue
            if not self._has_config:
                return unknown(cause, CONFIG_HINT)
            if is_mapping and device_class.name in config.device_resources:
                mapped[name] = config.device_resources[device_class.name]
                if not mapped[name]:
                    return _uncounted(device_class.name)
        return mapped

    def _claimed(self, namespace: str, reference: PodClaim) -> Counter[str] | Hold:
        """Return the number of devices that a claim is charged, by resource."""
        if not self._has_config:
            cause = "the quota of its device claims depends on Kueue's deviceClassMappings"
            return unknown(cause, CONFIG_HINT)
        if not self._config.device_resources:
            return unknown(
                "Kueue has no deviceClassMappings in force, so it ignores or refuses device claims, "
                "depending on its version",
                "Map the DeviceClasses in resources.deviceClassMappings of Kueue's Configuration.",
            )
        if reference.claim:
            cause = f"Kueue admits no job that names a ResourceClaim, such as {reference.claim}"
            return never(cause, "Use a ResourceClaimTemplate.")
        label = f"ResourceClaimTemplate {reference.template}"
        template = self._objects.templates.get(f"{namespace}/{reference.template}")
        if template is None:
            return unknown(f"{label} is not in the input", kinds=("resourceclaimtemplates",))
        devices: Counter[str] = Counter()
        is_plain = not (template.has_config or template.content.constraints)
        for entry in template.content.requests:
            if not isinstance(entry, ExactRequest):
                return _unsupported("firstAvailable", label)
            request = entry.request
            if request.mode == ALL:
                return _unsupported("allocationMode: All", label)
            if request.admin_access:
                return _unsupported("adminAccess", label)
            resource = self._config.device_resources.get(request.class_name)
            if resource is None:
                return lacking(
                    f"Kueue's deviceClassMappings lack DeviceClass {request.class_name}",
                    "Add it to resources.deviceClassMappings of Kueue's Configuration.",
                )
            if not resource:
                return _uncounted(request.class_name)
            devices[resource] += request.count
            is_plain = is_plain and not request.selectors
        if not is_plain:
            return unknown(
                f"{label} has selectors, constraints or a config, which Kueue 0.17 refuses and "
                "0.19 accepts"
            )
        return devices


def requests_devices(template: ManifestTemplate) -> bool:
    """Return whether every version of Kueue looks for DRA devices in a template."""
    spec = spec_field(template)
    containers = (*spec["initContainers"].entries(), *spec["containers"].entries())
    names = (name for item in containers for name in item["resources"]["requests"].mapping())
    return bool(template.spec.device_claims) or any(map(is_extended_resource, names))


def _count(container: Container, name: str) -> int:
    return sum(requested.value() for key, requested in container.requests if key == name)


def _unsupported(field: str, label: str) -> Hold:
    return never(f"Kueue does not support {field}, which {label} has", "Remove that field.")


def _uncounted(class_name: str) -> Hold:
    return unknown(
        f"the `sources` of Kueue's mapping of DeviceClass {class_name} are not evaluated"
    )
