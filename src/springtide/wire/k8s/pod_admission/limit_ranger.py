"""The LimitRanger plugin: default resources of containers, and bounds of containers and pods."""

from collections.abc import Iterator, Mapping
from operator import attrgetter

from msgspec.structs import replace

from springtide.base.resource_names import CPU, MEMORY
from springtide.model.kubernetes_version import V1_38
from springtide.model.pod import Container, PodSpec
from springtide.model.resources import Resources
from springtide.wire.k8s.limit_ranges import LimitRule
from springtide.wire.k8s.pod_defaults import container_totals, merge_resources
from springtide.wire.k8s.spec_validation import FieldProblem, containers_of

LimitRanges = Mapping[str, tuple[LimitRule, ...]]


def apply_limit_defaults(spec: PodSpec, ranges: LimitRanges) -> PodSpec:
    """Fill in what containers omit. The API server takes LimitRanges in no defined order."""
    for rules in ranges.values():
        for rule in reversed(rules):
            if rule.type == "Container":
                spec = replace(
                    spec,
                    containers=_with_defaults(spec.containers, rule),
                    init_containers=_with_defaults(spec.init_containers, rule),
                )
    return spec


def _with_defaults(containers: tuple[Container, ...], rule: LimitRule) -> tuple[Container, ...]:
    return tuple(
        replace(
            container,
            requests=merge_resources(container.requests, rule.default_requests),
            limits=merge_resources(container.limits, rule.default_limits),
        )
        for container in containers
    )


def limit_range_errors(
    spec: PodSpec, ranges: LimitRanges, kubernetes_minor: int = 0
) -> Iterator[FieldProblem]:
    """Yield the bounds that the pod breaks, with paths relative to its spec."""
    totals = [_pod_total(spec, field, kubernetes_minor) for field in ("requests", "limits")]
    amounts = {
        "Container": [
            (f"{path}.resources", container.requests, container.limits)
            for path, container in containers_of(spec)
        ],
        "Pod": [("containers", totals[0], totals[1])],
    }
    for name, rules in ranges.items():
        for rule in rules:
            for path, requests, limits in amounts.get(rule.type, ()):
                for bound, actual in _violations(rule, requests, limits):
                    message = (
                        f"LimitRange {name} sets {bound} per {rule.type.lower()}, but {actual}; "
                        "change the resources or the LimitRange"
                    )
                    yield path, message


def _pod_total(spec: PodSpec, field: str, kubernetes_minor: int) -> Resources:
    pod_level: Resources = getattr(spec, field)
    if kubernetes_minor < V1_38:
        # The pod's own huge pages did not count.
        pod_level = tuple(entry for entry in pod_level if entry[0] in {CPU, MEMORY})
    return merge_resources(pod_level, tuple(container_totals(spec, attrgetter(field)).items()))


def _violations(
    rule: LimitRule, requests: Resources, limits: Resources
) -> Iterator[tuple[str, str]]:
    """Yield each broken bound, and what the pod has instead."""
    amounts = {"request": dict(requests), "limit": dict(limits)}
    for bound_name, bounds, required, sign in (
        ("minimum", rule.minimum, "request", -1),
        ("maximum", rule.maximum, "limit", 1),
    ):
        for name, bound in bounds:
            text = f"a {bound_name} of {bound} {name}"
            if name not in amounts[required]:
                yield text, f"there is no {required}"
                continue
            for kind in sorted(amounts, key=lambda name: name != required):
                if (
                    name in amounts[kind]
                    and sign * (amounts[kind][name].milli() - bound.milli()) > 0
                ):
                    yield text, f"the {kind} is {amounts[kind][name]}"
                    break
    for name, ratio in rule.ratio_max:
        text = f"a {name} limit of at most {ratio.milli() / 1000:g} times the request"
        request, limit = amounts["request"].get(name), amounts["limit"].get(name)
        if request is None or limit is None or not (request.milli() and limit.milli()):
            yield text, "the request or the limit is missing or 0"
        # In floating point, as the API server computes it.
        elif limit.milli() / request.milli() * 1000 > ratio.milli():
            yield text, f"the request is {request} and the limit {limit}"
