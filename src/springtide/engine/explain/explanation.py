"""Explains a pending pod: each node's result, and suggested changes."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from operator import attrgetter
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.engine.devices.reasons import NODE_UNREGISTERED, DeviceReason
from springtide.engine.devices.rejections import STOCK_PLUGIN
from springtide.engine.devices.standard import StandardFamily
from springtide.engine.explain.changes import ChangeKind, SuggestedChange, smallest_first
from springtide.engine.explain.conflicts import suggest_foreign_relaxation
from springtide.engine.explain.device_changes import suggest_device_changes
from springtide.engine.explain.device_claims import describe_cards, suggest_fewer_devices
from springtide.engine.explain.device_messages import (
    START_PLUGIN,
    describe_device_rejection,
    describe_missing_slots,
)
from springtide.engine.explain.device_results import cells_of, confirmed_rows
from springtide.engine.explain.device_sharing import suggest_sharing
from springtide.engine.explain.moves import MoveSearch, device_resource
from springtide.engine.explain.plugin_messages import describe_plugin_rejection
from springtide.engine.explain.preempt import release_devices, suggest_preemption
from springtide.engine.explain.reduce_requests import suggest_reductions
from springtide.engine.explain.relax_constraints import suggest_relaxations
from springtide.engine.explain.scale_up import (
    NewNodeResult,
    add_template_nodes,
    evaluate_groups,
    evaluate_templates,
    suggest_scale_ups,
)
from springtide.engine.explain.tolerations import suggest_tolerations
from springtide.engine.explain.trial import PodTrial
from springtide.engine.placement import kubelet
from springtide.engine.placement.account import Account
from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.placement.quota import QuotaShortage
from springtide.engine.placement.quota_shortage import cheapest_row, with_quota_detail
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaleup.causes import holder_cause
from springtide.engine.scaleup.device_causes import DeviceCauses
from springtide.engine.scaleup.estimation_context import EstimationContext
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.engine.scaleup.quotas import QuotaAllowance, build_tracker, shared_quotas
from springtide.engine.scaleup.volume_causes import volume_cause
from springtide.engine.scheduler.framework.dynamic_resources import DynamicResources
from springtide.engine.scheduler.preemption import EvictablePods, NodeVictims
from springtide.engine.scheduler.preemption.pods_by_node import PodsByNode
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.node_group import NodeGroup
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from springtide.model.workload import DaemonSet

_QUEUE_GATE_PREFIXES: Final = ("kueue.x-k8s.io/", "scheduling.volcano.sh/")
"""A queueing system lifts these gates itself. Removing one would bypass its quota."""


class ExplainInput(msgspec.Struct, frozen=True, kw_only=True, dict=True):
    """The cluster state to evaluate against. Dry runs use the overlay and restore it.

    `move_search` is called only for a device pod that does not fit. Without it, no pod is moved.
    `templates` may have results of shared classes on new nodes. Unless it `searches`, the only
    changes are scale-ups, which cost no dry run, and rejections are not described.
    """

    tables: ClassTables
    classifier: PodClassifier
    overlay: Overlay
    evictable: EvictablePods
    groups: Sequence[SizedGroup]
    move_search: Callable[[], MoveSearch] | None = None
    templates: Sequence[EstimationContext] = ()
    price_of: Callable[[NodeGroup], float | None] = attrgetter("price")
    counts_other_nodes: bool = True
    """False if only the nodes that come nearest to taking a pod are of interest."""
    searches: bool = True
    daemon_sets: Sequence[DaemonSet] = ()
    plugin_warnings: Mapping[str, str] = {}

    @cached_property
    def device_causes(self) -> DeviceCauses:
        tables = self.tables
        residents, devices = self.evictable.residents, tables.framework.devices
        return DeviceCauses(
            tables.ledger, residents, devices, self.daemon_sets, self.plugin_warnings
        )

    @cached_property
    def allowances(self) -> dict[str, QuotaAllowance]:
        """Return by group whether the limits that groups share leave room for one more node."""
        quotas = shared_quotas(sized.group for sized in self.groups)
        tracker = build_tracker(self.tables.ledger, quotas)
        return {
            sized.group.name: tracker.allowed(sized.template, 1)
            for sized in self.groups
            if isinstance(sized.template, NodeTemplate)
        }


class RowsVerdict(msgspec.Struct, frozen=True, kw_only=True):
    """Rows with the same rejection and its description; `rejection` is None if they fit."""

    rows: tuple[int, ...]
    rejection: Rejection | None
    description: str = ""


class PodExplanation(msgspec.Struct, frozen=True, kw_only=True):
    """The results of existing nodes and node groups for one pod, with suggestions."""

    pod_class: PodClass
    trial: PodTrial
    verdicts: tuple[RowsVerdict, ...]
    groups: tuple[NewNodeResult, ...] = ()
    changes: tuple[SuggestedChange, ...] = ()
    residents: PodsByNode | None = None
    device_causes: DeviceCauses | None = None

    @property
    def fits(self) -> bool:
        return any(verdict.rejection is None for verdict in self.verdicts)


def with_templates(inputs: ExplainInput, pods: Iterable[Pod]) -> ExplainInput:
    """Evaluate the pods that fit no node on all templates at once, for the ledger as it is now."""
    shared = map(inputs.tables.shared_class, map(inputs.classifier.classify, pods))
    classes = [
        pod_class
        for pod_class in dict.fromkeys(shared)
        if pod_class.rejection is None and not len(confirmed_rows(inputs.tables, pod_class))
    ]
    if not classes:
        return inputs
    templates = evaluate_templates(classes, inputs.groups, inputs.tables, inputs.overlay)
    return replace(inputs, templates=templates)


def explain(pod: Pod, scene: ExplainInput, preempted: NodeVictims | None = None) -> PodExplanation:
    """Explain whether a pod fits. Scheduling gates only produce a suggestion.

    `preempted` are the victims that kube-scheduler would choose for the pod.
    """
    tables, pod_class = scene.tables, scene.classifier.classify(pod)
    residents, causes = scene.evictable.residents, scene.device_causes
    fitting = confirmed_rows(tables, pod_class).tolist()
    trial = PodTrial(tables, scene.classifier)
    verdicts = [RowsVerdict(rows=tuple(fitting), rejection=None)] if fitting else []
    verdicts += [
        RowsVerdict(
            rows=tuple(rows),
            rejection=rejection,
            description=describe_rejection(
                pod, pod_class, rejection, rows, tables=tables, residents=residents, causes=causes
            )
            if scene.searches
            else "",
        )
        for rejection, rows in sorted(
            trial.rejections(pod).items(), key=lambda item: (-len(item[1]), item[0].is_unresolvable)
        )
    ]
    explanation = PodExplanation(
        pod_class=pod_class,
        trial=trial,
        verdicts=tuple(verdicts),
        residents=residents,
        device_causes=causes,
    )
    if fitting:
        return replace(explanation, changes=tuple(_gates(pod, tables.ledger.names[fitting[0]])))
    if pod_class.rejection is not None:
        return explanation
    templates, evaluated = scene.templates, tables.shared_class(pod_class)
    if not templates or evaluated not in templates[0].rejections:
        evaluated = pod_class
        templates = evaluate_templates([pod_class], scene.groups, tables, scene.overlay)
    results = evaluate_groups(evaluated, scene.groups, templates, scene.allowances)
    changes = list(_changes(pod, trial, results, scene, preempted))
    return replace(explanation, groups=tuple(results), changes=smallest_first(changes))


def describe_rejection(
    pod: Pod,
    pod_class: PodClass,
    rejection: Rejection,
    rows: Sequence[int],
    *,
    tables: ClassTables,
    residents: PodsByNode | None = None,
    causes: DeviceCauses | None = None,
) -> str:
    """Describe a rejection, with the device faults in `causes` and the holders in `residents`."""
    shortage = _describe_shortage(pod, pod_class, rejection, rows, tables=tables)
    holders = (
        ""
        if residents is None
        else holder_cause(rejection, Account(tables, pod_class), rows, residents)
    )
    faults = "" if causes is None else causes.describe(rejection, rows)
    if causes is not None and rejection.rule == DynamicResources.name:
        cards = describe_cards(causes.cards, [tables.ledger.names[row] for row in rows])
        faults = "; ".join(filter(None, (cards, faults)))
    is_unregistered = NODE_UNREGISTERED in rejection.reasons and rejection.detail != STOCK_PLUGIN
    if causes and is_unregistered and not faults and causes.shows_devices(rejection, rows):
        faults = START_PLUGIN
    if rejection.rule == kubelet.RULE:
        faults = faults or describe_missing_slots(tables, rows)
    shortage = shortage or f"{rejection.rule or 'the scheduler'} reports: {rejection.text}"
    return "; ".join(filter(None, (shortage, faults, holders)))


def _describe_shortage(
    pod: Pod, pod_class: PodClass, rejection: Rejection, rows: Sequence[int], *, tables: ClassTables
) -> str:
    if rejection == pod_class.rejection:
        return rejection.detail
    if rejection.rule == DynamicResources.name:
        return tables.claims_shortfall(pod_class, rows[0])
    storage = tables.framework.storage
    if cause := volume_cause(pod_class.info, rejection, storage, tables.ledger, rows):
        return cause
    family = tables.families.get(rejection.rule)
    if family is None:
        return (
            describe_plugin_rejection(pod_class, rejection, tables.ledger, rows) or rejection.detail
        )
    cells = cells_of(tables, pod_class, rejection.rule, rows)
    amounts, hints = family.reducible_requests(pod), None
    inventory = tables.ledger.inventories_at(rows[0]).get(family.name)
    if isinstance(family, StandardFamily) and inventory and cells:
        request = next(item for item in pod_class.device_requests if item.family == family.name)
        amounts, hints = family.amounts_on(request, inventory.devices[0]), family.hints
    detail = describe_device_rejection(rejection, cells, amounts, hints) or rejection.detail
    if DeviceReason.CARD_MIG_TOPOLOGY_INFEASIBLE in rejection.text:
        # Only the family knows whether the card is full or its geometries are not configured.
        request = next(item for item in pod_class.device_requests if item.family == rejection.rule)
        inventory = tables.ledger.devices[rejection.rule].inventory_at(rows[0])
        assert inventory is not None
        only_mig = replace(rejection, reasons=(DeviceReason.CARD_MIG_TOPOLOGY_INFEASIBLE,))
        detail = family.detail(request, inventory, only_mig) or detail
    return with_quota_detail(detail, rejection, pod_class=pod_class, tables=tables)


def _gates(pod: Pod, node: str) -> Iterator[SuggestedChange]:
    gates = " ".join(pod.spec.scheduling_gates)
    if gates and not any(
        gate.startswith(_QUEUE_GATE_PREFIXES) for gate in pod.spec.scheduling_gates
    ):
        yield SuggestedChange(
            kind=ChangeKind.LIFT_GATES,
            text=f"remove the scheduling gates {gates}",
            subject=gates,
            before=gates,
            node=node,
            pod=replace(pod, spec=replace(pod.spec, scheduling_gates=())),
        )


def _changes(
    pod: Pod,
    trial: PodTrial,
    results: Sequence[NewNodeResult],
    inputs: ExplainInput,
    preempted: NodeVictims | None,
) -> Iterator[SuggestedChange]:
    tables, overlay, evictable = inputs.tables, inputs.overlay, inputs.evictable
    yield from suggest_scale_ups(results, inputs.price_of)
    if not inputs.searches:
        return
    pod_class, rejected = trial.class_of(pod), trial.rejections(pod)
    yield from _pod_changes(pod, trial)
    yield from suggest_fewer_devices(pod_class, tables)
    yield from suggest_device_changes(pod, trial, inputs.device_causes, overlay)
    yield from suggest_sharing(pod, trial, evictable.residents, overlay)
    yield from suggest_foreign_relaxation(pod, trial, evictable.residents, overlay)
    if inputs.move_search is not None and device_resource(pod_class):
        yield from inputs.move_search().suggest(pod)
    lower = list(
        suggest_preemption(pod, pod_class, tables, evictable=evictable, preempted=preempted)
    )
    yield from lower or release_devices(pod_class, rejected, tables, evictable=evictable)
    if all(result.rejection is not None for result in results):
        yield from _on_new_nodes(pod, results, inputs)


def _pod_changes(pod: Pod, trial: PodTrial) -> Iterator[SuggestedChange]:
    """Yield changes to the pod, to node taints and to the namespace quota."""
    yield from suggest_tolerations(pod, trial)
    yield from suggest_relaxations(pod, trial)
    yield from suggest_reductions(pod, trial)
    yield from suggest_quota(pod, trial)


def _on_new_nodes(
    pod: Pod, results: Sequence[NewNodeResult], inputs: ExplainInput
) -> list[SuggestedChange]:
    """Return the changes that would make the pod fit a new node."""
    with inputs.overlay.trial():
        new = add_template_nodes(results)
        if not new:
            return []
        changes = _pod_changes(pod, PodTrial(inputs.tables, inputs.classifier, new))
        return [change for change in changes if change.node in new.values()]


def suggest_quota(pod: Pod, trial: PodTrial) -> Iterator[SuggestedChange]:
    """Yield the smallest quota increase that makes the pod fit, if one is needed."""
    cheapest = cheapest_row(trial.class_of(pod), trial.tables)
    if cheapest is None or not cheapest[1]:
        return
    row, shortages = cheapest
    yield SuggestedChange(
        kind=ChangeKind.RAISE_QUOTA,
        text=f"raise the quota of namespace {pod.namespace}: {', '.join(map(_format_quota_change, shortages))}",
        subject=" and ".join(item.name for item in shortages),
        before=" and ".join(str(item.current_quota) for item in shortages),
        after=" and ".join(str(item.required_quota) for item in shortages),
        node=trial.name(row),
        size=max(item.required_quota - item.current_quota for item in shortages),
    )


def _format_quota_change(shortage: QuotaShortage) -> str:
    return f"{shortage.name} {shortage.required_quota} instead of {shortage.current_quota}"
