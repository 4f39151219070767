"""Sizes the sidecar so that its pod keeps its class, and passes the LimitRanges of the input."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Final

import msgspec

from springtide.base.quantity import Quantity, QuantityFormat, parse
from springtide.base.resource_names import CPU, MEMORY, is_extended_resource
from springtide.model.pod import Container, PodSpec
from springtide.replicas.apps.manifests.chart import POD, Chart
from springtide.replicas.apps.manifests.finding import (
    LintFinding,
    LintRule,
    lint_error,
    lint_warning,
)
from springtide.replicas.apps.manifests.options import Document
from springtide.replicas.wire.workload_schema import PROXY_CONTAINER, WorkloadContainer
from springtide.replicas.wire.workloads import Manifest
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.decode_cache import DecodeCache
from springtide.wire.k8s.limit_ranges import LimitRange, LimitRule, to_limit_rules
from springtide.wire.k8s.pod_admission.limit_ranger import (
    LimitRanges,
    apply_limit_defaults,
    limit_range_errors,
)
from springtide.wire.k8s.pod_specs import to_spec
from springtide.wire.validation import without_nulls

_SIZES: Final = {CPU: ("10m", "250m", "1m"), MEMORY: ("64Mi", "256Mi", "1Ki")}
"""The request, the limit, and the step to which a computed request is rounded up."""
PROXY_SIZES: Final = {CPU: ("50m", "500m", "1m"), MEMORY: ("32Mi", "256Mi", "1Ki")}


def sidecar_resources(chart: Chart, sizes: Mapping[str, tuple[str, str, str]] = _SIZES) -> Document:
    """An HPA on CPU or memory fails if any container lacks the request."""
    if chart.pod.resources.requests or chart.pod.resources.limits:
        # The containers share those of the pod, and must not add up to more.
        return {}
    ranges = _limit_ranges(chart)
    rules = [rule for rules in ranges.values() for rule in rules if rule.type == "Container"]
    pod = _admitted(chart, ranges)
    # Otherwise the pod would lose its class, and with it any pinned cores.
    is_guaranteed = pod is not None and all(map(_is_exact, pod.containers + pod.init_containers))
    requests, limits = {}, {}
    for name, usual in sizes.items():
        request, limits[name] = _size(name, usual, rules)
        requests[name] = limits[name] if is_guaranteed else request
    defaults = sorted({name for rule in rules for name, _ in rule.default_limits})
    # A quota on CPU limits rejects a pod in which a container has none.
    if CPU not in defaults and not all(CPU in c.resources.limits for c in chart.pod.containers):
        del limits[CPU]
    # A maximum is a default too, and would give the sidecar a GPU.
    limits |= dict.fromkeys(filter(is_extended_resource, defaults), "0")
    return {"requests": requests, "limits": limits}


def check_resources(before: Chart, after: Chart, sidecar: str) -> Iterator[LintFinding]:
    """Only a pod that its LimitRanges admit without the sidecar can be refused because of it."""
    for manifest in before.manifests("LimitRange"):
        if _rules(manifest) is None:
            reason = "these bounds cannot be read; if the sidecar breaks them, pass --patch-file."
            yield lint_warning(manifest.origin, LintRule.RESOURCES, ("spec",), reason)
    ranges = _limit_ranges(before)
    old, new = _admitted(before, ranges, has_sidecar=False), _admitted(after, ranges)
    containers = new.containers + new.init_containers if new else ()
    for container in (c for c in containers if c.name in {sidecar, PROXY_CONTAINER}):
        for name, limit in container.limits:
            if dict(container.requests)[name].nano > limit.nano:
                reason = f"the sidecar's {name} request is above the limit of {limit}; set both."
                yield lint_error(after.target.origin, LintRule.RESOURCES, POD, reason)
    if old and new and not any(limit_range_errors(old, ranges)):
        for _, message in limit_range_errors(new, ranges):
            reason = f"with the sidecar, {message}. --patch-file sets the sidecar's."
            yield lint_error(after.target.origin, LintRule.RESOURCES, (*POD, "containers"), reason)


def _size(name: str, usual: tuple[str, str, str], rules: list[LimitRule]) -> tuple[str, str]:
    """Return the request and the limit that are nearest to the usual ones."""
    request, limit, step = (parse(text).nano for text in usual)
    minimums = [amount.nano for rule in rules for key, amount in rule.minimum if key == name]
    maximums = [amount.nano for rule in rules for key, amount in rule.maximum if key == name]
    ratios = [amount.milli() for rule in rules for key, amount in rule.ratio_max if key == name]
    limit = min([max([limit, *minimums]), *maximums])
    # One step more, because the API server compares the ratio in floating point.
    shares = [(limit * 1000 // (ratio * step) + 1) * step for ratio in ratios if ratio > 0]
    request = min(max([request, *minimums, *shares]), limit)
    notation = QuantityFormat.BINARY_SI if name == MEMORY else QuantityFormat.DECIMAL_SI
    return str(Quantity(nano=request, format=notation)), str(Quantity(nano=limit, format=notation))


def _is_exact(container: Container) -> bool:
    requests, limits = dict(container.requests), dict(container.limits)
    return all(name in limits and requests[name].nano == limits[name].nano for name in _SIZES)


def _limit_ranges(chart: Chart) -> LimitRanges:
    manifests = chart.manifests("LimitRange")
    return {str(m.value["metadata"].get("name")): _rules(m) or () for m in manifests}


def _rules(manifest: Manifest) -> tuple[LimitRule, ...] | None:
    with suppress(msgspec.ValidationError, MalformedObjectError):
        data = msgspec.json.encode(without_nulls(manifest.value))
        return to_limit_rules(msgspec.json.decode(data, type=LimitRange), DecodeCache())
    return None


def _admitted(chart: Chart, ranges: LimitRanges, *, has_sidecar: bool = True) -> PodSpec | None:
    """Return the pod's resources with their defaults, or None if one is a placeholder."""
    pod = chart.pod

    def sized(containers: tuple[WorkloadContainer, ...]) -> list[Document]:
        return [
            {"name": c.name, "resources": c.resources, "restartPolicy": c.restart_policy}
            for c in containers
            if has_sidecar or c not in (pod.sidecar, pod.proxy)
        ]

    fields = {"containers": sized(pod.containers), "initContainers": sized(pod.init_containers)}
    with suppress(MalformedObjectError):
        data = msgspec.json.encode({**fields, "resources": pod.resources})
        spec = msgspec.json.decode(data, type=schema.PodSpec)
        return apply_limit_defaults(to_spec(spec, DecodeCache(), is_manifest=True), ranges)
    return None
