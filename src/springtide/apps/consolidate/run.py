"""Computes the consolidation report for decoded input."""

from collections.abc import Iterator

from msgspec.structs import replace

from springtide.apps.consolidate.report import (
    ConsolidationReport,
    NodeOutcome,
    PodMove,
    ReplacementNode,
)
from springtide.base.clock import Clock
from springtide.engine.placement.schedulable import fill_nodes
from springtide.engine.scaledown import ScaleDownInput, ScaleDownOptions
from springtide.engine.scaledown.consolidation import Consolidation, consolidate
from springtide.engine.templates.builder import group_nodes
from springtide.model.overlay import Overlay
from springtide.model.problem import InputProblem
from springtide.model.provider import ProviderGroup
from springtide.state.cluster_state import ClusterState, build_cluster_state
from springtide.state.completeness import missing_objects
from springtide.state.inputs import input_report
from springtide.state.registry import PlacementPolicies
from springtide.state.report import not_evaluated, problem_reports
from springtide.state.text import format_price, pluralize
from springtide.wire.documents import DecodedInput


def run(
    found: DecodedInput,
    options: ScaleDownOptions,
    policies: PlacementPolicies,
    *,
    now_s: float,
    clock: Clock,
    optimize_s: float | None = None,
) -> ConsolidationReport:
    """Return the report. With `optimize_s`, search this long for cheaper replacement nodes."""
    state = build_cluster_state(found, policies=policies)
    # Pending pods have the first claim on free capacity.
    fill_nodes(state.picture.waiting, state.tables, Overlay(state.tables.ledger), state.classifier)
    cluster = scale_down_input(state, found)
    with consolidate(cluster, options, now_s) as (removals, simulator):
        result = removals
        if optimize_s is not None:
            from springtide.engine.cost import replacement, search  # noqa: PLC0415 - HiGHS is slow to load

            remaining_s = search.countdown(clock, clock.monotonic_s(), optimize_s)
            result = replacement.replace_nodes(
                removals, simulator, state.picture.groups, remaining_s
            )
    added = tuple(
        ReplacementNode(name=name, group=group, price=cluster.groups[group].group.price or 0.0)
        for name, group in result.added.items()
    )
    removable = tuple(_outcome(name, result, cluster) for name in result.removed)
    prices = [each.price for each in removable if each.price is not None]
    net = sum(prices) - sum(each.price for each in added)
    saving = round(net, 6) if len(prices) == len(removable) else None
    moved = [pod for pod in found.pods if pod.uid in result.destinations]
    return ConsolidationReport(
        summary=_summary(result, saving),
        saving=saving,
        added=added,
        removable=removable,
        kept=tuple(_outcome(name, result, cluster) for name in sorted(result.unremovable)),
        not_evaluated=not_evaluated(moved),
        problems=problem_reports(
            (*state.problems, *missing_objects(found, moved), *_missing_pods(found))
        ),
        input=input_report(found, (*state.picture.device_notes, *_notes(found, result, saving))),
    )


def scale_down_input(state: ClusterState, found: DecodedInput) -> ScaleDownInput:
    """Return the scale-down view of a cluster whose groups come from the input."""
    groups = state.picture.groups
    return ScaleDownInput(
        tables=state.tables,
        classifier=state.classifier,
        evictable=state.picture.evictable,
        groups={
            each.group.name: ProviderGroup(group=each.group, target=each.size) for each in groups
        },
        # A node belongs to the first group that selects it.
        group_of={
            node.name: each.group.name
            for each in reversed(groups)
            for node in group_nodes(each.group, found.nodes)
        },
        pod_groups=found.pod_groups,
        devices=found.device_objects,
    )


def _outcome(name: str, result: Consolidation, cluster: ScaleDownInput) -> NodeOutcome:
    group, used = cluster.group_of.get(name, ""), result.utilization[name]
    outcome = NodeOutcome(
        name=name,
        group=group,
        price=cluster.groups[group].group.price if group else None,
        utilization=round(used.fraction, 4) if used else None,
        resource=used.resource if used else "",
    )
    if why := result.unremovable.get(name):
        reason, pod = str(why.pod_reason or why.reason), why.pod.key if why.pod else ""
        return replace(outcome, reason=reason, blocking_pod=pod, message=why.message)
    moves = (
        PodMove(pod=pod.key, node=result.destinations[pod.uid])
        for pod in cluster.evictable.residents.on(cluster.tables.ledger.rows[name])
        if pod.uid in result.destinations
    )
    return replace(outcome, moves=tuple(moves))


def _summary(result: Consolidation, saving: float | None) -> str:
    if not result.removed:
        return "No node can be removed."
    text = f"{len(result.removed)} of {pluralize(len(result.utilization), 'node')} can be removed"
    if result.destinations:
        text += f" by moving {pluralize(len(result.destinations), 'pod')}"
    if result.added:
        text += f", after adding {pluralize(len(result.added), 'node')}"
    return f"{text}." if saving is None else f"{text}. This saves {format_price(saving)} per hour."


def _missing_pods(found: DecodedInput) -> Iterator[InputProblem]:
    if found.nodes and not found.pods:
        message = (
            "No running pod was read, so every node looks empty. "
            "Add the output of `kubectl get pods -A -o json` to the input."
        )
        yield InputProblem(source="", object="", message=message, is_blocking=True)


def _notes(found: DecodedInput, result: Consolidation, saving: float | None) -> Iterator[str]:
    if not found.groups:
        yield (
            "No node group was given or discovered: name the pool label with --group-by-label, "
            "or pass a NodeGroups file with --groups."
        )
    if saving is None:
        yield "To see the saving, set `price` for each group in a NodeGroups file."
    if result.destinations and not found.budgets:
        yield "The input has no PodDisruptionBudget, so none was applied."
