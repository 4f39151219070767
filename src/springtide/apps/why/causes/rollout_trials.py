"""Finds where the new pods of a rollout would go if its old pods were gone."""

from collections.abc import Sequence
from functools import cached_property
from typing import NamedTuple

from springtide.apps.why.causes.job_plan import JobPlanner
from springtide.apps.why.selection.job_selection import SelectedJob
from springtide.apps.why.selection.waiting import unscheduled_jobs, with_scheduled
from springtide.base.clock import Clock
from springtide.engine.placement.schedulable import fill_nodes
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.state.evaluation import Demand, Evaluation, evaluate
from springtide.state.workload_demand import earlier_revisions, without_pods


class Trial(NamedTuple):
    """The cluster `after` this many `old_pods` of a rollout are gone, and its planner."""

    old_pods: int
    after: Evaluation
    planner: JobPlanner


class RolloutTrials:
    """Rollouts whose new pods fit the room of their own old ones share one trial.

    The new pod of one may take the room of another's old pod, but it then frees as much in turn.
    """

    def __init__(self, evaluation: Evaluation, clock: Clock) -> None:
        self._evaluation = evaluation
        self._clock = clock

    def of(self, job: SelectedJob) -> Trial:
        if old := self._swapping.get(job.label):
            return Trial(len(old), *self._shared)
        old_pods, after = self._evaluation.without_old_pods(job.label, job.pods)
        return Trial(old_pods, after, JobPlanner(after, self._clock, None))

    @cached_property
    def _shared(self) -> tuple[Evaluation, JobPlanner]:
        busy, old = self._evaluation, [pod for pods in self._swapping.values() for pod in pods]
        given = without_pods(busy.given, old)
        after = evaluate(given, busy.policies, scope=busy.scope, demand=Demand.RELEVANT)
        return after, JobPlanner(after, self._clock, None)

    @cached_property
    def _swapping(self) -> dict[str, Sequence[Pod]]:
        """Return by label the old pods of those rollouts. A manifest has steps of its own."""
        decoded, state = self._evaluation.decoded, self._evaluation.plannable
        applied = {rollout.label for rollout in decoded.rollouts}
        overlay, found = Overlay(state.snapshot.ledger), dict[str, Sequence[Pod]]()
        for job in with_scheduled(unscheduled_jobs(state.snapshot.pending), decoded.pods):
            if job.label in applied or not (old := earlier_revisions(job.kind, job.pods)):
                continue
            pending = [pod for pod in job.pods if not pod.node_name]
            with overlay.trial():
                overlay.release_all([pod.uid for pod in old if pod.uid in overlay.ledger.holdings])
                if not fill_nodes(pending, state.tables, overlay, state.classifier).unplaced:
                    found[job.label] = old
        return found
