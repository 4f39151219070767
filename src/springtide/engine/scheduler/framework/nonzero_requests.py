"""kube-scheduler's non-zero request defaults, used for scoring only.

A container without a CPU or memory request counts as requesting a small amount, so that such pods
do not pile up on one node. An explicit zero is respected.
"""

from functools import lru_cache
from typing import Final

from springtide.base.quantity import Quantity
from springtide.base.resource_names import CPU, MEMORY
from springtide.engine.scheduler.framework.requests import SPEC_CACHE_ENTRIES
from springtide.engine.scheduler.framework.resize import RequestDefaulter, held_nanos, no_defaults
from springtide.engine.scheduler.framework.resource_sums import (
    Nanos,
    add,
    aggregate_containers,
    at_pod_level,
    nanos,
)
from springtide.model.ledger import ScoringDefaults
from springtide.model.pod import PodResize, PodSpec
from springtide.model.resources import Amounts, Resources, amount

DefaultRequests = dict[str, Quantity]

DEFAULT_REQUESTS: Final[DefaultRequests] = {
    CPU: Quantity(nano=100 * 10**6),
    MEMORY: Quantity(nano=200 * 2**20 * 10**9),
}
"""100m CPU and 200 MiB."""


@lru_cache(maxsize=SPEC_CACHE_ENTRIES)
def nonzero_requests(spec: PodSpec) -> Amounts:
    """Return an incoming pod's requests with defaults. Do not modify the result.

    kube-scheduler ignores pod-level requests here, unlike elsewhere.
    """
    requested = aggregate_containers(
        spec, lambda container: _with_defaults(container.requests, DEFAULT_REQUESTS)
    )
    add(requested, nanos(spec.overhead))
    return {name: _amount(name, requested) for name in requested}


@lru_cache(maxsize=SPEC_CACHE_ENTRIES)
def nonzero_surplus(spec: PodSpec, resize: PodResize | None = None) -> ScoringDefaults | None:
    """Return the CPU and memory that defaults add to a bound pod, or None."""
    declared = _held(spec, resize)
    # With pod-level requests, a resource specified anywhere in the pod gets no default.
    specified = declared.keys() if at_pod_level(nanos(spec.requests)) else frozenset[str]()
    defaults = {
        name: quantity for name, quantity in DEFAULT_REQUESTS.items() if name not in specified
    }
    if not defaults:
        return None
    held = _held(spec, resize, lambda requests: _with_defaults(requests, defaults))
    cpu, memory = (_amount(name, held) - _amount(name, declared) for name in (CPU, MEMORY))
    return (cpu, memory) if cpu or memory else None


def _held(
    spec: PodSpec, resize: PodResize | None, defaulter: RequestDefaulter = no_defaults
) -> Nanos:
    if resize is not None:
        return add(held_nanos(spec, resize, defaulter), nanos(spec.overhead))
    requested = aggregate_containers(spec, lambda container: defaulter(container.requests))
    requested.update(at_pod_level(nanos(spec.requests)))
    return add(requested, nanos(spec.overhead))


def _with_defaults(requests: Resources, defaults: DefaultRequests) -> Resources:
    return tuple((defaults | dict(requests)).items())


def _amount(name: str, totals: Nanos) -> int:
    return amount(name, Quantity(nano=totals.get(name, 0)))
