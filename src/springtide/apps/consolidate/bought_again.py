"""Finds the nodes that `plan` would buy again, although no move can give them to a pending pod."""

from collections import Counter
from collections.abc import Iterator, Sequence

from springtide.apps.plan.move_search import components, is_like
from springtide.apps.plan.moves import Moves, added_nodes, narrowed
from springtide.apps.plan.run import PlanRequest, plan_input, solve
from springtide.base.clock import Clock
from springtide.edge.machine import SeededRng
from springtide.engine.explain.tolerations import (
    describe_condition,
    missing_tolerations,
    tolerating_all,
)
from springtide.engine.gang_planning.tally import is_met
from springtide.engine.placement.account import by_falling_size
from springtide.engine.scaledown.inputs import ScaleDownInput
from springtide.engine.scaledown.results import Unremovable, UnremovableReason
from springtide.engine.scaledown.reuse import EmptiedNodes, workload
from springtide.engine.scaleup.plan_types import ScaleUpPlan
from springtide.engine.templates.sanitize import is_condition_taint
from springtide.model.gang import Gang
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.state.cluster_state import ClusterState
from springtide.state.evaluation import Evaluation
from springtide.state.usage.availability import (
    blocking_condition,
    is_being_removed,
    is_cordoned,
    is_down,
)


def closed_nodes(
    cluster: ScaleDownInput, waiting: Sequence[Pod], now_s: float
) -> dict[str, Unremovable]:
    """Return the nodes that a `waiting` pod fits once they are empty and take pods again."""
    tables, ledger = cluster.tables, cluster.tables.ledger
    closed = {
        node.name: workload(cluster, node.name, now_s)
        for node in map(ledger.nodes.__getitem__, ledger.rows.values())
        if (is_down(node) or is_cordoned(node) or blocking_condition(node))
        and not is_being_removed(node)
    }
    needed: dict[str, Unremovable] = {}
    examples = {cluster.classifier.classify(pod): pod for pod in waiting if closed}
    overlay = Overlay(ledger)
    with overlay.trial():
        EmptiedNodes(evicted=closed).apply(overlay)
        for pod in examples.values():
            tolerant = cluster.classifier.classify(tolerating_all(pod))
            for name in closed.keys() - needed.keys():
                row = ledger.rows[name]
                missing = missing_tolerations(pod, ledger.nodes[row])
                is_temporary = all(map(is_condition_taint, missing))
                if missing and is_temporary and tables.fit(tolerant, row):
                    detail = f"it is {describe_condition(missing)}"
                    needed[name] = Unremovable(UnremovableReason.CLOSED, pod, detail=detail)
    return needed


def unmet_gangs(evaluation: Evaluation, clock: Clock) -> list[Gang]:
    """Return the gangs that have all their pods, and that no scale-up completes."""
    state, request = evaluation.plannable, PlanRequest(policies=evaluation.policies)
    uids = (pod.uid for gang in state.snapshot.gangs if is_met(gang, ()) for pod in gang.pods)
    alone = narrowed(state, uids, {sized.group.name for sized in state.snapshot.groups})
    solved = solve(
        evaluation.decoded,
        alone,
        request,
        clock=clock,
        rng=SeededRng(0),
        verifies=False,
        explains=False,
    )
    return [outcome.gang for outcome in solved.plan.gangs if not outcome.is_met]


class SpareNodes:
    """Plans the components whose pods compete, for which a packing may need spare nodes.

    That takes long, so each is planned only once one of its nodes is found to be removable.
    """

    def __init__(
        self, evaluation: Evaluation, cluster: ScaleDownInput, moves: Moves, clock: Clock
    ) -> None:
        self._evaluation, self._cluster, self._moves = evaluation, cluster, moves
        self._clock, self._request = clock, PlanRequest(policies=evaluation.policies)
        inputs = plan_input(evaluation.plannable, self._request, clock)
        self._unplanned = [
            part
            for part in components(evaluation, inputs, cluster)
            if len(set(map(inputs.classifier.classify, part.pending))) > 1
        ]

    def like(self, removed: Sequence[str]) -> Iterator[tuple[str, Unremovable]]:
        """Yield the nodes of the kinds that are added. The ledger must hold no pending pod."""
        cluster, shrinking = self._cluster, {self._cluster.group_of[name] for name in removed}
        for part in list(self._unplanned):
            groups = {sized.group.name: sized for sized in part.groups}
            if shrinking.isdisjoint(groups):
                continue
            self._unplanned = [other for other in self._unplanned if other is not part]
            state = narrowed(self._evaluation.plannable, (pod.uid for pod in part.pending), groups)
            plan = self._plan(state)
            added = added_nodes(plan)
            if added and self._moves.emptied and not self._moves.groups.isdisjoint(groups):
                added = Counter(self._moves.still_added(plan, state, self._plan))
            largest = by_falling_size(part.pending, cluster.devices)[0]
            wanted = Unremovable(UnremovableReason.WANTED, largest)
            for name, group in cluster.group_of.items():
                if group in groups and any(is_like(cluster, name, groups[new]) for new in +added):
                    yield name, wanted

    def _plan(self, state: ClusterState) -> ScaleUpPlan:
        decoded = self._evaluation.decoded
        return solve(
            decoded, state, self._request, clock=self._clock, rng=SeededRng(0), explains=False
        ).plan
