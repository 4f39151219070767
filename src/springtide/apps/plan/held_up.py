"""Repeats who has not done their part. Only a provisioner that fails speaks against a plan."""

from typing import Final

from springtide.base.formatting import pluralize
from springtide.engine.scaleup.plan_types import ScaleUpPlan
from springtide.model.problem import InputProblem
from springtide.model.step import Stall
from springtide.state.evaluation import Evaluation
from springtide.state.pod_owners import workload_name
from springtide.state.reporting.upcoming import upcoming_names
from springtide.state.timeline.steps import Prediction

NOTES_MAX: Final = 2


def held_up(evaluation: Evaluation, plan: ScaleUpPlan) -> tuple[list[InputProblem], list[str]]:
    """Return the problems and the notes. Each names one job that an actor holds up."""
    snapshot = evaluation.state.snapshot
    upcoming, fits = upcoming_names(snapshot.groups), Prediction(fits=True)
    predictions = {pod.key: fits for pod, _ in plan.on_existing}
    for step in plan.steps:
        for node in step.nodes:
            prediction = Prediction(group=step.group.name, is_upcoming=node.name in upcoming)
            predictions |= {pod.key: prediction for pod in node.pods}
    by_actor: dict[tuple[str, bool], dict[str, Stall]] = {}
    for pod in snapshot.pending:
        if stall := evaluation.steps.stall(pod, predictions.get(pod.key, Prediction())):
            is_blocking = stall.has_failed and stall.step.role == "Provisioner"
            jobs = by_actor.setdefault((stall.actor, is_blocking), {})
            jobs.setdefault(workload_name(pod), stall)
    problems, notes = [], []
    for (_, is_blocking), jobs in by_actor.items():
        job, stall = next(iter(jobs.items()))
        others = (
            f" It also holds up {pluralize(len(jobs) - 1, 'other job')}." if len(jobs) > 1 else ""
        )
        if is_blocking:
            message = f"{stall.describe()}. {stall.remedy}{others}"
            problems.append(InputProblem(source="", object=job, message=message, is_blocking=True))
        else:
            notes.append(f"{job.replace('/', ' ', 1)} is held up: {stall.describe()}.{others}")
    return problems, notes[:NOTES_MAX]
