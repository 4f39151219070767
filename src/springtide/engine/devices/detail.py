"""Formats requested and available device amounts for rejection messages."""

from collections.abc import Callable, Iterable, Mapping

from springtide.model.device import Device
from springtide.model.rejection import Rejection

Devices = tuple[Device, ...]
Describe = Callable[[Devices], str]


def describe_reasons(
    rejection: Rejection, devices: Devices, by_reason: Mapping[str, Describe]
) -> str:
    """Join the descriptions of all reasons in a rejection."""
    if rejection.detail:
        return rejection.detail
    reasons = reasons_in(rejection)
    parts = (describe(devices) for reason, describe in by_reason.items() if reason in reasons)
    return "; ".join(dict.fromkeys(part for part in parts if part))


def reasons_in(rejection: Rejection) -> set[str]:
    """Return the reasons of a rejection without their counts."""
    return set(rejection.device_counts) | {
        reason for reason in rejection.reasons if " " not in reason
    }


def memory(requested_mib: int, devices: Devices) -> str:
    """Compare requested memory with the device sizes."""
    sizes = sizes_of(devices)
    if requested_mib > max(device.memory_mib for device in devices):
        return f"{requested_mib} MiB requested, {sizes} per card"
    return f"{requested_mib} MiB requested, not enough free of {sizes} per card"


def sizes_of(devices: Devices) -> str:
    """Format the range of device memory sizes."""
    return _spans((device.memory_mib for device in devices), "MiB")


def cores(requested: int, maximum: int) -> str:
    """Compare requested cores with the maximum per device."""
    if requested > maximum:
        return f"{requested} cores requested, {maximum} per card"
    return f"{requested} cores requested, not enough free of {maximum} per card"


def count(requested: int, devices: Devices) -> str:
    """Compare the requested device count with the node's."""
    cards = "card" if requested == 1 else "cards"
    return f"{requested} {cards} requested, {len(devices)} on the node"


def ids(use: Iterable[str] | None, avoid: Iterable[str] | None, devices: Devices) -> str:
    """List the requested, excluded and present device IDs."""
    requested = [f"card {', '.join(use)} requested"] if use else []
    requested += [f"card {', '.join(avoid)} excluded"] if avoid else []
    present = ", ".join(device.id for device in devices)
    return f"{', '.join(requested)}; the node has {present}"


def types_of(devices: Devices) -> str:
    return ", ".join(sorted({device.type or "unnamed" for device in devices}))


def slots(devices: Devices) -> str:
    """Describe the limit on containers per device."""
    return f"{_spans((device.slots for device in devices), 'containers')} may share a card"


def unhealthy(devices: Devices) -> str:
    return format_list("unhealthy", (device.id for device in devices if not device.is_healthy))


def cordoned(devices: Devices) -> str:
    return format_list("cordoned", (device.id for device in devices if device.is_cordoned))


def format_list(label: str, names: Iterable[str]) -> str:
    """Return `what: a, b`, or an empty string without names."""
    text = ", ".join(names)
    return f"{label}: {text}" if text else ""


def _spans(numbers: Iterable[int], unit: str) -> str:
    values = sorted(set(numbers))
    if len(values) == 1:
        return f"{values[0]} {unit}"
    return f"{values[0]} to {values[-1]} {unit}"
