"""Explains jobs to a user who may read only their namespace, from what the cluster reports there.

Nothing is predicted without the nodes and the other namespaces, so no job is said to start.
"""

import re
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from springtide.apps.why.answer import job_report
from springtide.apps.why.causes.job_status import JobStatuses
from springtide.apps.why.causes.scheduled_jobs import ScheduledJobs
from springtide.apps.why.failing_jobs import failing_jobs
from springtide.apps.why.report import (
    CauseReport,
    JobWhy,
    PodWhy,
    State,
    Verdict,
    WaitingJobs,
    WhyReport,
)
from springtide.apps.why.request import WhyRequest
from springtide.apps.why.selection.job_selection import SelectedJob, new_pods
from springtide.apps.why.selection.pod_selection import SelectedPod, select_jobs, select_pods
from springtide.apps.why.selection.typed_names import resolve_names
from springtide.apps.why.selection.waiting import created, unscheduled_jobs
from springtide.apps.why.timeline import job_timeline
from springtide.apps.why.wording.advice import sentence
from springtide.apps.why.wording.demand import Demands, format_devices
from springtide.apps.why.wording.pod_status import describe_news, describe_status, with_stall
from springtide.model.kueue import Workload
from springtide.model.outlook import Outlook
from springtide.model.pod import Pod
from springtide.model.step import DelayKind, Stall
from springtide.model.timeline import quote
from springtide.state.evaluation import Demand, Evaluation, evaluate
from springtide.state.kueue.jobs import workload_finder
from springtide.state.pod_owners import PodOwners, top_name
from springtide.state.queues.admission import Queues
from springtide.state.scope import Scope
from springtide.state.timeline.steps import PodPrediction
from springtide.wire.documents import DecodedInput

_KINDS: Final = {
    State.DENIED: "PodDenied",
    State.GATED: "PodBlocked",
    State.NOMINATED: "PodBlocked",
}


class _Finding(NamedTuple):
    """Why a pod has no node. `kind` and `key` are as in `CauseReport`."""

    kind: str
    clause: str
    key: str = ""
    outlook: Outlook = Outlook.WAITING


_NOTHING: Final = _Finding("PodNotEvaluated", "nothing in its namespace reports an obstacle")


def explain_own_objects(decoded: DecodedInput, request: WhyRequest) -> WhyReport:
    """Return the report. Raises the errors of `run`."""
    return explain_own(decoded, evaluate_own(decoded, request), request)


def evaluate_own(decoded: DecodedInput, request: WhyRequest) -> Evaluation:
    scope = Scope(namespace=request.names.namespace)
    return evaluate(decoded, request.policies, scope=scope, demand=Demand.NONE, queues=Queues.NONE)


def explain_own(decoded: DecodedInput, evaluation: Evaluation, request: WhyRequest) -> WhyReport:
    selection = resolve_names(decoded, request.names)
    jobs, names = select_jobs(decoded, selection)
    jobs = [*map(JobStatuses(evaluation).needed, jobs), *request.jobs]
    named = jobs if selection.pods else ()
    pods = select_pods(decoded, evaluation.state.snapshot, replace(selection, pods=names), named)
    covered = {pod.key for job in jobs for pod in job.pods}
    jobs += unscheduled_jobs((item.pod for item in pods if item.pod.key not in covered), top_name)
    explainer = _Explainer(evaluation, pods)
    verdicts, waiting = tuple(map(explainer.job, jobs)), None
    if not request.is_brief:
        owners = evaluation.owners
        verdicts = tuple(
            replace(verdict, timeline=job_timeline(evaluation, owners, job, verdict))
            for job, verdict in zip(jobs, verdicts, strict=True)
        )
    is_list = not (selection.pods or selection.selector or new_pods(decoded))
    failing = (
        failing_jobs(evaluation, selection.namespace, jobs, is_brief=request.is_brief)
        if is_list
        else ()
    )
    if verdicts and is_list:
        devices = format_devices((pod for job in jobs for pod in job.pods), decoded.device_objects)
        shown = verdicts[: request.waiting_max]
        verdicts, waiting = (), WaitingJobs(total=len(jobs), devices=devices, jobs=shown)
    entries = tuple(map(explainer.pod, pods))
    outcome = evaluation.conclude(is_met=False)
    return WhyReport(
        fits=False,
        jobs=verdicts,
        waiting=waiting,
        failing=failing,
        pods=entries,
        not_evaluated=(),
        problems=outcome.problems,
        # The notes on the input are about a prediction, or ask for the nodes.
        input=replace(outcome.input, notes=decoded.notes, used_notes=()),
    )


class _Explainer:
    def __init__(self, evaluation: Evaluation, pods: Sequence[SelectedPod]) -> None:
        decoded = self._decoded = evaluation.decoded
        self._state = evaluation.state
        self._selected = {item.pod.key: item for item in pods}
        self._owners, self._events = PodOwners(decoded), evaluation.steps.events
        self._steps = evaluation.steps
        self._statuses, self._scheduled = JobStatuses(evaluation), ScheduledJobs(evaluation)
        self._workload_of: Callable[[Pod], Workload | None] = workload_finder(decoded)
        self._demands = Demands(self._state)

    def job(self, job: SelectedJob) -> JobWhy:
        job, stopped = self._statuses.current(job), self._statuses.cause(job)
        pending = [pod for pod in job.pods if not pod.node_name]
        # A job that has ended waits for no pod, even if it has left one behind.
        if not pending or (stopped and stopped.outlook is not Outlook.WAITING):
            return job_report(self._scheduled.diagnose(job))
        findings = ((pod, self._finding(pod)) for pod in pending)
        pod, finding = next(((p, f) for p, f in findings if f != _NOTHING), (pending[0], _NOTHING))
        workload = self._workload_of(pod)
        events = self._events.of(pod)
        news = describe_news(events, knows_scale_up=False)
        reasons = sorted({event.reason for _, event in events})
        key = " ".join(filter(None, (finding.kind, finding.key, *reasons)))
        return JobWhy(
            job=job.label,
            verdict=Verdict.UNKNOWN,
            answer=_answer(finding),
            pending=tuple(pod.key for pod in pending),
            queue=workload.queue if workload else "",
            created=created(pending),
            wants=self._demands.of(pending),
            scheduled=len(job.pods) - len(pending),
            cause=CauseReport(
                kind=finding.kind, text=sentence(finding.clause), pod=pod.key, key=key
            ),
            outlook=finding.outlook,
            evidence=(news,) if news and not self._owners.is_manifest(pod) else (),
        )

    def pod(self, selected: SelectedPod) -> PodWhy:
        pod = selected.pod
        if pod.node_name or pod.is_finished or pod.is_terminating:
            entry = describe_status(selected, self._state, self._steps)
            stall = self._steps.stall(pod, PodPrediction())
            return with_stall(entry, stall) if stall else entry
        text = _answer(self._finding(pod))
        return PodWhy(
            pods=(pod.key,),
            state=selected.state,
            fits=False,
            answer=text,
            chain=text,
            last_message=pod.scheduled_message,
        )

    def _finding(self, pod: Pod) -> _Finding:
        """Return the first obstacle, in the order in which a job meets them."""
        selected, workload = self._selected.get(pod.key), self._workload_of(pod)
        if workload and not workload.is_admitted:
            key = "HasQuota" if workload.has_quota else _without_counts(workload.message)
            return _Finding("Queue", _describe_workload(workload), key)
        if selected and (kind := _KINDS.get(selected.state)):
            return _Finding(kind, f"a pod {selected.reason}")
        step = self._steps.next(pod, PodPrediction())
        if isinstance(step, Stall):
            return _Finding("Overdue", step.describe(), step.key)
        if step and step.kind is DelayKind.OWN_POD:
            return _Finding("OwnPods", step.text, step.key, step.outlook)
        if self._owners.is_manifest(pod):
            entry = self._owners.workload(pod)
            if entry and not entry.is_manifest and pod.key in self._decoded.suspended_pods:
                return _Finding("PodBlocked", "it is suspended, by its owner or a queue")
        reported = _Finding(
            "SchedulerReport",
            f'its scheduler reports "{pod.scheduled_message}"',
            _without_counts(pod.scheduled_message),
        )
        return reported if pod.scheduled_message else _NOTHING


def _without_counts(message: str) -> str:
    """Schedulers and queues give their reasons only in a message."""
    return re.sub("[0-9]+", "", message)


def _answer(finding: _Finding) -> str:
    clause = finding.clause.removesuffix(".")
    if finding.kind == "OwnPods":
        return f"It {clause}."
    if finding == _NOTHING:
        return f"It may or may not start: {clause}."
    return f"It {'is stuck' if finding.kind == 'Overdue' else 'waits'}: {clause}."


def _describe_workload(workload: Workload) -> str:
    if not workload.is_active:
        return "its Workload is deactivated"
    if workload.refusal:
        return workload.refusal
    if workload.has_quota and workload.pending_checks:
        check, message = workload.pending_checks[0]
        return f"it has quota, and waits for the admission check {quote(check, message)}"
    if workload.message:
        return f'Kueue\'s queue {workload.queue} reports "{workload.message}"'
    return f"Kueue's queue {workload.queue} has not admitted it"
