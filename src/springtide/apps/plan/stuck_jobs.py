"""Repeats who has not done their part. Only a provisioner that fails speaks against a plan."""

from typing import Final, NamedTuple

from msgspec.structs import replace

from springtide.base.formatting import pluralize
from springtide.engine.scaleup.plan_types import ScaleUpPlan
from springtide.model.problem import InputProblem
from springtide.model.step import Stall
from springtide.state.evaluation import Evaluation
from springtide.state.pod_owners import workload_name
from springtide.state.reporting.upcoming import upcoming_names
from springtide.state.timeline.steps import PodPrediction

NOTES_MAX: Final = 2


class StuckJobs(NamedTuple):
    """Each problem and note names one job that an actor holds up. `caveat` follows the plan's summary."""

    problems: list[InputProblem]
    notes: list[str]
    caveat: str


def stuck_jobs(evaluation: Evaluation, plan: ScaleUpPlan) -> StuckJobs:
    predictions = _predictions(evaluation, plan)
    by_actor: dict[tuple[str, bool, bool], dict[str, Stall]] = {}
    unserved = 0
    for pod in evaluation.state.snapshot.pending:
        if stall := evaluation.steps.stall(pod, predictions.get(pod.key, PodPrediction())):
            has_refused = stall.has_failed and not stall.is_predicted
            is_blocking = has_refused and stall.step.role == "Provisioner"
            jobs = by_actor.setdefault((stall.actor, is_blocking, stall.needs_companion), {})
            jobs.setdefault(workload_name(pod), stall)
            if stall.needs_companion:
                unserved += 1
    problems: list[InputProblem] = []
    notes: list[str] = []
    for (_, is_blocking, needs_companion), jobs in by_actor.items():
        job, stall = next(iter(jobs.items()))
        others = (
            f" It also blocks {pluralize(len(jobs) - 1, 'other job')}." if len(jobs) > 1 else ""
        )
        note = f"{job.replace('/', ' ', 1)} is stuck: {stall.describe()}.{others}"
        if is_blocking:
            message = f"{stall.describe()}. {stall.remedy}{others}"
            problems.append(InputProblem(source="", object=job, message=message, is_blocking=True))
        elif needs_companion:
            # It explains the caveat, so it must not be cut.
            notes.insert(0, f"{note} {stall.remedy}")
        else:
            notes.append(note)
    caveat = ""
    if unserved:
        pods = pluralize(unserved, "pod")
        caveat = f"Without companion mode, the cluster's autoscaler will not add a node for {pods}."
    return StuckJobs(problems, notes[:NOTES_MAX], caveat)


def _predictions(evaluation: Evaluation, plan: ScaleUpPlan) -> dict[str, PodPrediction]:
    snapshot = evaluation.state.snapshot
    upcoming, fits = upcoming_names(snapshot.groups), PodPrediction(fits=True)
    predictions = {pod.key: fits for pod, _ in plan.on_existing}
    for step in plan.steps:
        for node in step.nodes:
            prediction = PodPrediction(
                group=step.group.name, is_upcoming=node.name in upcoming, apparent_room=""
            )
            predictions |= {pod.key: prediction for pod in node.pods}
    for key, node_text in evaluation.steps.autoscalers.stock.apparent_room(plan).items():
        predictions[key] = replace(predictions[key], apparent_room=node_text)
    return predictions
