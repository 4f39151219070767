"""Extended resources backed by a DeviceClass.

On nodes that do not advertise the resource, the pod gets an implicit claim with one request per
container. An init container gets a request only for devices beyond those of the long-running
containers.
"""

from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from typing import Final, NamedTuple

from springtide.base.resource_names import IMPLICIT_PREFIX, is_extended_resource
from springtide.model.node import Node
from springtide.model.pod import Container, PodSpec
from springtide.model.resource_claims import ClaimDeviceRequest, ExactRequest
from springtide.model.resource_slices import DeviceClass
from springtide.model.resources import amounts

SPEC_CACHE_ENTRIES: Final = 4096


class RequestUse(NamedTuple):
    """A container gets the devices of a request of the implicit claim, for one of its resources."""

    container: str
    resource: str
    request: ClaimDeviceRequest


def classes_by_resource(classes: Iterable[DeviceClass]) -> Mapping[str, DeviceClass]:
    """Map resource names to classes. The newest class wins, then the first by name."""
    by_resource: dict[str, DeviceClass] = {}
    by_name = sorted(classes, key=lambda device_class: device_class.name)
    # The sort is stable, so names break ties.
    for device_class in sorted(
        by_name, key=lambda device_class: device_class.created, reverse=True
    ):
        by_resource[f"{IMPLICIT_PREFIX}{device_class.name}"] = device_class
        if device_class.extended_resource:
            by_resource.setdefault(device_class.extended_resource, device_class)
    return by_resource


@lru_cache(maxsize=SPEC_CACHE_ENTRIES)
def extended_names(spec: PodSpec) -> frozenset[str]:
    """Return the extended resources for which the pod has a positive request."""
    containers = (*spec.containers, *spec.init_containers)
    return frozenset(
        name
        for container in containers
        for name, amount in container.requests
        if amount.nano > 0 and (is_extended_resource(name) or name.startswith(IMPLICIT_PREFIX))
    )


def backed_classes(
    spec: PodSpec, node: Node, classes: Mapping[str, DeviceClass]
) -> Mapping[str, DeviceClass]:
    """Return the classes that serve a pod on a node, of those that `classes_by_resource` gives."""
    names = extended_names(spec).intersection(classes)
    advertised = amounts(node.allocatable) if names else {}
    return {name: classes[name] for name in names if not advertised.get(name)}


def extended_requests(
    spec: PodSpec, classes: Mapping[str, DeviceClass]
) -> tuple[ExactRequest, ...]:
    """Return the requests for the resources of these names, in the order of their own names."""
    requests = {use.request.name: use.request for use in request_uses(spec, classes)}
    return tuple(ExactRequest(requests[name]) for name in sorted(requests))


def request_uses(spec: PodSpec, classes: Mapping[str, DeviceClass]) -> Iterator[RequestUse]:
    """Yield which container gets the devices of which request."""
    for resource in sorted(classes):
        yield from _uses_of(spec, resource, classes[resource].name)


def _uses_of(spec: PodSpec, resource: str, class_name: str) -> Iterator[RequestUse]:
    containers = (*spec.init_containers, *spec.containers)

    def request_for(index: int, count: int) -> ClaimDeviceRequest:
        position = sorted(dict(containers[index].requests)).index(resource)
        name = f"container-{index}-request-{position}"
        return ClaimDeviceRequest(name=name, class_name=class_name, count=count)

    lasting: dict[int, ClaimDeviceRequest] = {}
    lacking: dict[int, int] = {}
    for index, container in enumerate(containers):
        if not (count := _requested(container, resource)):
            continue
        if container.is_sidecar or index >= len(spec.init_containers):
            lasting[index] = request_for(index, count)
            yield RequestUse(container.name, resource, lasting[index])
        else:
            lacking[index] = count

    # An init container borrows the devices of the containers that start after it.
    borrowed: dict[int, list[ClaimDeviceRequest]] = {index: [] for index in lacking}
    for index, own in borrowed.items():
        for later, request in lasting.items():
            if later > index and lacking[index] > 0:
                own.append(request)
                lacking[index] -= request.count
    # Init containers run in turn, so one more request is enough for all that they still lack.
    for index, own in borrowed.items():
        if lacking[index] > 0:
            neediest = max(lacking, key=lacking.__getitem__)
            own.append(request_for(neediest, lacking[neediest]))
        yield from (RequestUse(containers[index].name, resource, request) for request in own)


def _requested(container: Container, name: str) -> int:
    amount = dict(container.requests).get(name)
    return amount.value() if amount is not None else 0
