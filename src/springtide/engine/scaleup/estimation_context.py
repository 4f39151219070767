"""Prepares an estimate by evaluating pod classes on an empty template node."""

from collections.abc import Container, Hashable, Iterable, Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.engine.placement.classes import PodClass, bound_holding
from springtide.engine.placement.components import is_affected_by
from springtide.engine.placement.quota_shortage import with_quota_detail
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaleup.causes import constraint_cause
from springtide.engine.scaleup.device_states import DeviceStateGraph
from springtide.engine.scaleup.shortage import describe_shortage
from springtide.engine.scaleup.volume_causes import volume_cause
from springtide.engine.scheduler.dra.node_copy import copy_allocation
from springtide.engine.scheduler.framework.dynamic_resources import DynamicResources
from springtide.engine.scheduler.framework.node_affinity import NodeAffinity
from springtide.engine.scheduler.framework.node_resources_fit import NodeResourcesFit
from springtide.engine.scheduler.framework.pod_info import has_inter_pod_constraints
from springtide.engine.scheduler.framework.taint_toleration import TaintToleration
from springtide.engine.scheduler.framework.volume_binding import VolumeBinding
from springtide.engine.scheduler.framework.volume_zone import VolumeZone
from springtide.engine.templates import launch
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.columns import Interner
from springtide.model.device import DeviceView, Inventory, without_device_ids
from springtide.model.ledger import Holding
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.overlay import Overlay
from springtide.model.pod_label_index import to_indexed_pod
from springtide.model.rejection import Rejection
from springtide.model.resource_claims import HeldClaim
from springtide.model.resources import amount_list

_LABEL_RULES: Final = frozenset({NodeAffinity.name, VolumeBinding.name, VolumeZone.name})
_UNKNOWN: Final = object()
_POOL_RULES: Final = frozenset({TaintToleration.name, NodeAffinity.name})
_TEMPLATE_RULES: Final = _POOL_RULES | {NodeResourcesFit.name}
"""The filters whose rejections of an empty node depend on nothing but its template."""


class DeviceTotals(msgspec.Struct, frozen=True, kw_only=True):
    """Total and used device capacity of one family on the new nodes."""

    family: str
    memory_used_mib: int = 0
    memory_total_mib: int = 0
    cores_used: int = 0
    cores_total: int = 0


class EstimationContext(msgspec.Struct, frozen=True, kw_only=True):
    """The initial state of an estimate.

    `rejections` has each class's rejection on an empty new node, or None if it fits. `holdings` are
    those of the template's own pods. New nodes are searched after the ledger's existing rows.
    """

    template: NodeTemplate
    tables: ClassTables
    overlay: Overlay
    devices: DeviceStateGraph
    rejections: Mapping[PodClass, Rejection | None]
    holdings: tuple[Holding, ...]

    def name(self, index: int) -> str:
        return f"{self.template.node.name}-e-{index}"

    def free(self) -> dict[str, int]:
        """Return what the template's pods leave of each resource that it has."""
        free = {name: n for name, n in amount_list(self.template.node.allocatable) if n}
        for holding in self.holdings:
            for name, amount in holding.amounts:
                if name in free:
                    free[name] -= amount
        return free

    def add(self, name: str) -> int:
        """Add a copy of the template with its pods to the overlay and return its row."""
        row, holdings = _add_node(self, name)
        for holding in holdings:
            self.overlay.hold(holding)
        return row


def add_templates(contexts: Sequence[EstimationContext]) -> list[int]:
    """Add one copy of each template under its own name, in bulk, and return the rows."""
    added = [_add_node(context, context.template.node.name) for context in contexts]
    if added:
        contexts[0].overlay.hold_all([holding for _, own in added for holding in own])
    return [row for row, _ in added]


def _add_node(context: EstimationContext, name: str) -> tuple[int, list[Holding]]:
    """Add a copy of the template. Return its row, and the holdings that its pods still need."""
    template = context.template
    row = context.overlay.add_node(template.node, dict(template.inventories), name=name)
    copies = []
    for pod, holding in zip(template.pods, context.holdings, strict=True):
        claims: tuple[HeldClaim, ...] = ()
        if uses := template.device_uses.get(pod.uid):
            claims = tuple(HeldClaim("", copy_allocation(allocation, name)) for allocation in uses)
        copies.append(replace(holding, row=row, uid=f"{name}/{pod.uid}", device_claims=claims))
    return row, copies


DeviceStateCache = dict[tuple[tuple[str, Inventory], ...], DeviceStateGraph]
"""Device state graphs by inventory, shared between estimates."""


def prepare_estimate(
    template: NodeTemplate, tables: ClassTables, overlay: Overlay, classes: Iterable[PodClass]
) -> EstimationContext:
    """Evaluate every class on an empty copy of the template."""
    return prepare_estimates([template], tables, overlay, classes)[0]


def prepare_estimates(
    templates: Sequence[NodeTemplate],
    tables: ClassTables,
    overlay: Overlay,
    classes: Iterable[PodClass],
    *,
    needs_pod_index: bool = False,
) -> list[EstimationContext]:
    """Evaluate every class on an empty copy of each template.

    `needs_pod_index` is for callers with further classes, which have inter-pod constraints.
    """
    pod_classes = list(classes)
    needs_pod_index = (
        needs_pod_index
        or any(pod_class.info.has_pod_constraints for pod_class in pod_classes)
        or has_constrained_pods(templates)
    )
    cache: DeviceStateCache = {}
    known: dict[Hashable, Holding] = {}
    contexts = [
        EstimationContext(
            template=template,
            tables=tables,
            overlay=overlay,
            devices=_states(template, tables, cache),
            rejections={},
            holdings=_template_holdings(template, known, needs_pod_index=needs_pod_index),
        )
        for template in templates
    ]
    return with_rejections(contexts, pod_classes) if pod_classes else contexts


def has_constrained_pods(templates: Iterable[NodeTemplate]) -> bool:
    return has_inter_pod_constraints(pod.spec for template in templates for pod in template.pods)


def with_rejections(
    contexts: Sequence[EstimationContext], classes: Sequence[PodClass]
) -> list[EstimationContext]:
    """Bring the results of these classes up to date, except those that no placement can change."""
    contexts = list(contexts)
    to_evaluate = {
        index: context
        for index, context in enumerate(contexts)
        if not context.rejections or not all(_is_settled(context, item) for item in classes)
    }
    if not to_evaluate:
        return contexts
    # 1. The copies are added at once, which is much faster.
    tables, known = contexts[0].tables, contexts[0].rejections
    is_shared = has_constrained_pods(context.template for context in contexts)
    with contexts[0].overlay.trial():
        rows = add_templates(list(to_evaluate.values()))
        affected = dict.fromkeys(c for c in classes if is_shared or is_affected_by(rows, c, tables))
        together = [item for item in classes if item not in affected or item not in known]
        results = _rejections(list(to_evaluate.values()), rows, together)
    for (index, before), result in zip(to_evaluate.items(), results, strict=True):
        context = contexts[index] = _with_guarantees(before, result)
        # 2. Where inter-pod constraints let the copies affect each other, each is added alone.
        if unsettled := [item for item in affected if not _is_settled(context, item)]:
            with context.overlay.trial():
                row = context.add(context.template.node.name)
                (alone,) = _rejections([context], [row], unsettled)
            contexts[index] = _with_guarantees(context, alone)
    return contexts


def _is_settled(context: EstimationContext, pod_class: PodClass) -> bool:
    rejection = context.rejections.get(pod_class)
    return rejection is not None and rejection.rule in _TEMPLATE_RULES


def _rejections(
    contexts: Sequence[EstimationContext], rows: Sequence[int], classes: Sequence[PodClass]
) -> list[dict[PodClass, Rejection | None]]:
    """Return for each template the results on its copy, except those that are settled."""
    results: list[dict[PodClass, Rejection | None]] = [{} for _ in contexts]
    tables, kinds = contexts[0].tables, dict[frozenset[str] | None, Sequence[int]]()
    tables.prefetch(classes)
    for pod_class in classes:
        keys = _selector_keys(pod_class, tables)
        if keys not in kinds:
            kinds[keys] = _kinds(contexts, keys)
        # Most templates are of pools that the class does not tolerate or select.
        by_kind: dict[int, Rejection] = {}
        still_fitting = _still_fitting(contexts, rows, pod_class)
        for context, row, kind, own in zip(contexts, rows, kinds[keys], results, strict=True):
            if context.rejections and (row in still_fitting or _is_settled(context, pod_class)):
                continue
            if (rejection := by_kind.get(kind)) is None:
                rejection = _rejection(context, pod_class, row)
                if rejection is not None and rejection.rule in _POOL_RULES:
                    by_kind[kind] = rejection
            own[pod_class] = rejection
    return results


def _still_fitting(
    contexts: Sequence[EstimationContext], rows: Sequence[int], pod_class: PodClass
) -> Container[int]:
    """Return rows whose template took the class before, and whose filters alone say that it does."""
    tables = contexts[0].tables
    needs_devices = pod_class.device_requests or tables.claims_devices(pod_class)
    if needs_devices or pod_class not in contexts[0].rejections:
        return ()
    passing = set(tables.candidates(pod_class).tolist())
    return {
        row
        for context, row in zip(contexts, rows, strict=True)
        if row in passing and context.rejections.get(pod_class, _UNKNOWN) is None
    }


def _selector_keys(pod_class: PodClass, tables: ClassTables) -> frozenset[str] | None:
    """Return the labels by which a class selects nodes, or None if more than their values matter."""
    spec, enforced = pod_class.info.spec, tables.framework_of(pod_class).config.added_node_terms
    terms = (*(spec.required_node_terms or ()), *(enforced or ()))
    keys = {key for key, _ in spec.node_selector}
    keys.update(expression.key for term in terms for expression in term.expressions)
    # Whether an agent may add a label later depends on the node's accelerators.
    if any(key.startswith(launch.DISCOVERED_PREFIXES) for key in keys):
        return None
    return None if any(term.fields for term in terms) else frozenset(keys)


def _kinds(contexts: Sequence[EstimationContext], keys: frozenset[str] | None) -> Sequence[int]:
    """Number the templates. Those with one number have the same taints and values of these labels."""
    if keys is None or HOSTNAME_LABEL in keys:
        return range(len(contexts))
    kinds, nodes = Interner[Hashable](), (context.template for context in contexts)
    return [
        kinds.code(
            template.node.name
            if launch.needs_request(template)
            else (
                template.node.taints,
                template.node.is_unschedulable,
                *map(template.node.labels.get, keys),
            )
        )
        for template in nodes
    ]


def _with_guarantees(
    context: EstimationContext, rejections: dict[PodClass, Rejection | None]
) -> EstimationContext:
    """Also reject the classes that fit the template, but may not fit the node that is launched."""
    template = context.template
    for pod_class in rejections if template.excluded else ():
        rejections[pod_class] = rejections[pod_class] or template.excluded.get(pod_class)
    for variant in template.variants:
        selective = [
            pod_class
            for pod_class, rejection in rejections.items()
            if rejection is None
            and (
                (spec := pod_class.info.spec).node_selector
                or spec.required_node_terms
                or spec.volumes
            )
        ]
        if not selective:
            break
        node = replace(template.node, labels={**template.node.labels, **variant})
        labels = ", ".join(f"{key}={value}" for key, value in variant.items())
        detail = f"a new node may have {labels}; split the group by these labels"
        with context.overlay.trial():
            row = replace(context, template=replace(template, node=node)).add(node.name)
            for pod_class in selective:
                result = context.tables.place(pod_class, row)
                if isinstance(result, Rejection) and result.rule in _LABEL_RULES:
                    rejections[pod_class] = replace(result, detail=detail)
    return replace(context, rejections={**context.rejections, **rejections})


def _template_holdings(
    template: NodeTemplate, known: dict[Hashable, Holding], *, needs_pod_index: bool
) -> tuple[Holding, ...]:
    """Return the holdings of a template's pods, indexing their labels only if needed."""
    holdings = []
    for pod in template.pods:
        # The expected pods of a DaemonSet differ only in their names, which only volumes read.
        is_expected = pod.owner is None and not (pod.node_name or pod.spec.volumes)
        key = (id(pod.spec), id(pod.labels), pod.namespace) if is_expected else id(pod)
        if key not in known:
            indexed_pod = to_indexed_pod(pod) if needs_pod_index else None
            known[key] = bound_holding(pod, 0, indexed_pod=indexed_pod)
        holdings.append(known[key])
    return tuple(holdings)


def _states(
    template: NodeTemplate, tables: ClassTables, cache: DeviceStateCache
) -> DeviceStateGraph:
    key = tuple(
        (family, without_device_ids(inventory)) for family, inventory in template.inventories
    )
    if key not in cache:
        cache[key] = DeviceStateGraph(key, tables)
    return cache[key]


def _rejection(context: EstimationContext, pod_class: PodClass, row: int) -> Rejection | None:
    """Return why a new node rejects the class, with details, or None if it fits.

    If a family's devices are unknown, the reason comes from the template.
    """
    result = context.tables.place(pod_class, row)
    template, spec = context.template, pod_class.info.spec
    hami_resources: set[str] = set()
    if template.group.node_pool:
        for request in pod_class.device_requests:
            hami_resources |= context.tables.families[request.family].resource_names()
    if not isinstance(result, Rejection):
        return launch.launch_rejection(template, spec, hami_resources)
    is_open = result.rule in _TEMPLATE_RULES or launch.needs_request(template)
    may_fit = is_open and launch.may_fit_once_registered(template, spec)
    rejection = launch.launch_rejection(template, spec, hami_resources) if may_fit else None
    return rejection or _with_detail(context, pod_class, row, result)


def _with_detail(
    context: EstimationContext, pod_class: PodClass, row: int, result: Rejection
) -> Rejection:
    if result.rule == NodeResourcesFit.name:
        free = context.overlay.ledger.resources.free(row)
        return replace(result, detail=describe_shortage(result, pod_class, free))
    if result.rule == DynamicResources.name:
        return replace(result, detail=context.tables.claims_shortfall(pod_class, row))
    ledger, storage = context.overlay.ledger, context.tables.framework.storage
    cause = volume_cause(pod_class.info, result, storage, ledger, [row])
    if cause := cause or constraint_cause(pod_class.info.spec, result, ledger, [row]):
        return replace(result, detail=cause)
    inventory = dict(context.template.inventories).get(result.rule)
    request = next(
        (request for request in pod_class.device_requests if request.family == result.rule), None
    )
    if inventory is None or request is None:
        return dict(context.template.rejections).get(result.rule, result)
    detail = context.tables.families[request.family].detail(request, inventory, result)
    return replace(
        result, detail=with_quota_detail(detail, result, pod_class=pod_class, tables=context.tables)
    )


def device_totals(views: Iterable[tuple[DeviceView, int]]) -> tuple[DeviceTotals, ...]:
    """Sum (view, node count) pairs by family."""
    sums: dict[str, DeviceTotals] = {}
    for view, count in views:
        family = view.inventory.family
        total = sums.get(family, DeviceTotals(family=family))
        devices = view.inventory.devices
        sums[family] = DeviceTotals(
            family=family,
            memory_used_mib=total.memory_used_mib
            + count * sum(use.memory_mib for use in view.usages),
            memory_total_mib=total.memory_total_mib + count * sum(d.memory_mib for d in devices),
            cores_used=total.cores_used + count * sum(use.cores for use in view.usages),
            cores_total=total.cores_total + count * sum(device.cores for device in devices),
        )
    return tuple(sums.values())
