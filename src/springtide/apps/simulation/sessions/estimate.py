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
from springtide.wire.extender.go_json import DECODE_ERRORS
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

    answer: NodeEstimate
    loads: tuple[NodeLoad, ...]


def packing_key(start: EstimationContext, question: EstimateBatches) -> object:
    """Return a key that is equal for templates that pack identically."""
    template = start.template
    if any(distinguishes_nodes(each.pod_class) for each in question.batches):
        return template.group.name
    return (
        template.node.allocatable,
        template.node.is_unschedulable,
        tuple((family, without_device_ids(each)) for family, each in template.inventories),
        tuple(pod.spec for pod in template.pods),
        tuple(start.verdicts[each.pod_class] is None for each in question.batches),
    )


def pack(
    start: EstimationContext, question: EstimateBatches, limiter: EstimationLimiter
) -> PackedTemplate:
    """Pack the pods onto new nodes of a template, within the limiter's bounds."""
    taken = [each for each in question.batches if start.verdicts[each.pod_class] is None]
    with start.overlay.trial():
        result = estimate(taken, start, limiter)
    return PackedTemplate(result, _loads(result.nodes, question))


def template_estimate(
    start: EstimationContext, question: EstimateBatches, packed: PackedTemplate, *, why: str
) -> TemplateEstimate:
    """Build a template's response entry. `why` is the reason for pods left by a limit."""
    result = packed.answer
    left = [
        left_over
        for batch in question.batches
        if (rejection := start.verdicts[batch.pod_class]) is not None
        for left_over in _leftovers(
            batch.pods,
            question,
            _format_rejection(rejection),
            unresolvable=rejection.is_unresolvable,
        )
    ]
    left += _leftovers(result.left, question, why, unresolvable=False)
    return TemplateEstimate(
        template=start.template.group.name,
        nodes=result.node_count,
        pods=len(result.placed),
        loads=packed.loads,
        left=tuple(sorted(left, key=lambda each: each.group)),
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
        NodeLoad(nodes=count, pods=tuple(GroupShare(group=each, pods=n) for each, n in shares))
        for shares, count in loads
    )


def estimate_nodes(
    call: requests.Estimate, rules: SimulationContext, reading: RequestDecoder, clock: Clock
) -> EstimateAnswer:
    ends_s = clock.monotonic_s() + rules.bounds.estimate_s_max
    _check_limits(call, rules)
    templates = _templates(call, rules, reading)
    pods = reading.pods([each.pod for each in call.pods], "pods[{}].pod")
    tables = ClassTables(
        Ledger(), _framework(call.rules, rules), rules.families, policies=rules.judge.policies
    )
    batched = _batch_pods(call, pods, rules)
    overlay = Overlay(tables.ledger)
    starts = prepare_estimates(
        templates, tables, overlay, [each.pod_class for each in batched.batches]
    )
    packings: dict[object, PackedTemplate] = {}
    estimates = []
    for entry, start in zip(call.templates, starts, strict=True):
        key = packing_key(start, batched), entry.nodes_max
        packed = packings.get(key)
        if packed is None:
            thresholds = _thresholds(call, entry, rules, left_s=ends_s - clock.monotonic_s())
            packed = packings[key] = pack(start, batched, EstimationLimiter(thresholds, clock))
        why = LIMITED if clock.monotonic_s() < ends_s else TIMED_OUT
        estimates.append(template_estimate(start, batched, packed, why=why))
    nowhere = [
        group
        for batch in batched.batches
        if all(start.verdicts[batch.pod_class] is not None for start in starts)
        for group in dict.fromkeys(batched.groups[id(pod)] for pod in batch.pods)
    ]
    return EstimateAnswer(estimates=tuple(estimates), nowhere=tuple(sorted(nowhere)))


def _framework(scope: EstimateRules, rules: SimulationContext) -> Framework:
    if scope is EstimateRules.DEVICES:
        return Framework(DEVICES_ONLY)
    managed = (name for family in rules.families.values() for name in family.resource_names())
    return Framework(FrameworkConfig(ignored_resources=frozenset(managed)))


def _check_limits(call: requests.Estimate, rules: SimulationContext) -> None:
    bounds, pods = rules.bounds, sum(each.count for each in call.pods)
    for count, most, what in (
        (len(call.templates), bounds.estimate_templates_max, "templates"),
        (pods, bounds.estimate_pods_max, "pods"),
        (pods * len(call.templates), bounds.estimate_weighed_max, "pod and template pairs"),
    ):
        if count > most:
            raise SimulationTooLargeError(
                f"the request has {count} {what}; the limit is {most}, so split it"
            )


def _templates(
    call: requests.Estimate, rules: SimulationContext, reading: RequestDecoder
) -> list[NodeTemplate]:
    sight = rules.sight(keeps_dynamic=call.dynamic_fields is DynamicFields.KEEP)
    templates: list[NodeTemplate] = []
    for place, entry in enumerate(call.templates):
        where = f"templates[{place}].node"
        node = _node(entry, where, reading)
        seen = sight.seen(node)
        if seen.standing.shut or any(each.fit.shares for each in seen.standing.held):
            raise InvalidOperationError(
                f"{where}: the template has pods with devices, but estimates start from new nodes; "
                "remove them, or use a session"
            )
        found = seen.supply.found
        name = entry.name or node.name
        templates.append(
            NodeTemplate(
                group=NodeGroup(name=name, max_size=entry.nodes_max),
                node=sanitize_node(node, f"template-node-for-{name}"),
                source=TemplateSource.INPUT,
                inventories=tuple(
                    (key, each) for key, each in found if isinstance(each, Inventory)
                ),
                refusals=tuple((key, each) for key, each in found if isinstance(each, Rejection)),
                pods=tuple(each.pod for each in seen.standing.held),
            )
        )
    _check_unique([each.group.name for each in templates])
    return templates


def _node(entry: requests.EstimateTemplate, where: str, reading: RequestDecoder) -> Node:
    try:
        node = decode_node(entry.node, reading.parts())
    except (MalformedObjectError, *DECODE_ERRORS) as error:
        raise MalformedRequestError(f"{where} cannot be read: {error}") from error
    return msgspec.structs.replace(node, labels=mirror_labels(node.labels))


def _check_unique(names: Sequence[str]) -> None:
    twice = [name for name, count in Counter(names).items() if count > 1]
    if twice:
        raise InvalidOperationError(
            f"templates: two have the name {twice[0]}; names must be unique"
        )


def _batch_pods(
    call: requests.Estimate, pods: Sequence[Pod], rules: SimulationContext
) -> EstimateBatches:
    """Expand the pod groups and batch the pods by class."""
    if call.rules is EstimateRules.DEVICES:
        class_of = rules.judge.class_of
    else:
        keys = referenced_label_keys(pod.spec for pod in pods)
        class_of = PodClassifier(rules.families, keys=keys).found
    members: dict[PodClass, list[Pod]] = {}
    groups: dict[int, int] = {}
    for place, (entry, first) in enumerate(zip(call.pods, pods, strict=True)):
        copies = _copies(first, entry.count, place)
        members.setdefault(class_of(first), []).extend(copies)
        groups |= dict.fromkeys(map(id, copies), place)
    batches = tuple(PodBatch(pod_class, tuple(own)) for pod_class, own in members.items())
    return EstimateBatches(batches=batches, groups=groups)


def _copies(pod: Pod, count: int, group: int) -> list[Pod]:
    """Return `count` copies that differ only in UID."""
    key, name, spec = pod.namespace, pod.name, pod.spec
    return [
        Pod(
            namespace=key,
            name=name,
            uid=f"{group}/{number}",
            spec=spec,
            labels=pod.labels,
            annotations=pod.annotations,
        )
        for number in range(count)
    ]


def _thresholds(
    call: requests.Estimate,
    entry: requests.EstimateTemplate,
    rules: SimulationContext,
    *,
    left_s: float,
) -> tuple[EstimationThreshold, ...]:
    return (
        # A duration of 0 would mean unlimited.
        EstimationThreshold(rules.bounds.estimate_nodes_max, left_s or -1.0),
        EstimationThreshold(call.nodes_max),
        EstimationThreshold(entry.nodes_max),
    )
