"""Claims with their device classes resolved, prepared once for all nodes."""

from collections.abc import Iterable, Mapping
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.engine.scheduler.dra.selector_analysis import referenced_names
from springtide.model.resource_claims import (
    ClaimContent,
    ClaimDeviceRequest,
    ClaimRequest,
    DeviceConstraint,
    ExactRequest,
)
from springtide.model.resource_slices import DeviceClass

ALTERNATIVES_MAX: Final = 8
"""Maximum number of subrequests in `firstAvailable`."""


class RequestAlternative(msgspec.Struct, frozen=True, kw_only=True, eq=False):
    """An exact request or one subrequest, named `request` or `request/alternative`.

    `capacity` is in nano units. `worth` is added to the node score, and is higher for earlier
    alternatives.
    """

    name: str
    request: ClaimDeviceRequest
    device_class: DeviceClass
    capacity: Mapping[str, int]
    worth: int = 0

    @property
    def selectors(self) -> tuple[str, ...]:
        """Return the expressions that a device must meet, those of the class first."""
        return self.device_class.selectors + self.request.selectors

    @property
    def last_name(self) -> str:
        """Return the name without the parent request."""
        return self.name.rpartition("/")[2]


class PreparedClaim(msgspec.Struct, frozen=True, kw_only=True, eq=False):
    """An unallocated claim with the alternatives of each request. `text` names it in errors."""

    text: str
    requests: tuple[tuple[RequestAlternative, ...], ...]
    constraints: tuple[DeviceConstraint, ...] = ()


def names_referenced_by(claims: Iterable[PreparedClaim]) -> frozenset[str] | None:
    """Return a superset of the attribute names read, or None if any may be read."""
    found: set[str] = set()
    for claim in claims:
        found.update(each.attribute.rpartition("/")[2] for each in claim.constraints)
        wanted = (each for alternatives in claim.requests for each in alternatives)
        for expression in (text for each in wanted for text in each.selectors):
            names = referenced_names(expression)
            if names is None:
                return None
            found |= names
    return frozenset(found)


class UnknownDeviceClassError(Exception):
    """A request names a class that does not exist."""

    def __init__(self, request: str, name: str) -> None:
        super().__init__(f"request {request}: device class {name} does not exist")


def prepare_claim(
    text: str, content: ClaimContent, classes: Mapping[str, DeviceClass]
) -> PreparedClaim:
    """Resolve a claim's device classes, or raise `UnknownDeviceClassError`."""
    return PreparedClaim(
        text=text,
        requests=tuple(tuple(_alternatives(each, classes)) for each in content.requests),
        constraints=content.constraints,
    )


def _alternatives(
    requested: ClaimRequest, classes: Mapping[str, DeviceClass]
) -> Iterable[RequestAlternative]:
    if isinstance(requested, ExactRequest):
        yield _prepare_request(requested.request.name, requested.request, classes)
        return
    for index, each in enumerate(requested.alternatives):
        alternative = _prepare_request(f"{requested.name}/{each.name}", each, classes)
        yield replace(alternative, worth=ALTERNATIVES_MAX - index)


def _prepare_request(
    name: str, request: ClaimDeviceRequest, classes: Mapping[str, DeviceClass]
) -> RequestAlternative:
    device_class = classes.get(request.class_name)
    if device_class is None:
        raise UnknownDeviceClassError(name, request.class_name)
    capacity = {key: amount.nano for key, amount in request.capacity}
    return RequestAlternative(
        name=name, request=request, device_class=device_class, capacity=capacity
    )
