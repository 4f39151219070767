"""Detection of pods that request devices which this scheduler cannot allocate."""

from collections.abc import Iterator, Mapping
from typing import Final

from springtide.engine.devices.family import DeviceFamily
from springtide.model.pod import Pod
from springtide.model.unsupported_vendors import HAMI_VENDOR_BY_RESOURCE, HAMI_VENDORS

_SUPPORTED_SECTIONS: Final = frozenset({"nvidia", "vnpus"})
_SHARED: Final = {name: vendor.name for vendor in HAMI_VENDORS for name in vendor.shared}
_WHOLE: Final = {name: vendor.name for vendor in HAMI_VENDORS for name in vendor.whole}


class UnsupportedResources:
    """The resources for which pods are rejected."""

    def __init__(self, configured: Mapping[str, str], families: Mapping[str, DeviceFamily]) -> None:
        supported = {name for family in families.values() for name in family.resource_names()}
        vendors = {**configured, **_SHARED}
        self._filtered = {name: vendors[name] for name in vendors.keys() - supported}
        self._denied = {name: vendors[name] for name in configured.keys() - supported - set(_WHOLE)}

    def scheduling_error(self, pod: Pod) -> str:
        """Return why the pod must not be placed: kube-scheduler leaves these resources unchecked."""
        return _error(pod, self._filtered)

    def admission_error(self, pod: Pod) -> str:
        """Return why the pod is denied. Whole devices are not: a stock device plugin serves them."""
        return _error(pod, self._denied)


def configured_resources(config: Mapping[str, object] | None) -> dict[str, str]:
    """Return the vendor of each unsupported resource in HAMi's device configuration or its default."""
    known = {name: vendor.name for name, vendor in HAMI_VENDOR_BY_RESOURCE.items()}
    if config is None:
        return known
    return {
        name: known.get(name, section)
        for section, body in config.items()
        if section not in _SUPPORTED_SECTIONS
        for name in _resource_names(body)
    }


def _resource_names(section: object) -> Iterator[str]:
    for entry in section if isinstance(section, list) else [section]:
        if isinstance(entry, Mapping):
            for key, value in entry.items():
                if str(key).startswith("resource") and isinstance(value, str):
                    yield value


def _error(pod: Pod, vendors: Mapping[str, str]) -> str:
    for container in (*pod.spec.init_containers, *pod.spec.containers):
        for name, quantity in container.limits:
            if name in vendors and quantity.value():
                return (
                    f"unsupported device vendor: Springtide cannot allocate {name} ({vendors[name]}); "
                    "set schedulerName to a scheduler that can"
                )
    return ""
