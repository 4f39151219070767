"""Encodes DeviceProfiles and their status.

Adjacent identical devices become one entry with a count. Link scores are stored within an entry, so
scores between entries are lost.
"""

from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import Any, Final

from springtide.base.errors import SpringtideError
from springtide.base.selectors import Operator, Requirement, Selector
from springtide.model.device import Device
from springtide.model.device_profile import (
    MODES,
    FamilyDevices,
    Homogeneity,
    OnMismatch,
    ProfileStatus,
    has_known_numa,
)
from springtide.wire.config.device_schema import UNKNOWN
from springtide.wire.config.profile_schema import API_VERSION, KIND
from springtide.wire.hami.register import encode_mig_profile

Document = dict[str, Any]

_EQUAL: Final = (Operator.EQUALS, Operator.DOUBLE_EQUALS)
_OPERATORS: Final = {
    Operator.EQUALS: "In",
    Operator.DOUBLE_EQUALS: "In",
    Operator.NOT_EQUALS: "NotIn",
    Operator.IN: "In",
    Operator.NOT_IN: "NotIn",
    Operator.EXISTS: "Exists",
    Operator.DOES_NOT_EXIST: "DoesNotExist",
}


class UnrepresentableError(SpringtideError):
    """A value cannot be expressed in a DeviceProfile."""


def profile_object(
    name: str,
    selector: Selector,
    devices: FamilyDevices,
    *,
    homogeneity: Homogeneity,
    on_mismatch: OnMismatch,
) -> Document:
    """Return a DeviceProfile object, or raise UnrepresentableError."""
    return {
        "apiVersion": API_VERSION,
        "kind": KIND,
        "metadata": {"name": name},
        "spec": {
            "nodeSelector": selector_object(selector),
            "homogeneity": homogeneity.value,
            "devices": device_entries(devices),
            "onMismatch": on_mismatch.value,
        },
    }


def selector_object(selector: Selector) -> Document:
    """Return a `nodeSelector`, or raise UnrepresentableError."""
    equal = [term for term in selector.requirements if term.operator in _EQUAL]
    labels = {term.key: term.values[0] for term in equal}
    expressions = [
        _expression(term)
        for term in selector.requirements
        if term.operator not in _EQUAL or labels[term.key] != term.values[0]
    ]
    parts = {"matchLabels": labels, "matchExpressions": expressions}
    return {name: part for name, part in parts.items() if part}


def _expression(requirement: Requirement) -> Document:
    if requirement.operator not in _OPERATORS:
        raise UnrepresentableError(
            f'"{requirement}" compares numbers, which nodeSelector does not support; list the values instead.'
        )
    values = {"values": [*requirement.values]} if requirement.values else {}
    operator = _OPERATORS[requirement.operator]
    return {"key": requirement.key, "operator": operator, **values}


def status_object(status: ProfileStatus) -> Document:
    """Return the status for a merge patch."""
    verified = {
        "devices": device_entries(status.last_verified),
        "generation": status.verified_generation,
    }
    return {
        "observedGeneration": status.observed_generation,
        "observedNodes": status.observed_nodes,
        "verifiedNodes": status.verified_nodes,
        "mismatchedNodes": status.mismatched_nodes,
        "mismatches": [
            {"node": mismatch.node, "reason": mismatch.reason, "message": mismatch.message}
            for mismatch in status.mismatches
        ],
        "conditions": [
            {
                "type": condition.type,
                "status": condition.status,
                "observedGeneration": condition.observed_generation,
                "lastTransitionTime": condition.changed,
                "reason": condition.reason,
                "message": condition.message,
            }
            for condition in status.conditions
        ],
        "lastVerified": verified if status.last_verified else None,
    }


def device_entries(devices: FamilyDevices) -> list[Document]:
    return [
        _entry(family, list(run))
        for family, family_devices in devices
        for _, run in groupby(family_devices, key=_group_key)
    ]


def _group_key(device: Device) -> tuple[object, ...]:
    return (
        device.slots,
        device.memory_mib,
        device.cores,
        device.type,
        device.mode,
        device.mig_profiles,
        device.network is None,
        device.attributes,
    )


def _entry(family: str, run: Sequence[Device]) -> Document:
    return dict(_fields(family, run))


def _fields(family: str, run: Sequence[Device]) -> Iterator[tuple[str, Any]]:
    first = run[0]
    yield "vendor", family
    yield "count", len(run)
    yield "slots", first.slots
    yield "memoryMiB", first.memory_mib
    yield "cores", first.cores
    yield "type", first.type
    if first.mode in MODES:
        yield "mode", first.mode
    yield "numa", _collapse([device.numa if has_known_numa(device) else UNKNOWN for device in run])
    if first.network is not None:
        yield "network", _collapse([device.network or 0 for device in run])
    if first.attributes:
        yield "attributes", dict(first.attributes)
    if first.mig_profiles:
        yield "migGeometries", list(map(encode_mig_profile, first.mig_profiles))
    if any(device.links for device in run):
        yield "links", _table(run)


def _collapse(values: Sequence[int]) -> list[int]:
    """Collapse identical values into one."""
    return [values[0]] if len({*values}) == 1 else [*values]


def _table(run: Sequence[Device]) -> list[list[int]]:
    return [[dict(device.links).get(other.id, 0) for other in run] for device in run]
