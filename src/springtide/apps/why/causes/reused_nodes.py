"""The share of a job or a pod in the moves that `plan` recommends."""

from collections.abc import Collection, Sequence
from functools import cached_property
from typing import TYPE_CHECKING

from springtide.apps.plan.report import ReusedNode
from springtide.apps.plan.run import PlanRequest, recommend
from springtide.apps.why.report import PodWhy
from springtide.apps.why.selection.job_selection import SelectedJob
from springtide.apps.why.wording.compose import with_moves
from springtide.base.clock import Clock
from springtide.engine.explain.changes import PodMove
from springtide.engine.explain.moves import suggested_moves
from springtide.model.pod import Pod
from springtide.state.evaluation import Evaluation, evaluate

if TYPE_CHECKING:
    from springtide.apps.plan.moves import Moves


class ReusedNodes:
    """Searches for moves when the first of the `jobs` needs room, unless they are `known`."""

    def __init__(
        self,
        evaluation: Evaluation,
        jobs: Sequence[SelectedJob],
        clock: Clock,
        now_s: float,
        known: Sequence[ReusedNode] | None,
    ) -> None:
        self._evaluation = evaluation
        self._jobs = jobs
        self._clock = clock
        self._now_s = now_s
        self._known = known

    def nodes_for(self, pods: Sequence[Pod]) -> tuple[ReusedNode, ...]:
        """Return the nodes on which any of these pods starts, if one of them is to be emptied."""
        keys = {pod.key for pod in pods}
        nodes = tuple(node for node in self._nodes if not keys.isdisjoint(node.starting))
        return nodes if any(node.evicted for node in nodes) else ()

    @cached_property
    def _nodes(self) -> Sequence[ReusedNode]:
        if self._known is not None:
            return self._known
        keys = {pod.key for job in self._jobs for pod in job.pods}
        moves = _recommend(self._evaluation, keys, self._clock, self._now_s)
        return moves.nodes if moves else ()


def with_moves_first(entry: PodWhy, evaluation: Evaluation, clock: Clock, now_s: float) -> PodWhy:
    """If a node is to be emptied for a pod, put that in place of the pod's own moves, and first."""
    if (moves := _recommend(evaluation, entry.pods, clock, now_s)) is None:
        return entry
    destinations = moves.change.destinations
    for name, pods in moves.emptied.items():
        if any(pod.key in entry.pods for pod in moves.starting[name]):
            moved = (pod for pod in pods if pod.uid in destinations)
            steps = (PodMove(pod=p, source=name, destination=destinations[p.uid]) for p in moved)
            return with_moves(entry, suggested_moves(tuple(steps), name))
    return entry


def _recommend(
    evaluation: Evaluation, keys: Collection[str], clock: Clock, now_s: float
) -> Moves | None:
    if evaluation.decoded.capacity_buffers:
        # A job need not wait for a buffer, but a moved pod must leave it its room.
        evaluation = evaluate(evaluation.given, evaluation.policies, scope=None)
    asked = [pod for pod in evaluation.plannable.snapshot.pending if pod.key in keys]
    request = PlanRequest(policies=evaluation.policies, now_s=now_s)
    return recommend(evaluation, request, clock=clock, asked=asked)
