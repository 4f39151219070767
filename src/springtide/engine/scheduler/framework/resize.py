"""Effective requests of a pod that is resized in place.

Per resource, the pod holds the maximum of its desired (spec), allocated (kubelet) and actuated
(runtime) requests. The spec is ignored if the resize is infeasible. This matches kube-scheduler
1.37 with default feature gates.
"""

from collections.abc import Callable

from springtide.engine.scheduler.framework.resource_sums import (
    Nanos,
    aggregate_containers,
    at_pod_level,
    nanos,
    raise_to,
)
from springtide.model.pod import Container, ContainerResize, PodResize, PodSpec
from springtide.model.resources import Resources

RequestDefaulter = Callable[[Resources], Resources]


def no_defaults(resources: Resources) -> Resources:
    """Return the requests unchanged."""
    return resources


def held_nanos(
    spec: PodSpec, resize: PodResize, defaulter: RequestDefaulter = no_defaults
) -> Nanos:
    """Return the pod's requests without overhead; `defaulter` fills in container defaults."""
    held = _by_containers(spec, resize, defaulter)
    if at_pod_level(nanos(spec.requests)):
        held.update(_at_pod_level(spec, resize))
    return held


def _by_containers(spec: PodSpec, resize: PodResize, defaulter: RequestDefaulter) -> Nanos:
    reports = {report.name: report for report in resize.containers}

    def allocated(container: Container) -> Resources:
        report = reports.get(container.name)
        return defaulter(_allocated(container, report, is_infeasible=resize.is_infeasible))

    def actuated(container: Container) -> Resources:
        report = reports.get(container.name)
        if report is not None and report.actuated is not None:
            return defaulter(report.actuated)
        return allocated(container)

    held: Nanos = {}
    if not resize.is_infeasible:
        raise_to(held, aggregate_containers(spec, lambda container: defaulter(container.requests)))
    if resize.allocated is not None and resize.actuated is not None:
        # The pod-level status already sums up the containers.
        raise_to(held, nanos(resize.allocated))
        return raise_to(held, nanos(resize.actuated))
    raise_to(held, aggregate_containers(spec, allocated))
    return raise_to(held, aggregate_containers(spec, actuated))


def _allocated(
    container: Container, report: ContainerResize | None, *, is_infeasible: bool
) -> Resources:
    if report is not None and report.allocated is not None:
        return report.allocated
    return () if is_infeasible else container.requests


def _at_pod_level(spec: PodSpec, resize: PodResize) -> Nanos:
    desired = nanos(spec.requests)
    # kube-scheduler does not look at the allocation of a pod whose actuated resources are unknown.
    if resize.actuated is None:
        return at_pod_level(desired)
    held = {} if resize.is_infeasible else desired
    raise_to(held, nanos(resize.actuated))
    return at_pod_level(raise_to(held, nanos(resize.allocated or ())))
