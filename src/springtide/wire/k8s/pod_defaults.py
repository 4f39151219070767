"""API server defaulting of resource requests, applied to manifests.

The API server copies limits to missing requests in pods, but not in pod templates. Stored pods are
already defaulted. Device family webhooks are not modelled here.
"""

from typing import Final

import msgspec

from springtide.base.quantity import Quantity, compare
from springtide.base.resource_names import CPU, MEMORY
from springtide.model.pod import Container, PodSpec
from springtide.model.resources import Resources

HUGE_PAGES_PREFIX: Final = "hugepages-"
# Pod-level requests default to the container sum only for overcommittable resources.
_OVERCOMMITTED: Final = frozenset({CPU, MEMORY})


def apply_request_defaults(spec: PodSpec) -> PodSpec:
    """Return the spec with the requests that its limits imply."""
    containers = tuple(_default_container(each) for each in spec.containers)
    init_containers = tuple(_default_container(each) for each in spec.init_containers)
    filled = msgspec.structs.replace(spec, containers=containers, init_containers=init_containers)
    return msgspec.structs.replace(filled, requests=_pod_requests(filled))


def _default_container(container: Container) -> Container:
    if not container.limits:
        return container
    requests = _merge(container.requests, container.limits)
    return msgspec.structs.replace(container, requests=requests)


def _pod_requests(spec: PodSpec) -> Resources:
    if not spec.limits:
        return spec.requests
    summed = {
        name: each for name, each in _container_requests(spec).items() if name in _OVERCOMMITTED
    }
    allowed = tuple(
        (name, each)
        for name, each in spec.limits
        if name in _OVERCOMMITTED or name.startswith(HUGE_PAGES_PREFIX)
    )
    return _merge(_merge(spec.requests, tuple(summed.items())), allowed)


def _container_requests(spec: PodSpec) -> dict[str, Quantity]:
    """Return the effective requests: the container sum, or the init peak if higher."""
    total: dict[str, Quantity] = {}
    sidecars: dict[str, Quantity] = {}
    peak: dict[str, Quantity] = {}
    for container in spec.containers:
        _add(total, container.requests)
    for container in spec.init_containers:
        if container.is_sidecar:
            _add(total, container.requests)
            _add(sidecars, container.requests)
            _update_peak(peak, sidecars)
        else:
            needed = dict(sidecars)
            _add(needed, container.requests)
            _update_peak(peak, needed)
    _update_peak(total, peak)
    return total


def _add(total: dict[str, Quantity], resources: Resources) -> None:
    for name, each in resources:
        total[name] = total[name].add(each) if name in total else each


def _update_peak(peak: dict[str, Quantity], needed: dict[str, Quantity]) -> None:
    for name, each in needed.items():
        if name not in peak or compare(each, peak[name]) > 0:
            peak[name] = each


def _merge(resources: Resources, defaults: Resources) -> Resources:
    return tuple(sorted({**dict(defaults), **dict(resources)}.items()))
