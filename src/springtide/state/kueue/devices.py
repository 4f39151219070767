"""What Kueue charges for DRA devices under its `deviceClassMappings`, as in its package `dra`."""

from collections import Counter
from functools import cache

from springtide.base.quantity import NANO, Quantity
from springtide.engine.kueue.requests import charged_requests
from springtide.engine.scheduler.dra.extended_resources import classes_by_resource, extended_names
from springtide.engine.scheduler.framework.requests import exact_requests
from springtide.model.kueue import KueueConfig
from springtide.model.pod import PodClaim, PodSpec
from springtide.model.resource_claims import ALL, ClaimDeviceRequest, ClaimRequest, ExactRequest
from springtide.model.resources import AmountList, amount
from springtide.state.kueue.refusals import CONFIG_HINT, Refusal, lacking, never, unknown
from springtide.wire.documents import DecodedInput


class DeviceCharges:
    """The charges in one input, which `has_all_classes` if it shows every DeviceClass."""

    def __init__(self, decoded: DecodedInput, *, has_all_classes: bool) -> None:
        self._has_config = decoded.kueue_config is not None
        self._config = decoded.kueue_config or KueueConfig()
        self._objects = objects = decoded.device_objects
        self._backing = classes_by_resource(objects.classes.values())
        self._has_all_classes = has_all_classes
        self._lacks_classes = not (has_all_classes or objects.classes)
        self.requests = cache(self._requests)

    def _requests(self, namespace: str, spec: PodSpec) -> AmountList | Refusal | None:
        """Return all that one pod is charged, or None if no DeviceClass changes that."""
        mapped = self._mapped_resources(spec)
        if isinstance(mapped, Refusal):
            return mapped
        if not (mapped or spec.device_claims):
            return None
        devices: Counter[str] = Counter()
        for reference in spec.device_claims:
            claimed = self._claimed(namespace, reference)
            if isinstance(claimed, Refusal):
                return claimed
            devices.update(claimed)
        charged = dict(charged_requests(spec, self._config))
        for name, resource in mapped.items():
            charged.pop(name, None)
            devices[resource] += exact_requests(spec)[name] // NANO
        for name, count in devices.items():
            charged[name] = charged.get(name, 0) + amount(name, Quantity(nano=count * NANO))
        return tuple(sorted(charged.items()))

    def _mapped_resources(self, spec: PodSpec) -> dict[str, str] | Refusal:
        """Return the name under which Kueue charges each extended resource that it maps."""
        config, mapped = self._config, {}
        is_mapping = config.maps_extended and bool(config.device_resources)
        for name in sorted(extended_names(spec)):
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

    def _claimed(self, namespace: str, reference: PodClaim) -> Counter[str] | Refusal:
        """Return the number of devices that a claim is charged, by resource."""
        if not self._has_config:
            cause = "the quota of its device claims depends on Kueue's deviceClassMappings"
            return unknown(cause, CONFIG_HINT)
        if not self._config.accepts_claims:
            return lacking(
                "Kueue refuses device claims without the feature gate KueueDRAIntegration",
                "Turn that gate on in Kueue's Configuration.",
            )
        if reference.claim:
            cause = f"Kueue admits no job that names a ResourceClaim, such as {reference.claim}"
            return never(cause, "Use a ResourceClaimTemplate.")
        label = f"ResourceClaimTemplate {reference.template}"
        template = self._objects.templates.get(f"{namespace}/{reference.template}")
        if template is None:
            return unknown(f"{label} is not in the input", kinds=("resourceclaimtemplates",))
        devices: Counter[str] = Counter()
        has_selectors = False
        for entry in template.content.requests:
            charge = self._charge(entry, label)
            if isinstance(charge, Refusal):
                return charge
            devices.update(charge)
            has_selectors |= all(item.selectors for item in _alternatives(entry))
        if has_selectors:
            return unknown(
                f"Kueue compares the selectors of {label} with the cluster's devices, "
                "which is not evaluated"
            )
        return devices

    def _charge(self, entry: ClaimRequest, label: str) -> dict[str, int] | Refusal:
        """Return the charge for one request, as `chargesForClaimSpec` does."""
        charges = set[tuple[str, int]]()
        for request in _alternatives(entry):
            if self._has_all_classes and request.class_name not in self._objects.classes:
                cause = f"DeviceClass {request.class_name} does not exist"
                return lacking(cause, f"Create it, or correct {label}.")
            if request.admin_access:
                continue
            if request.mode == ALL:
                cause = f"Kueue does not support allocationMode: All, which {label} has"
                return never(cause, "Request a count instead.")
            resource = self._config.device_resources.get(request.class_name)
            if resource is None:
                return lacking(
                    f"Kueue's deviceClassMappings lack DeviceClass {request.class_name}",
                    "Add it to resources.deviceClassMappings of Kueue's Configuration.",
                )
            if not resource:
                return _uncounted(request.class_name)
            charges.add((resource, request.count))
        if len(charges) > 1:
            return never(
                f"the firstAvailable alternatives of {label} differ in their count or quota",
                "Give them the same count, and DeviceClasses that Kueue maps to one resource.",
            )
        return dict(charges)


def _alternatives(entry: ClaimRequest) -> tuple[ClaimDeviceRequest, ...]:
    return (entry.request,) if isinstance(entry, ExactRequest) else entry.alternatives


def _uncounted(class_name: str) -> Refusal:
    return unknown(
        f"the `sources` of Kueue's mapping of DeviceClass {class_name} are not evaluated"
    )
