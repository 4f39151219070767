"""Effective resource requests and host ports of pods, cached by spec.

Sums are exact, and rounded away from zero to scheduler units once, at the end. Resources that
kube-scheduler does not count are omitted.
"""

from functools import lru_cache
from typing import Final

from springtide.base.quantity import Quantity
from springtide.base.resource_names import NATIVE_NAMES, PODS, is_scalar_resource
from springtide.engine.scheduler.framework.resize import held_nanos
from springtide.engine.scheduler.framework.resource_sums import (
    Nanos,
    add,
    aggregate_containers,
    at_pod_level,
    nanos,
)
from springtide.model.pod import HostPort, Pod, PodResize, PodSpec
from springtide.model.resources import Amounts, amount

SPEC_CACHE_ENTRIES: Final = 16_384
ANY_ADDRESS: Final = "0.0.0.0"  # noqa: S104 - the wildcard of the API, nothing is bound here
TCP: Final = "TCP"


@lru_cache(maxsize=SPEC_CACHE_ENTRIES)
def pod_requests(spec: PodSpec) -> Amounts:
    """Return an incoming pod's requests, without `pods`. Do not modify the result."""
    return _counted(exact_requests(spec))


def requests_nothing(spec: PodSpec) -> bool:
    """Return whether a pod has no amount of any resource. It may still have claims."""
    return not any(pod_requests(spec).values())


def exact_requests(spec: PodSpec) -> Nanos:
    """Return all that an incoming pod requests, before rounding."""
    requested = aggregate_containers(spec, lambda container: container.requests)
    requested.update(at_pod_level(nanos(spec.requests)))
    return add(requested, nanos(spec.overhead))


def held_requests(pod: Pod) -> Amounts:
    """Return a bound pod's requests, without `pods`. Do not modify the result."""
    return pod_requests(pod.spec) if pod.resize is None else _held(pod.spec, pod.resize)


@lru_cache(maxsize=SPEC_CACHE_ENTRIES)
def pod_host_ports(spec: PodSpec) -> tuple[HostPort, ...]:
    """Return the host ports of app containers and native sidecars."""
    sidecars = (container for container in spec.init_containers if container.is_sidecar)
    ports = (port for container in (*spec.containers, *sidecars) for port in container.host_ports)
    return tuple(_with_defaults(port) for port in ports if port.port > 0)


@lru_cache(maxsize=SPEC_CACHE_ENTRIES)
def resource_names(spec: PodSpec) -> frozenset[str]:
    """Return the resource names in the requests and limits of all containers."""
    containers = (*spec.containers, *spec.init_containers)
    return frozenset(
        name for container in containers for name, _ in (*container.requests, *container.limits)
    )


def is_counted(name: str) -> bool:
    """Return whether kube-scheduler counts requests for this resource."""
    return name != PODS and (name in NATIVE_NAMES or is_scalar_resource(name))


@lru_cache(maxsize=SPEC_CACHE_ENTRIES)
def _held(spec: PodSpec, resize: PodResize) -> Amounts:
    return _counted(add(held_nanos(spec, resize), nanos(spec.overhead)))


def _counted(totals: Nanos) -> Amounts:
    return {
        name: amount(name, Quantity(nano=nano)) for name, nano in totals.items() if is_counted(name)
    }


def _with_defaults(port: HostPort) -> HostPort:
    return HostPort(
        host_ip=port.host_ip or ANY_ADDRESS, protocol=port.protocol or TCP, port=port.port
    )
