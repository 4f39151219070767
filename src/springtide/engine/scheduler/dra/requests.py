"""Claims with their device classes resolved, prepared once for all nodes."""

from collections.abc import Iterable, Mapping
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.engine.scheduler.dra.selector_analysis import referenced_names
from springtide.model.device_requests import class_resource
from springtide.model.pod import EXTENDED_CLAIM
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
OWN_CLAIM: Final = "of the pod"
"""The label of a claim that is made for one pod. Replicas share messages, so it has no name."""


class RequestAlternative(msgspec.Struct, frozen=True, kw_only=True, eq=False):
    """An exact request or one subrequest, named `request` or `request/alternative`.

    `capacity` is in nano units. `score` is added to the node score, and is higher for earlier
    alternatives.
    """

    name: str
    request: ClaimDeviceRequest
    device_class: DeviceClass
    capacity: Mapping[str, int]
    score: int = 0

    @property
    def selectors(self) -> tuple[str, ...]:
        """Return the expressions that a device must meet, those of the class first."""
        return self.device_class.selectors + self.request.selectors

    @property
    def last_name(self) -> str:
        """Return the name without the parent request."""
        return self.name.rpartition("/")[2]


class PreparedClaim(msgspec.Struct, frozen=True, kw_only=True, eq=False):
    """An unallocated claim with the alternatives of each request. `label` names it in errors."""

    label: str
    requests: tuple[tuple[RequestAlternative, ...], ...]
    constraints: tuple[DeviceConstraint, ...] = ()

    def name_request(self, alternative: RequestAlternative) -> str:
        """Return what the author of a pod calls one of these requests."""
        if self.label == EXTENDED_CLAIM:
            return class_resource(alternative.device_class)
        request = f"request {alternative.name.partition('/')[0]}"
        return request if self.label in {"", OWN_CLAIM} else f"{request} of claim {self.label}"


def names_referenced_by(claims: Iterable[PreparedClaim]) -> frozenset[str] | None:
    """Return a superset of the attribute names read, or None if any may be read."""
    referenced: set[str] = set()
    for claim in claims:
        referenced.update(
            constraint.attribute.rpartition("/")[2] for constraint in claim.constraints
        )
        flattened = (option for alternatives in claim.requests for option in alternatives)
        for expression in (text for option in flattened for text in option.selectors):
            names = referenced_names(expression)
            if names is None:
                return None
            referenced |= names
    return frozenset(referenced)


class UnknownDeviceClassError(Exception):
    """A request names a class that does not exist."""

    def __init__(self, request: str, name: str) -> None:
        super().__init__(f"request {request}: device class {name} does not exist")


def prepare_claim(
    label: str, content: ClaimContent, classes: Mapping[str, DeviceClass]
) -> PreparedClaim:
    """Resolve a claim's device classes, or raise `UnknownDeviceClassError`."""
    return PreparedClaim(
        label=label,
        requests=tuple(tuple(_alternatives(request, classes)) for request in content.requests),
        constraints=content.constraints,
    )


def _alternatives(
    requested: ClaimRequest, classes: Mapping[str, DeviceClass]
) -> Iterable[RequestAlternative]:
    if isinstance(requested, ExactRequest):
        yield _prepare_request(requested.request.name, requested.request, classes)
        return
    for index, subrequest in enumerate(requested.alternatives):
        alternative = _prepare_request(f"{requested.name}/{subrequest.name}", subrequest, classes)
        yield replace(alternative, score=ALTERNATIVES_MAX - index)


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
