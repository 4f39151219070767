"""Chooses the nodes to empty for the pods that wait.

The rules of consolidation say which nodes can be emptied. The planner says whether that helps: it
plans the components on the nodes as they are, and again those that the moves change.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import cache
from math import inf
from typing import Final

from msgspec.structs import replace

from springtide.apps.plan.moves import Moves, Planner, added_nodes, narrowed
from springtide.base.selectors.index import SelectorSet
from springtide.engine.placement.account import Account, class_size
from springtide.engine.placement.classes import PodClass
from springtide.engine.scaledown.emptying import NodeDemand, NodeEmptier
from springtide.engine.scaledown.inputs import ScaleDownInput
from springtide.engine.scaledown.reuse import EmptiedNodes
from springtide.engine.scaleup.components import part_of, split_input, with_parts
from springtide.engine.scaleup.plan_types import PlanInput, ScaleUpPlan, SizedGroup
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.node_labels import INSTANCE_TYPE
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.state.cluster_state import ClusterState
from springtide.state.evaluation import Evaluation
from springtide.state.gang_policies.gang_fit import uses_policies
from springtide.state.removal_blockers import RemovalBlockers
from springtide.state.reporting.upcoming import upcoming_names

_ROUNDS_MAX: Final = 4


def search_moves(
    evaluation: Evaluation,
    priced: ClusterState,
    emptier: NodeEmptier,
    usable: Mapping[PodClass, Sequence[str]],
    *,
    inputs: PlanInput,
    planner: Planner,
    packed: ScaleUpPlan | None = None,
) -> Moves:
    """Return the moves that give pending pods some of their `usable` nodes.

    The groups of `priced` have list prices, which compare the plans but do not steer them.
    """
    cluster, classify = emptier.cluster, priced.classifier.classify
    blocked = set(filter(emptier.is_blocked, {name for names in usable.values() for name in names}))
    usable = {
        pod_class: [name for name in names if name not in blocked]
        for pod_class, names in usable.items()
        if not blocked.issuperset(names)
    }
    if not usable:
        return Moves()
    parts = components(evaluation, inputs, cluster)
    parts = [part for part in parts if any(classify(pod) in usable for pod in part.pending)]
    groups = frozenset(sized.group.name for part in parts for sized in part.groups)
    uids = [pod.uid for part in parts for pod in part.pending]
    before = (
        part_of(packed, *parts) if packed else planner(narrowed(evaluation.plannable, uids, groups))
    )
    state = narrowed(priced, uids, groups)
    search = _MoveSearch(
        evaluation, state, emptier, usable, planner=planner, before=before, parts=parts
    )
    return search.run()


def components(
    evaluation: Evaluation, inputs: PlanInput, cluster: ScaleDownInput
) -> Sequence[PlanInput]:
    """Return the parts of the input that can be planned alone."""
    # Gang policies have rules between jobs that components do not know.
    if uses_policies(evaluation.decoded, evaluation.plannable):
        return [inputs]
    return split_input(inputs, cluster.scoring)


def is_like(cluster: ScaleDownInput, name: str, sized: SizedGroup) -> bool:
    """Return whether a node is of the kind that a group adds, in whatever zone."""
    ledger, template = cluster.tables.ledger, sized.template
    assert isinstance(template, NodeTemplate)
    instance_type = ledger.nodes[ledger.rows[name]].labels.get(INSTANCE_TYPE)
    return cluster.group_of.get(name) == sized.group.name or (
        instance_type is not None and instance_type == template.node.labels.get(INSTANCE_TYPE)
    )


class _MoveSearch:
    """Compares the plans for the pending pods of a state, before and after moves."""

    def __init__(
        self,
        evaluation: Evaluation,
        state: ClusterState,
        emptier: NodeEmptier,
        usable: Mapping[PodClass, Sequence[str]],
        *,
        planner: Planner,
        before: ScaleUpPlan,
        parts: Sequence[PlanInput],
    ) -> None:
        self._evaluation = evaluation
        self._state = state
        self._emptier = emptier
        self._usable = usable
        self._planner = planner
        self._cluster = emptier.cluster
        self._ledger = state.snapshot.ledger
        self._overlay = Overlay(self._ledger)
        self._groups = {sized.group.name: sized for sized in state.snapshot.groups}
        self._before = before
        self._parts = parts

    def run(self) -> Moves:
        options, now_s = self._emptier.options, self._emptier.now_s
        with self._overlay.trial():
            blockers = RemovalBlockers(
                self._evaluation, self._cluster, options, now_s, self._overlay, removes=False
            )
            return self._search(blockers)

    def _search(self, blockers: RemovalBlockers) -> Moves:
        """Return the moves. The ledger must hold the pending pods that fit."""
        pending, held = self._state.snapshot.pending, self._ledger.holdings
        settled = {pod.uid for pod, _ in self._before.on_existing if pod.uid in held}
        for gang in self._state.snapshot.gangs:
            if not settled.issuperset(pod.uid for pod in gang.pods):
                settled.difference_update(pod.uid for pod in gang.pods)
        waiting = [pod for pod in pending if pod.uid not in settled]
        demands, cordoned = list(self._demands(waiting)), set[str]()
        # Repeat until the plan uses exactly the nodes that were emptied or cordoned for it.
        for _ in range(_ROUNDS_MAX if demands else 0):
            emptied = self._emptier.empty(demands, blockers.of, cordoned)
            if not emptied.evicted:
                break
            parts = [part for part in self._parts if self._is_changed(part, emptied)]
            uids = {pod.uid for part in parts for pod in part.pending} - settled
            groups = frozenset(sized.group.name for part in parts for sized in part.groups)
            planned = self._plan_after(emptied, uids, groups)
            after = with_parts(self._before, ((part, part_of(planned, part)) for part in parts))
            starting = self._starting(after, emptied)
            used = [name for name in emptied.evicted if name in starting]
            if not used or not self._is_better(after, waiting):
                break
            others = starting.keys() - used
            if len(used) == len(emptied.evicted) and cordoned == others:
                holdings = [*emptied.holdings, *(held[uid] for uid in sorted(settled))]
                return Moves(
                    emptied=emptied.evicted,
                    starting=starting,
                    wanted=self._wanted(after),
                    affected=frozenset(uids),
                    groups=groups,
                    change=replace(emptied, holdings=holdings),
                )
            demands, cordoned = [NodeDemand(used, len(used))], others
        return Moves(wanted=self._wanted(self._before))

    def _demands(self, waiting: Sequence[Pod]) -> Iterator[NodeDemand]:
        """Yield the nodes that each class should rather have than what the plan has for it."""
        classify, bought = self._state.classifier.classify, dict(self._bought(self._before))
        placed = {pod.uid for pod, _ in self._before.placements}
        gangs = self._state.snapshot.gangs
        in_domains = {pod.uid for gang in gangs if gang.topology for pod in gang.pods}
        by_class: dict[PodClass, list[Pod]] = {}
        is_worth = cache(self._is_worth)
        for pod in sorted(waiting, key=lambda pod: -pod.spec.priority):
            needs_node = pod.uid in bought or pod.uid not in placed
            if needs_node and classify(pod) in self._usable and not self._evaluation.blocker(pod):
                by_class.setdefault(classify(pod), []).append(pod)
        for pod_class, pods in by_class.items():
            groups = {bought.get(pod.uid, "") for pod in pods}
            needs_devices = bool(class_size(pod_class)[0] or pod_class.device_requests)
            nodes = [
                name
                for name in self._usable[pod_class]
                if not self._emptier.is_empty(name)
                and any(is_worth(name, group, needs_devices=needs_devices) for group in groups)
            ]
            # Only the planner knows in which domain a gang fits.
            if nodes:
                yield NodeDemand(nodes, len(nodes if pods[0].uid in in_domains else pods))

    def _is_worth(self, name: str, group: str, *, needs_devices: bool) -> bool:
        """Return false if a node is better removed than given to a pod, for which a `group` grows."""
        if group and is_like(self._cluster, name, self._groups[group]):
            return True
        price = self._groups[group].group.price if group else None
        is_dearer = self._cluster.price_of(name) > (inf if price is None else price)
        return not is_dearer and (needs_devices or not self._emptier.has_devices(name))

    def _is_changed(self, part: PlanInput, emptied: EmptiedNodes) -> bool:
        """Return false only if a component's pods have no tie to the moved pods or their nodes."""
        tables, rules_of = self._cluster.tables, self._cluster.scoring.rule_selectors
        rows = {
            self._ledger.rows[name] for name in (*emptied.evicted, *emptied.destinations.values())
        }
        runs = self._state.classifier.classify_runs(part.pending)
        for pod_class in {pod_class for pod_class, _ in runs}:
            if pod_class.quota_namespace or tables.reads_other_nodes(pod_class):
                return True
            if not rows.isdisjoint(Account(tables, pod_class).usable_rows()):
                return True
        pending = [pods[0] for _, pods in runs]
        moved = [pod for pods in emptied.evicted.values() for pod in pods]
        for owners, others in ((pending, moved), (moved, pending)):
            selectors = SelectorSet(selector for pod in owners for selector, _ in rules_of(pod))
            if not all(selectors.ignores(pod.labels) for pod in others):
                return True
        return False

    def _plan_after(
        self, emptied: EmptiedNodes, uids: Collection[str], groups: Collection[str]
    ) -> ScaleUpPlan:
        with self._overlay.trial():
            self._overlay.release_all(sorted(self._ledger.holdings.keys() & uids))
            emptied.apply(self._overlay)
            return self._planner(narrowed(self._evaluation.plannable, uids, groups))

    def _starting(self, after: ScaleUpPlan, emptied: EmptiedNodes) -> dict[str, list[Pod]]:
        """Return by node the pods that start on emptied nodes, and the rest of their gangs."""
        placed = [pair for pair in after.on_existing if not self._evaluation.blocker(pair[0])]
        uids = {pod.uid for pod, name in placed if name in emptied.evicted}
        for gang in self._state.snapshot.gangs:
            if not uids.isdisjoint(pod.uid for pod in gang.pods):
                uids.update(pod.uid for pod in gang.pods)
        starting: dict[str, list[Pod]] = {}
        for pod, name in placed:
            if pod.uid in uids:
                starting.setdefault(name, []).append(pod)
        return starting

    def _is_better(self, after: ScaleUpPlan, waiting: Sequence[Pod]) -> bool:
        """Return whether the same pods and more start, or the same ones for less."""
        placed_before = {pod.uid for pod, _ in self._before.placements}
        placed_before.intersection_update(pod.uid for pod in waiting)
        placed_after = {pod.uid for pod, _ in after.placements}
        placed_after.intersection_update(pod.uid for pod in waiting)
        if placed_after == placed_before:
            return self._cost(after) < self._cost(self._before)
        return placed_after > placed_before

    def _cost(self, plan: ScaleUpPlan) -> tuple[float, int]:
        added = added_nodes(plan)
        prices = ((self._groups[name].group.price or 0.0) * n for name, n in added.items())
        return round(sum(prices), 6), added.total()

    def _bought(self, plan: ScaleUpPlan) -> Iterator[tuple[str, str]]:
        """Yield the UID of each pod on a node that is still to be requested, with its group."""
        upcoming = upcoming_names(self._state.snapshot.groups)
        for step in plan.steps:
            for node in step.nodes:
                if node.name not in upcoming:
                    yield from ((pod.uid, step.group.name) for pod in node.pods)

    def _wanted(self, plan: ScaleUpPlan) -> dict[str, Pod]:
        pods, classify = self._state.snapshot.pending, self._state.classifier.classify
        bought = dict(self._bought(plan))
        examples = {(classify(pod), bought[pod.uid]): pod for pod in pods if pod.uid in bought}
        return {
            name: pod
            for (pod_class, group), pod in examples.items()
            for name in self._usable.get(pod_class, ())
            if is_like(self._cluster, name, self._groups[group])
        }
