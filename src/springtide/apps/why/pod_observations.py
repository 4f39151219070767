"""Compares the prediction for each pod with what the cluster has done and reported."""

from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from springtide.apps.why.causes.reported_warnings import ReportedWarning, newest_warning
from springtide.apps.why.pod_predictions import PodPredictions, is_unplaced
from springtide.apps.why.question import Question
from springtide.apps.why.report import JobWhy, PodWhy
from springtide.apps.why.selection.waiting import whole_jobs
from springtide.apps.why.wording.pod_status import with_stall
from springtide.engine.explain.changes import ChangeKind
from springtide.model.pod import Pod
from springtide.model.scale_up_status import ScaleUpStatus
from springtide.model.step import Stall, Step
from springtide.state.checks.completeness import is_complete
from springtide.state.checks.pods import has_hidden_request
from springtide.state.pod_owners import workload_name
from springtide.state.timeline.steps import PodPrediction


class PodObservations:
    """The final `entries` of a question's pods by their keys, and the `problems` of those that wait."""

    def __init__(
        self, question: Question, predictions: PodPredictions, verdicts: Sequence[JobWhy]
    ) -> None:
        self._question = question
        self._evaluation = question.evaluation
        self._predictions = predictions
        self._warnings = self._warnings_by_pod()
        self._stalls = self._stalls_by_pod(verdicts)
        self.entries = {item.pod.key: self._entry(item.pod) for item in question.pods}
        self.problems = predictions.problems
        if self._stalls:
            # Their answers already quote what speaks against them.
            problems = predictions.check(question.unscheduled, question.job_pods, self._stalls)
            self.problems = list(problems)

    def _entry(self, pod: Pod) -> PodWhy:
        entry, warning = self._predictions.entries[pod.key], self._warnings.get(pod.key)
        if stall := self._stalls.get(pod.key):
            entry = with_stall(entry, stall, is_doubted=bool(warning) or has_hidden_request(pod))
        return _with_warning(entry, warning) if warning else entry

    def _warnings_by_pod(self) -> dict[str, ReportedWarning]:
        """Return the newest warning on each unscheduled pod whose answer is incomplete."""
        if is_complete((*self._predictions.problems, *self._evaluation.problems)):
            return {}
        explainer, warnings = self._question.explainer, {}
        for pod in self._question.unscheduled:
            with_rejection = self._predictions.entries[pod.key].fits or explainer.has_gap(pod)
            warning = newest_warning(self._evaluation, [pod], with_rejection=with_rejection)
            if warning and explainer.is_unevaluated(pod):
                warnings[pod.key] = warning
        return warnings

    def _stalls_by_pod(self, verdicts: Sequence[JobWhy]) -> dict[str, Stall]:
        """Return the steps that are overdue. A pod is on time if its job's verdict says so."""
        question = self._question
        on_time = {pod for job in verdicts if not job.overdue for pod in job.pending}
        # A brief list shows nothing of a pod that its queue holds, and has failed with it anyway.
        omits_held = question.request.is_brief and bool(question.waiting)
        stalls, refused = {}, []
        for pod in (item.pod for item in question.pods):
            if pod.key in on_time or (omits_held and self._evaluation.state.holds(pod)):
                continue
            if stall := self._stall(pod):
                stalls[pod.key] = stall
                if stall.step is Step.ADD_NODE and pod.gang_links:
                    refused.append(pod)
        # An autoscaler is right to refuse a node to one pod of a gang that it cannot complete.
        for pod in self._waiting_for_room(refused) if refused else ():
            del stalls[pod.key]
        return stalls

    def _stall(self, pod: Pod) -> Stall | None:
        evaluation, entry = self._evaluation, self._predictions.entries[pod.key]
        if stall := evaluation.steps.stall(pod, _prediction(entry, evaluation.decoded.scale_ups)):
            return stall
        forecast = evaluation.gang_forecast.pods.get(pod.uid)
        if is_unplaced(entry) or (forecast and forecast.is_promised):
            return evaluation.steps.leaving([pod])
        return None

    def _waiting_for_room(self, pods: Sequence[Pod]) -> Iterator[Pod]:
        """Yield those pods whose job starts once others have left, and not by new nodes alone."""
        from springtide.apps.why.pod_jobs import causes_of  # noqa: PLC0415 - slow to load

        jobs = whole_jobs(self._evaluation.decoded, set(map(workload_name, pods)))
        causes = causes_of(self._question, jobs)
        waiting = {label for label, cause in causes.items() if cause.awaits_leaving_pods}
        return (pod for pod in pods if workload_name(pod) in waiting)


def _with_warning(entry: PodWhy, warning: ReportedWarning) -> PodWhy:
    """Return an incomplete entry with the pod's newest warning, against which no room is claimed."""
    if entry.fits:
        text = f"It may not start. {warning.sentence_after()}"
        return replace(entry, answer=text, chain=text)
    if quoted := warning.sentence_after(entry.answer):
        return replace(entry, answer=f"{entry.answer} {quoted}", chain=f"{entry.chain} {quoted}")
    return entry


def _prediction(entry: PodWhy, scale_ups: Mapping[str, ScaleUpStatus]) -> PodPrediction:
    first = next((item for item in entry.changes if item.kind is ChangeKind.ADD_NODE), None)
    if first:
        return PodPrediction(group=first.subject, is_upcoming=not first.after)
    limited = entry.obstacle.group if entry.obstacle else ""
    has_failed = limited in scale_ups and scale_ups[limited].failure
    return PodPrediction(fits=entry.fits, group=limited if has_failed else None)
