"""Exact sums of container requests, in nano units by resource name.

A pod's peak may occur during start-up: init containers run one at a time, together with the
sidecars started before them.
"""

from collections.abc import Callable, Mapping

from springtide.base.resource_names import CPU, MEMORY
from springtide.model.pod import Container, PodSpec
from springtide.model.resources import Resources

Nanos = dict[str, int]

_HUGE_PAGES_PREFIX = "hugepages-"


def nanos(resources: Resources) -> Nanos:
    """Return the exact values by name."""
    return {name: quantity.nano for name, quantity in resources}


def aggregate_containers(spec: PodSpec, requests_of: Callable[[Container], Resources]) -> Nanos:
    """Return the pod's peak requests; `requests_of` returns those of one container."""
    total: Nanos = {}
    sidecars: Nanos = {}
    peak: Nanos = {}
    for container in spec.containers:
        add(total, nanos(requests_of(container)))
    for container in spec.init_containers:
        requests = nanos(requests_of(container))
        if container.is_sidecar:
            add(total, requests)
            add(sidecars, requests)
            raise_to(peak, sidecars)
        else:
            raise_to(peak, add(requests, sidecars))
    return raise_to(total, peak)


def add(totals: Nanos, more: Mapping[str, int]) -> Nanos:
    """Add in place, and return the totals."""
    for name, nano in more.items():
        totals[name] = totals.get(name, 0) + nano
    return totals


def raise_to(peaks: Nanos, others: Mapping[str, int]) -> Nanos:
    """Update `peaks` in place to the element-wise maximum, and return it."""
    for name, nano in others.items():
        if name not in peaks or nano > peaks[name]:
            peaks[name] = nano
    return peaks


def at_pod_level(requests: Mapping[str, int]) -> Nanos:
    """Keep only the resources that support pod-level requests."""
    return {name: nano for name, nano in requests.items() if _is_pod_level(name)}


def _is_pod_level(name: str) -> bool:
    return name in {CPU, MEMORY} or name.startswith(_HUGE_PAGES_PREFIX)
