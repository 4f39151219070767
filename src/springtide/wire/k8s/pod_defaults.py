"""API server defaulting of resource requests, applied to manifests.

The API server copies limits to missing requests in pods, but not in pod templates. Stored pods are
already defaulted. Device family webhooks are not modelled here.
"""

from collections.abc import Callable
from operator import attrgetter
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
    containers = tuple(_default_container(entry) for entry in spec.containers)
    init_containers = tuple(_default_container(entry) for entry in spec.init_containers)
    filled = msgspec.structs.replace(spec, containers=containers, init_containers=init_containers)
    return _default_pod_level(filled) if spec.requests or spec.limits else filled


def _default_container(container: Container) -> Container:
    if not container.limits:
        return container
    requests = merge_resources(container.requests, container.limits)
    return msgspec.structs.replace(container, requests=requests)


def _default_pod_level(spec: PodSpec) -> PodSpec:
    requested = container_totals(spec, attrgetter("requests"))
    limited = container_totals(spec, attrgetter("limits"))
    huge_pages = tuple(
        (name, amount)
        for name, amount in limited.items()
        if name.startswith(HUGE_PAGES_PREFIX) and name not in dict(spec.requests)
    )
    limits = merge_resources(spec.limits, huge_pages)
    summed = tuple((name, amount) for name, amount in requested.items() if name in _OVERCOMMITTED)
    allowed = tuple(
        (name, amount)
        for name, amount in limits
        if name in _OVERCOMMITTED or name.startswith(HUGE_PAGES_PREFIX)
    )
    requests = merge_resources(merge_resources(spec.requests, summed), allowed)
    containers = (*spec.containers, *spec.init_containers)
    implied = tuple(
        (name, max(amount, limited[name], key=attrgetter("nano")))
        for name, amount in requests
        if name in limited and all(name in dict(container.limits) for container in containers)
    )
    return msgspec.structs.replace(spec, requests=requests, limits=merge_resources(limits, implied))


def container_totals(
    spec: PodSpec, resources_of: Callable[[Container], Resources]
) -> dict[str, Quantity]:
    """Return the effective requests or limits: the container sum, or the init peak if higher."""
    total: dict[str, Quantity] = {}
    sidecars: dict[str, Quantity] = {}
    peak: dict[str, Quantity] = {}
    for container in spec.containers:
        _add(total, resources_of(container))
    for container in spec.init_containers:
        if container.is_sidecar:
            _add(total, resources_of(container))
            _add(sidecars, resources_of(container))
            _update_peak(peak, sidecars)
        else:
            needed = dict(sidecars)
            _add(needed, resources_of(container))
            _update_peak(peak, needed)
    _update_peak(total, peak)
    return total


def _add(total: dict[str, Quantity], resources: Resources) -> None:
    for name, amount in resources:
        total[name] = total[name].add(amount) if name in total else amount


def _update_peak(peak: dict[str, Quantity], needed: dict[str, Quantity]) -> None:
    for name, amount in needed.items():
        if name not in peak or compare(amount, peak[name]) > 0:
            peak[name] = amount


def merge_resources(resources: Resources, defaults: Resources) -> Resources:
    """Return the resources, with the defaults for those that are absent."""
    return tuple(sorted({**dict(defaults), **dict(resources)}.items()))
