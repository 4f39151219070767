"""`/v1/estimate`: how many nodes of each template a set of pods needs.

Templates are estimated independently, as an autoscaler compares node groups. Equivalent ones, such
as one machine type in several zones, are packed once. A template may carry pods that run on every
node, but none with devices.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Final

import msgspec

from springtide.apps.simulation.sessions.context import SimulationContext
from springtide.apps.simulation.sessions.decoder import RequestDecoder
from springtide.base.clock import Clock
from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaleup.batches import PodBatch
from springtide.engine.scaleup.estimation_context import EstimationContext, prepare_estimates
from springtide.engine.scaleup.estimator import NewNode, NodeEstimate, distinguishes_nodes, estimate
from springtide.engine.scaleup.limits import EstimationLimiter, EstimationThreshold
from springtide.engine.scheduler.framework.framework import Framework, FrameworkConfig
from springtide.engine.scheduler.framework.pod_info import referenced_label_keys
from springtide.engine.simulation.errors import InvalidOperationError, SimulationTooLargeError
from springtide.engine.simulation.evaluator import DEVICES_ONLY
from springtide.engine.templates.builder import NodeTemplate, TemplateSource
from springtide.engine.templates.sanitize import mirror_labels, sanitize_node
from springtide.model.device import Inventory, without_device_ids
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from springtide.wire.errors import MalformedObjectError
from springtide.wire.json_errors import DECODE_ERRORS
from springtide.wire.k8s import decode_node
from springtide.wire.simulation import MalformedRequestError, requests
from springtide.wire.simulation.requests import DynamicFields, EstimateRules
from springtide.wire.simulation.responses import (
    EstimateAnswer,
    GroupShare,
    LeftOver,
    NodeLoad,
    TemplateEstimate,
)

LIMITED: Final = "no further node is permitted"
TIMED_OUT: Final = "the estimate timed out; send fewer templates per request"


class EstimateBatches(msgspec.Struct, frozen=True, kw_only=True):
    """The pods of a request by class; `groups` maps `id(pod)` to its pod group's index."""

    batches: tuple[PodBatch, ...]
    groups: Mapping[int, int]


class PackedTemplate(msgspec.Struct, frozen=True):
    """An estimate and the pods on its nodes."""

    estimate: NodeEstimate
    loads: tuple[NodeLoad, ...]


def packing_key(estimation: EstimationContext, batched: EstimateBatches) -> object:
    """Return a key that is equal for templates that pack identically."""
    template = estimation.template
    if any(distinguishes_nodes(batch.pod_class) for batch in batched.batches):
        return template.group.name
    return (
        template.node.allocatable,
        template.node.is_unschedulable,
        tuple(
            (family, without_device_ids(inventory)) for family, inventory in template.inventories
        ),
        tuple(pod.spec for pod in template.pods),
        tuple(estimation.rejections[batch.pod_class] is None for batch in batched.batches),
    )


def pack(
    estimation: EstimationContext, batched: EstimateBatches, limiter: EstimationLimiter
) -> PackedTemplate:
    """Pack the pods onto new nodes of a template, within the limiter's bounds."""
    feasible = [
        batch for batch in batched.batches if estimation.rejections[batch.pod_class] is None
    ]
    with estimation.overlay.trial():
        result = estimate(feasible, estimation, limiter)
    return PackedTemplate(result, _loads(result.nodes, batched))


def template_estimate(
    estimation: EstimationContext, batched: EstimateBatches, packed: PackedTemplate, *, reason: str
) -> TemplateEstimate:
    """Build a template's response entry. `reason` applies to the pods left by a limit."""
    result = packed.estimate
    leftovers = [
        leftover
        for batch in batched.batches
        if (rejection := estimation.rejections[batch.pod_class]) is not None
        for leftover in _leftovers(
            batch.pods,
            batched,
            _format_rejection(rejection),
            unresolvable=rejection.is_unresolvable,
        )
    ]
    leftovers += _leftovers(result.unplaced, batched, reason, unresolvable=False)
    return TemplateEstimate(
        template=estimation.template.group.name,
        nodes=result.node_count,
        pods=len(result.placed),
        loads=packed.loads,
        left=tuple(sorted(leftovers, key=lambda leftover: leftover.group)),
        limited=result.is_limited,
    )


def _format_rejection(rejection: Rejection) -> str:
    return f"{rejection.text}: {rejection.detail}" if rejection.detail else rejection.text


def _leftovers(
    pods: Sequence[Pod], batched: EstimateBatches, reason: str, *, unresolvable: bool
) -> list[LeftOver]:
    counts = Counter([batched.groups[id(pod)] for pod in pods])
    return [
        LeftOver(group=group, pods=count, reason=reason, unresolvable=unresolvable)
        for group, count in counts.items()
    ]


def _loads(nodes: Sequence[NewNode], batched: EstimateBatches) -> tuple[NodeLoad, ...]:
    """Run-length encode consecutive nodes with the same pods."""
    groups = batched.groups
    loads: list[tuple[tuple[tuple[int, int], ...], int]] = []
    for node in nodes:
        shares = tuple(sorted(Counter([groups[id(pod)] for pod in node.pods]).items()))
        if loads and loads[-1][0] == shares:
            loads[-1] = shares, loads[-1][1] + 1
        else:
            loads.append((shares, 1))
    return tuple(
        NodeLoad(nodes=count, pods=tuple(GroupShare(group=group, pods=n) for group, n in shares))
        for shares, count in loads
    )


def estimate_nodes(
    request: requests.Estimate, context: SimulationContext, decoder: RequestDecoder, clock: Clock
) -> EstimateAnswer:
    deadline_s = clock.monotonic_s() + context.bounds.estimate_s_max
    _check_limits(request, context)
    templates = _templates(request, context, decoder)
    pods = decoder.pods([group.pod for group in request.pods], "pods[{}].pod")
    tables = ClassTables(
        Ledger(),
        _framework(request.rules, context),
        context.families,
        policies=context.judge.policies,
    )
    batched = _batch_pods(request, pods, context)
    overlay = Overlay(tables.ledger)
    estimations = prepare_estimates(
        templates, tables, overlay, [batch.pod_class for batch in batched.batches]
    )
    packings: dict[object, PackedTemplate] = {}
    estimates = []
    for entry, estimation in zip(request.templates, estimations, strict=True):
        key = packing_key(estimation, batched), entry.nodes_max
        packed = packings.get(key)
        if packed is None:
            thresholds = _thresholds(
                request, entry, context, remaining_s=deadline_s - clock.monotonic_s()
            )
            packed = packings[key] = pack(estimation, batched, EstimationLimiter(thresholds, clock))
        reason = LIMITED if clock.monotonic_s() < deadline_s else TIMED_OUT
        estimates.append(template_estimate(estimation, batched, packed, reason=reason))
    unschedulable = [
        group
        for batch in batched.batches
        if all(estimation.rejections[batch.pod_class] is not None for estimation in estimations)
        for group in dict.fromkeys(batched.groups[id(pod)] for pod in batch.pods)
    ]
    return EstimateAnswer(estimates=tuple(estimates), nowhere=tuple(sorted(unschedulable)))


def _framework(scope: EstimateRules, context: SimulationContext) -> Framework:
    if scope is EstimateRules.DEVICES:
        return Framework(DEVICES_ONLY)
    managed = (name for family in context.families.values() for name in family.resource_names())
    return Framework(FrameworkConfig(ignored_resources=frozenset(managed)))


def _check_limits(request: requests.Estimate, context: SimulationContext) -> None:
    bounds, pods = context.bounds, sum(group.count for group in request.pods)
    for count, limit, noun in (
        (len(request.templates), bounds.estimate_templates_max, "templates"),
        (pods, bounds.estimate_pods_max, "pods"),
        (pods * len(request.templates), bounds.estimate_pairs_max, "pod and template pairs"),
    ):
        if count > limit:
            raise SimulationTooLargeError(
                f"the request has {count} {noun}; the limit is {limit}, so split it"
            )


def _templates(
    request: requests.Estimate, context: SimulationContext, decoder: RequestDecoder
) -> list[NodeTemplate]:
    inspector = context.inspector(keeps_dynamic=request.dynamic_fields is DynamicFields.KEEP)
    templates: list[NodeTemplate] = []
    for index, entry in enumerate(request.templates):
        path = f"templates[{index}].node"
        node = _node(entry, path, decoder)
        inspection = inspector.inspect(node)
        if inspection.node_pods.blocked or any(
            resident.fit.shares for resident in inspection.node_pods.pods
        ):
            raise InvalidOperationError(
                f"{path}: the template has pods with devices, but estimates start from new nodes; "
                "remove them, or use a session"
            )
        inventories = inspection.resolved.by_family
        name = entry.name or node.name
        templates.append(
            NodeTemplate(
                group=NodeGroup(name=name, max_size=entry.nodes_max),
                node=sanitize_node(node, f"template-node-for-{name}"),
                source=TemplateSource.INPUT,
                inventories=tuple(
                    (key, value) for key, value in inventories if isinstance(value, Inventory)
                ),
                rejections=tuple(
                    (key, value) for key, value in inventories if isinstance(value, Rejection)
                ),
                pods=tuple(resident.pod for resident in inspection.node_pods.pods),
            )
        )
    _check_unique([template.group.name for template in templates])
    return templates


def _node(entry: requests.EstimateTemplate, path: str, decoder: RequestDecoder) -> Node:
    try:
        node = decode_node(entry.node, decoder.cache())
    except (MalformedObjectError, *DECODE_ERRORS) as error:
        raise MalformedRequestError(f"{path} cannot be read: {error}") from error
    return msgspec.structs.replace(node, labels=mirror_labels(node.labels))


def _check_unique(names: Sequence[str]) -> None:
    duplicates = [name for name, count in Counter(names).items() if count > 1]
    if duplicates:
        raise InvalidOperationError(
            f"templates: two have the name {duplicates[0]}; names must be unique"
        )


def _batch_pods(
    request: requests.Estimate, pods: Sequence[Pod], context: SimulationContext
) -> EstimateBatches:
    """Expand the pod groups and batch the pods by class."""
    if request.rules is EstimateRules.DEVICES:
        class_of = context.judge.class_of
    else:
        keys = referenced_label_keys(pod.spec for pod in pods)
        class_of = PodClassifier(context.families, keys=keys).class_of
    members: dict[PodClass, list[Pod]] = {}
    groups: dict[int, int] = {}
    for index, (entry, first) in enumerate(zip(request.pods, pods, strict=True)):
        copies = _copies(first, entry.count, index)
        members.setdefault(class_of(first), []).extend(copies)
        groups |= dict.fromkeys(map(id, copies), index)
    batches = tuple(PodBatch(pod_class, tuple(copies)) for pod_class, copies in members.items())
    return EstimateBatches(batches=batches, groups=groups)


def _copies(pod: Pod, count: int, group: int) -> list[Pod]:
    """Return `count` copies that differ only in UID."""
    namespace, name, spec = pod.namespace, pod.name, pod.spec
    return [
        Pod(
            namespace=namespace,
            name=name,
            uid=f"{group}/{number}",
            spec=spec,
            labels=pod.labels,
            annotations=pod.annotations,
        )
        for number in range(count)
    ]


def _thresholds(
    request: requests.Estimate,
    entry: requests.EstimateTemplate,
    context: SimulationContext,
    *,
    remaining_s: float,
) -> tuple[EstimationThreshold, ...]:
    return (
        # A duration of 0 would mean unlimited.
        EstimationThreshold(context.bounds.estimate_nodes_max, remaining_s or -1.0),
        EstimationThreshold(request.nodes_max),
        EstimationThreshold(entry.nodes_max),
    )
