"""Extended resources backed by a DeviceClass.

On nodes that do not advertise the resource, the pod gets an implicit claim with one request per
container. An init container gets a request only for devices beyond those of the long-running
containers.
"""

from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Final

from springtide.base.resource_names import IMPLICIT_PREFIX, is_extended_resource
from springtide.model.pod import Container, PodSpec
from springtide.model.resource_claims import ClaimDeviceRequest, ExactRequest
from springtide.model.resource_slices import DeviceClass

SPEC_CACHE_ENTRIES: Final = 4096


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


def extended_requests(
    spec: PodSpec, classes: Mapping[str, DeviceClass]
) -> tuple[ExactRequest, ...]:
    """Return the requests for the resources of these names, in the order of the containers."""
    containers = (*spec.init_containers, *spec.containers)
    ordinals: dict[int, int] = {}
    requests: list[tuple[int, ExactRequest]] = []
    for name in sorted(classes):
        for index, count in enumerate(_counts(spec, name)):
            if count:
                ordinal = ordinals[index] = ordinals.get(index, -1) + 1
                request = ClaimDeviceRequest(
                    name=f"container-{index}-request-{ordinal}",
                    class_name=classes[name].name,
                    count=count,
                )
                requests.append((index, ExactRequest(request)))
    assert len(ordinals) <= len(containers)
    requests.sort(key=lambda pair: pair[0])
    return tuple(request for _, request in requests)


def _counts(spec: PodSpec, name: str) -> list[int]:
    """Return how many devices each container adds; init containers first."""
    init = [_requested(container, name) for container in spec.init_containers]
    main = [_requested(container, name) for container in spec.containers]
    running = sum(main) + sum(
        count
        for container, count in zip(spec.init_containers, init, strict=True)
        if container.is_sidecar
    )
    sidecars = 0
    for index, container in enumerate(spec.init_containers):
        if container.is_sidecar:
            sidecars += init[index]
            continue
        surplus = max(0, init[index] + sidecars - running)
        init[index] = surplus
        running += surplus
    return init + main


def _requested(container: Container, name: str) -> int:
    amount = dict(container.requests).get(name)
    return amount.value() if amount is not None else 0
