"""Device requests that can be reduced one at a time, for suggestions.

A family declares the resources and their defaults. Reducing one edits the containers as a user
would edit the manifest.
"""

from collections.abc import Callable, Iterable
from enum import StrEnum
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.quantity import NANO, Quantity, from_int
from springtide.model.pod import Container, Pod
from springtide.model.resources import Resources, lookup


class ReducibleKind(StrEnum):
    DEVICES = "Devices"
    MEMORY = "Memory"
    MEMORY_PART = "MemoryPart"
    CORES = "Cores"


class ReducibleRequest(msgspec.Struct, frozen=True, kw_only=True):
    """The largest amount of one resource that any container requests.

    Only containers that request `marker` count. `default` applies if they omit the resource, and it
    is ignored if they set `overridden_by`. Reducing it removes the `whole_only` resource. Multiply
    by `factor` to get the family's unit.
    """

    kind: ReducibleKind
    resource: str
    marker: str
    requested: int = 0
    minimum: int = 1
    default: int | None = None
    overridden_by: str = ""
    whole_only: str = ""
    factor: int = 1


Edit = Callable[[Container], Container]

_ZERO: Final = from_int(0)


def find_reducible(pod: Pod, patterns: Iterable[ReducibleRequest]) -> tuple[ReducibleRequest, ...]:
    """Return the patterns that the pod requests, with their amounts filled in."""
    containers = (*pod.spec.init_containers, *pod.spec.containers)
    requests = []
    for pattern in patterns:
        amounts = (requested_amount(container, pattern) for container in containers)
        requested = max((amount for amount in amounts if amount), default=0)
        if pattern.resource and requested:
            requests.append(replace(pattern, requested=requested))
    return tuple(requests)


def reduce_request(pod: Pod, request: ReducibleRequest, value: int) -> Pod:
    """Return the pod with each container's request capped at `value`."""
    return edit_containers(pod, lambda container: _reduce_container(container, request, value))


def edit_containers(pod: Pod, edit: Edit) -> Pod:
    """Apply `edit` to all app and init containers."""
    spec = replace(
        pod.spec,
        init_containers=tuple(map(edit, pod.spec.init_containers)),
        containers=tuple(map(edit, pod.spec.containers)),
    )
    return replace(pod, spec=spec)


def declared_quantity(container: Container, resource: str) -> Quantity | None:
    """Return a container's limit, or else its request."""
    limit = lookup(container.limits, resource)
    return lookup(container.requests, resource) if limit is None else limit


def with_quantity(resources: Resources, name: str, quantity: Quantity) -> Resources:
    """Return the resources with this quantity under this name."""
    others = (pair for pair in resources if pair[0] != name)
    return tuple(sorted((*others, (name, quantity)), key=lambda pair: pair[0]))


def _reduce_container(container: Container, request: ReducibleRequest, value: int) -> Container:
    requested = requested_amount(container, request)
    if requested is None or requested <= value:
        return container
    if requested == request.requested and request.whole_only:
        container = without_resources(container, request.whole_only)
    return replace(
        container,
        limits=with_quantity(container.limits, request.resource, from_int(value)),
        requests=with_quantity(container.requests, request.resource, from_int(value)),
    )


def requested_amount(container: Container, request: ReducibleRequest) -> int | None:
    """Return a container's effective request, or None."""
    if not (declared_quantity(container, request.marker) or _ZERO).nano:
        return None
    if (
        request.overridden_by
        and (declared_quantity(container, request.overridden_by) or _ZERO).nano
    ):
        return None
    quantity = declared_quantity(container, request.resource)
    if quantity is None:
        return request.default
    return quantity.nano // NANO


def without_resources(container: Container, *names: str) -> Container:
    return replace(
        container,
        limits=tuple(pair for pair in container.limits if pair[0] not in names),
        requests=tuple(pair for pair in container.requests if pair[0] not in names),
    )
