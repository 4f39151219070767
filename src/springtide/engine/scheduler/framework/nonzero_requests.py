"""What scores take a pod to need where its containers state no cpu or no memory.

A container that states none of either counts as a little of it, so that pods without requests do
not all end up on one node. A container that states zero means it. Only the scores that compare free
room count so; no filter does.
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
"""A tenth of a core and 200 MiB."""


@lru_cache(maxsize=SPEC_CACHE_ENTRIES)
def nonzero_requests(spec: PodSpec) -> Amounts:
    """Return what an incoming pod is taken to ask by its containers. Shared: do not change it.

    kube-scheduler looks past what is stated for the pod as a whole here, though not elsewhere.
    """
    asked = aggregate_containers(
        spec, lambda container: _with_defaults(container.requests, DEFAULT_REQUESTS)
    )
    add(asked, nanos(spec.overhead))
    return {name: _amount(name, asked) for name in asked}


@lru_cache(maxsize=SPEC_CACHE_ENTRIES)
def nonzero_surplus(spec: PodSpec, resize: PodResize | None = None) -> ScoringDefaults | None:
    """Return what is added to the cpu and memory that a pod holds, None if nothing is."""
    stated = _held(spec, resize)
    # What is stated for the pod as a whole, or by any of its containers, is enough then.
    enough = stated.keys() if at_pod_level(nanos(spec.requests)) else frozenset[str]()
    assumed = {name: quantity for name, quantity in DEFAULT_REQUESTS.items() if name not in enough}
    if not assumed:
        return None
    held = _held(spec, resize, lambda requests: _with_defaults(requests, assumed))
    cpu, memory = (_amount(name, held) - _amount(name, stated) for name in (CPU, MEMORY))
    return (cpu, memory) if cpu or memory else None


def _held(
    spec: PodSpec, resize: PodResize | None, complete: RequestDefaulter = no_defaults
) -> Nanos:
    if resize is not None:
        return add(held_nanos(spec, resize, complete), nanos(spec.overhead))
    asked = aggregate_containers(spec, lambda container: complete(container.requests))
    asked.update(at_pod_level(nanos(spec.requests)))
    return add(asked, nanos(spec.overhead))


def _with_defaults(requests: Resources, assumed: DefaultRequests) -> Resources:
    return tuple((assumed | dict(requests)).items())


def _amount(name: str, totals: Nanos) -> int:
    return amount(name, Quantity(nano=totals.get(name, 0)))
