"""Compares the prediction for each pod with what the cluster has done and reported."""

from collections.abc import Callable, Container, Iterable, Mapping, Sequence

from msgspec.structs import replace

from springtide.apps.why.causes.explainer import PodExplainer
from springtide.apps.why.causes.reported_warnings import ReportedWarning, newest_warning
from springtide.apps.why.report import (
    JobWhy,
    PodWhy,
)
from springtide.apps.why.selection.pod_selection import SelectedPod
from springtide.apps.why.wording.pod_status import (
    with_stall,
)
from springtide.engine.explain.changes import ChangeKind
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.scale_up_status import ScaleUpStatus
from springtide.model.step import Step
from springtide.state.checks.completeness import is_complete
from springtide.state.checks.pods import has_hidden_request
from springtide.state.evaluation import Evaluation
from springtide.state.timeline.steps import PodPrediction


def doubted_pods(
    evaluation: Evaluation,
    pods: Sequence[Pod],
    entries: Mapping[str, PodWhy],
    explainer: PodExplainer,
    pod_problems: Sequence[InputProblem],
) -> dict[str, ReportedWarning]:
    """Return by key the newest warning on each of these unscheduled pods whose answer is incomplete."""
    if is_complete((*pod_problems, *evaluation.problems)):
        return {}
    warnings = {}
    for pod in pods:
        with_rejection = entries[pod.key].fits or explainer.has_gap(pod)
        warning = newest_warning(evaluation, [pod], with_rejection=with_rejection)
        if warning and explainer.is_unevaluated(pod):
            warnings[pod.key] = warning
    return warnings


def with_warning(entry: PodWhy, warning: ReportedWarning) -> PodWhy:
    """Return an incomplete entry with the pod's newest warning, against which no room is claimed."""
    if entry.fits:
        text = f"It may not start. {warning.sentence_after()}"
        return replace(entry, answer=text, chain=text)
    if quoted := warning.sentence_after(entry.answer):
        return replace(entry, answer=f"{entry.answer} {quoted}", chain=f"{entry.chain} {quoted}")
    return entry


def stalled_pods(
    evaluation: Evaluation,
    pods: Sequence[SelectedPod],
    entries: Mapping[str, PodWhy],
    verdicts: Sequence[JobWhy],
    waits_for_room: Callable[[Sequence[Pod]], Iterable[Pod]],
    *,
    doubted: Container[str],
) -> dict[str, PodWhy]:
    """Return the entries of the pods whose next step is overdue, by their job's verdict if it has one."""
    on_time = {pod for job in verdicts if not job.overdue for pod in job.pending}
    stalled, refused = {}, []
    for pod in (item.pod for item in pods if item.pod.key not in on_time):
        entry, steps = entries[pod.key], evaluation.steps
        stall = steps.stall(pod, _prediction(entry, evaluation.decoded.scale_ups))
        forecast = evaluation.gang_forecast.pods.get(pod.uid)
        if stall is None and (is_unplaced(entry) or (forecast and forecast.is_promised)):
            stall = steps.leaving([pod])
        if stall:
            is_doubted = pod.key in doubted or has_hidden_request(pod)
            stalled[pod.key] = with_stall(entry, stall, is_doubted=is_doubted)
            if stall.step is Step.ADD_NODE and pod.gang_links:
                refused.append(pod)
    # An autoscaler is right to refuse a node to one pod of a gang that it cannot complete.
    for pod in waits_for_room(refused) if refused else ():
        del stalled[pod.key]
    return stalled


def _prediction(entry: PodWhy, scale_ups: Mapping[str, ScaleUpStatus]) -> PodPrediction:
    first = next((item for item in entry.changes if item.kind is ChangeKind.ADD_NODE), None)
    if first:
        return PodPrediction(group=first.subject, is_upcoming=not first.after)
    limited = entry.obstacle.group if entry.obstacle else ""
    has_failed = limited in scale_ups and scale_ups[limited].failure
    return PodPrediction(fits=entry.fits, group=limited if has_failed else None)


def is_unplaced(entry: PodWhy) -> bool:
    """Return whether the pods fit neither an existing node nor a new one."""
    return entry.obstacle is not None and all(
        change.kind is not ChangeKind.ADD_NODE for change in entry.changes
    )
