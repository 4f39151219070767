"""The API server's validation of the resources of containers and pods."""

from collections.abc import Iterator
from operator import attrgetter
from typing import Final

from springtide.base import quantity
from springtide.base.labels import label_key_errors
from springtide.base.quantity import Quantity
from springtide.base.resource_names import CPU, EPHEMERAL_STORAGE, MEMORY, is_extended_resource
from springtide.model.kubernetes_version import V1_38
from springtide.model.pod import PodSpec
from springtide.model.resources import Resources
from springtide.wire.k8s.pod_defaults import HUGE_PAGES_PREFIX, container_totals
from springtide.wire.k8s.spec_validation import FieldProblem, containers_of

_MILLIS: Final = 1000


def resource_errors(spec: PodSpec, kubernetes_minor: int) -> Iterator[FieldProblem]:
    """Yield the errors of a defaulted spec, with paths relative to it."""
    for path, container in containers_of(spec):
        yield from _requirement_errors(container.requests, container.limits, f"{path}.resources")
    if spec.requests or spec.limits:
        yield from _pod_level_errors(spec, kubernetes_minor)
        yield from _requirement_errors(spec.requests, spec.limits, "resources")


def _requirement_errors(
    requests: Resources, limits: Resources, path: str
) -> Iterator[FieldProblem]:
    for kind, resources in (("limits", limits), ("requests", requests)):
        for name, amount in resources:
            if error := _name_error(name) or _amount_error(name, amount):
                yield f'{path}.{kind}["{name}"]', error
    limit_of = dict(limits)
    for name, request in requests:
        field, limit = f'{path}.requests["{name}"]', limit_of.get(name)
        is_exact = is_extended_resource(name) or name.startswith(HUGE_PAGES_PREFIX)
        if limit is None:
            if is_exact:
                yield field, f"this resource needs a limit; set the limit to {request} too"
        elif is_exact and request.milli() != limit.milli():
            yield field, f"{request} differs from the limit of {limit}; make them equal"
        elif request.milli() > limit.milli():
            yield field, f"{request} is above the limit of {limit}; lower it or raise the limit"
    names = {name for name, _ in (*requests, *limits)}
    if names.isdisjoint({CPU, MEMORY}) and any(n.startswith(HUGE_PAGES_PREFIX) for n in names):
        yield path, "huge pages require cpu or memory; request one of them"


def _name_error(name: str) -> str:
    if "/" in name:
        is_valid = is_extended_resource(name) or "kubernetes.io/" in name
    else:
        is_valid = name in {CPU, MEMORY, EPHEMERAL_STORAGE} or name.startswith(HUGE_PAGES_PREFIX)
    if is_valid and not label_key_errors(name):
        return ""
    return (
        "this is not a resource of containers; use cpu, memory, ephemeral-storage, hugepages-SIZE "
        "or a name with a domain, such as nvidia.com/gpu"
    )


def _amount_error(name: str, amount: Quantity) -> str:
    if amount.nano < 0:
        return f"{amount} is negative; use 0 or more"
    if is_extended_resource(name) and amount.milli() % _MILLIS:
        return f"{amount} is not a whole number; request whole units"
    if name.startswith(HUGE_PAGES_PREFIX):
        size = name.removeprefix(HUGE_PAGES_PREFIX)
        try:
            page = quantity.parse(size)
        except quantity.MalformedQuantityError:
            page = Quantity(nano=0)
        if page.nano <= 0 or page.milli() % _MILLIS or amount.value() % page.value():
            return f"{amount} is not a whole number of pages of size {size}; round it"
    return ""


def _pod_level_errors(spec: PodSpec, kubernetes_minor: int) -> Iterator[FieldProblem]:
    for kind, resources in (("requests", spec.requests), ("limits", spec.limits)):
        totals = container_totals(spec, attrgetter(kind))
        for name, amount in resources:
            field, is_huge = f'resources.{kind}["{name}"]', name.startswith(HUGE_PAGES_PREFIX)
            total = totals.get(name, amount)
            if name not in {CPU, MEMORY} and not is_huge:
                yield field, "a pod can set only cpu, memory and huge pages; move it to a container"
            elif (is_huge or kind == "requests") and total.milli() > amount.milli():
                yield field, f"{amount} is below the containers' total of {total}; raise it"
    pod_limits = dict(spec.limits)
    for path, container in containers_of(spec):
        if path.startswith("initContainers") and kubernetes_minor < V1_38:
            continue
        for name, limit in container.limits:
            if limit.milli() > pod_limits.get(name, limit).milli():
                field = f'{path}.resources.limits["{name}"]'
                yield field, f"{limit} is above the pod's limit of {pod_limits[name]}; lower it"
