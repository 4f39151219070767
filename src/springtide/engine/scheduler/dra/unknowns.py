"""Names what an allocation depends on without knowing it.

That is a property which the description of a template's devices omits, or a field of an object that
Springtide does not know.
"""

from collections.abc import Iterator, Sequence

from springtide.engine.scheduler.dra.pools import PoolDevice, PoolView
from springtide.engine.scheduler.dra.requests import PreparedClaim, RequestAlternative
from springtide.engine.scheduler.dra.selectors import SelectorCache
from springtide.model.accelerators import DRIVER_RESOURCES
from springtide.model.resource_slices import UnknownField


def unknown_in_classes(claims: Sequence[PreparedClaim]) -> UnknownField | None:
    """Return an unknown field of a DeviceClass that the claims name."""
    for alternative in _alternatives(claims):
        device_class = alternative.device_class
        if device_class.unknown_fields:
            path = device_class.unknown_fields[0]
            return UnknownField(kind="DeviceClass", name=device_class.name, path=path)
    return None


def unknown_in_devices(
    claims: Sequence[PreparedClaim], views: Sequence[PoolView], selectors: SelectorCache
) -> UnknownField | None:
    """Return an unknown field that bears on a device which the claims may select."""
    for view in views:
        for candidate, is_reachable in view.devices if view.pool.has_unknown else ():
            if not (is_reachable and candidate.unknown):
                continue
            if any(selectors.may_select(a.selectors, candidate) for a in _alternatives(claims)):
                return candidate.unknown
    return None


def _alternatives(claims: Sequence[PreparedClaim]) -> list[RequestAlternative]:
    return [item for claim in claims for alternatives in claim.requests for item in alternatives]


def unknown_properties(
    claims: Sequence[PreparedClaim], devices: Sequence[PoolDevice], selectors: SelectorCache
) -> list[str]:
    """Return the unknown properties on which it depends whether the claims can be allocated."""
    if not any(candidate.device.is_partial for candidate in devices):
        return []
    return sorted(
        {
            name
            for claim in claims
            for alternatives in claim.requests
            for alternative in alternatives
            for name in _unknown_for(claim, alternative, devices, selectors)
        }
    )


def _unknown_for(
    claim: PreparedClaim,
    alternative: RequestAlternative,
    devices: Sequence[PoolDevice],
    selectors: SelectorCache,
) -> Iterator[str]:
    device_class = alternative.device_class
    if all(selectors.unknown(device_class.selectors, device) is None for device in devices):
        # A description lists whole cards: no partitions, no network devices. It does name a vendor.
        if device_class.name not in DRIVER_RESOURCES:
            yield f"devices of class {device_class.name}"
        return
    possible = [
        (candidate, names)
        for candidate in devices
        if (names := selectors.unknown(alternative.selectors, candidate)) is not None
    ]
    compared = [
        constraint.attribute
        for constraint in claim.constraints
        if constraint.applies_to(alternative.name)
    ]
    for candidate, names in possible if len(possible) >= alternative.request.count else ():
        if candidate.device.is_partial:
            known = {*candidate.properties.attributes, *(c.name for c in candidate.device.capacity)}
            yield from names
            read = (*compared, *alternative.capacity)
            yield from (name.rpartition("/")[2] for name in read if name not in known)
