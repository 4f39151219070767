"""The CEL variables of a device: its fields, plus one per attribute or capacity domain."""

from collections.abc import Callable, Mapping
from typing import Final

from springtide.model.resource_slices import DeviceProperties, DeviceSelectorError
from springtide.wire.cel import values
from springtide.wire.cel.values import CelValue

NO_DOMAIN: Final[Mapping[str, CelValue]] = {}


def domain_variable(field: str, domain: str) -> str:
    """Return the variable that holds one domain of `device.attributes` or `device.capacity`."""
    return f"{field}[{domain}]"


def device_variables(device: DeviceProperties) -> Mapping[str, object]:
    """Return a device's variables, or raise DeviceSelectorError."""
    attributes = _by_domain(device.attributes, values.encode_attribute, "attribute")
    capacity = _by_domain(device.capacity, values.encode_quantity, "capacity")
    variables: dict[str, object] = {
        "device.driver": device.driver,
        "device.allowMultipleAllocations": device.allows_multiple,
        "device.attributes": attributes,
        "device.capacity": capacity,
    }
    for field, domains in (("device.attributes", attributes), ("device.capacity", capacity)):
        for domain, entries in domains.items():
            variables[domain_variable(field, domain)] = entries
    return variables


def _by_domain[ValueT](
    entries: Mapping[str, ValueT], encode: Callable[[ValueT], CelValue], kind: str
) -> dict[str, dict[str, CelValue]]:
    domains: dict[str, dict[str, CelValue]] = {}
    for name, entry in entries.items():
        domain, _, identifier = name.partition("/")
        try:
            domains.setdefault(domain, {})[identifier] = encode(entry)
        except ValueError as error:
            raise DeviceSelectorError(f"{kind} {name}: {error}") from error
    return domains
