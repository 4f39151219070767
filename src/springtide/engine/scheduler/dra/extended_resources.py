"""Extended resources backed by a DeviceClass.

On nodes that do not advertise the resource, the pod gets an implicit claim with one request per
container. An init container gets a request only for devices beyond those of the long-running
containers.
"""

from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Final

from springtide.base.resource_names import is_extended_resource
from springtide.model.pod import Container, PodSpec
from springtide.model.resource_claims import ClaimDeviceRequest, ExactRequest
from springtide.model.resource_slices import DeviceClass

IMPLICIT_PREFIX: Final = "deviceclass.resource.kubernetes.io/"
SPEC_CACHE_ENTRIES: Final = 4096


def classes_by_resource(classes: Iterable[DeviceClass]) -> Mapping[str, DeviceClass]:
    """Map resource names to classes. The newest class wins, then the first by name."""
    found: dict[str, DeviceClass] = {}
    by_name = sorted(classes, key=lambda each: each.name)
    # The sort is stable, so names break ties.
    for each in sorted(by_name, key=lambda each: each.created, reverse=True):
        found[f"{IMPLICIT_PREFIX}{each.name}"] = each
        if each.extended_resource:
            found.setdefault(each.extended_resource, each)
    return found


@lru_cache(maxsize=SPEC_CACHE_ENTRIES)
def extended_names(spec: PodSpec) -> frozenset[str]:
    """Return the extended resources for which the pod has a positive request."""
    containers = (*spec.containers, *spec.init_containers)
    return frozenset(
        name
        for each in containers
        for name, amount in each.requests
        if amount.nano > 0 and (is_extended_resource(name) or name.startswith(IMPLICIT_PREFIX))
    )


def extended_requests(
    spec: PodSpec, classes: Mapping[str, DeviceClass]
) -> tuple[ExactRequest, ...]:
    """Return the requests for the resources of these names, in the order of the containers."""
    containers = (*spec.init_containers, *spec.containers)
    ordinals: dict[int, int] = {}
    found: list[tuple[int, ExactRequest]] = []
    for name in sorted(classes):
        for index, count in enumerate(_counts(spec, name)):
            if count:
                ordinal = ordinals[index] = ordinals.get(index, -1) + 1
                request = ClaimDeviceRequest(
                    name=f"container-{index}-request-{ordinal}",
                    class_name=classes[name].name,
                    count=count,
                )
                found.append((index, ExactRequest(request)))
    assert len(ordinals) <= len(containers)
    found.sort(key=lambda pair: pair[0])
    return tuple(request for _, request in found)


def _counts(spec: PodSpec, name: str) -> list[int]:
    """Return how many devices each container adds; init containers first."""
    init = [_requested(each, name) for each in spec.init_containers]
    main = [_requested(each, name) for each in spec.containers]
    running = sum(main) + sum(
        count for each, count in zip(spec.init_containers, init, strict=True) if each.is_sidecar
    )
    sidecars = 0
    for index, each in enumerate(spec.init_containers):
        if each.is_sidecar:
            sidecars += init[index]
            continue
        surplus = max(0, init[index] + sidecars - running)
        init[index] = surplus
        running += surplus
    return init + main


def _requested(container: Container, name: str) -> int:
    amount = dict(container.requests).get(name)
    return amount.value() if amount is not None else 0
