"""Compares the prediction for a job with what the cluster has done and reported."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from springtide.apps.why.causes.base import Cause, NextAction
from springtide.apps.why.causes.job_plan import JobPlan
from springtide.apps.why.causes.starting import OwnPods, Scheduled
from springtide.apps.why.causes.workload import PodNotEvaluated
from springtide.apps.why.report import STARTING, Verdict
from springtide.apps.why.selection.custom_jobs import custom_stall
from springtide.apps.why.selection.job_selection import SelectedJob
from springtide.apps.why.wording.pod_status import describe_news
from springtide.base.formatting import pluralize
from springtide.model.outlook import Outlook, worst
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.step import Delay, DelayKind, Stall
from springtide.state.evaluation import Evaluation
from springtide.state.timeline.kubelet import CRASH
from springtide.state.timeline.own_pods import most_urgent
from springtide.state.timeline.readiness import NOT_READY, STARTING_UP, is_ready
from springtide.state.timeline.steps import PodPrediction
from springtide.state.timeline.workloads import cluster_of, live_pods
from springtide.wire.k8s.controllers.status import Phase, status_of
from springtide.wire.k8s.controllers.table import row_of
from springtide.wire.k8s.workloads import WorkloadEntry

_GETS_ROOM: Final = frozenset({Verdict.WAITS_FOR_NODES, Verdict.AFTER_SCALE_UP})


class Observed(NamedTuple):
    """A job's `cause` once the cluster has had its say.

    `pod` is the key of the pod that decides, `failure` a sentence on what does not work, and `news`
    has sentences that add to the answer.
    """

    cause: Cause
    stall: Stall | None = None
    delay: Delay | None = None
    doubt: InputProblem | None = None
    pod: str = ""
    failure: str = ""
    news: str = ""


class JobSteps:
    def __init__(self, evaluation: Evaluation) -> None:
        self._evaluation = evaluation
        self._steps = evaluation.steps
        self._owners = evaluation.owners

    def observe(
        self, job: SelectedJob, cause: Cause, planned: JobPlan | None, pending: Sequence[Pod]
    ) -> Observed:
        """Return what the timeline makes of the predicted `cause`."""
        if cause.next_action is NextAction.NONE:
            return Observed(cause)
        step = self.next_step(job, cause, planned, pending)
        entry = self._owners.stored(job.kind, job.namespace, job.name)
        if entry and (word := self._steps.running.reported(entry)):
            step = _with_operators_word(step, word, has_nodes=cause.next_action is NextAction.START)
        if isinstance(step, Stall):
            if cause.next_action is NextAction.START:
                cause = Scheduled(pod=step.pod.partition("/")[2])
            return Observed(cause, stall=step, pod=step.pod)
        # Earlier attempts count against one that has only begun.
        if not (step and step.is_failing) and (again := self._failing_again(job)):
            step = again
        observed = _with_delay(job, cause, step) if step else Observed(cause)
        news = [observed.news, self._news(job, observed.cause, pending)]
        if entry and observed.cause.outlook is Outlook.RUNNING:
            news.append(_overruling(entry, live_pods(self._pods(job))))
        observed = observed._replace(news=" ".join(filter(None, news)))
        if entry and (deadline := self._steps.running.rollouts.missed_deadline(entry)):
            started = next((pod.started for pod in job.pods if pod.key == observed.pod), "")
            is_later = started > (deadline.last_transition_time or started)
            # A pod that got its node only after the deadline has had no time of its own.
            return _past_deadline(observed, Outlook.BLOCKED if is_later else Outlook.NEVER)
        return observed

    def next_step(
        self, job: SelectedJob, cause: Cause, planned: JobPlan | None, pending: Sequence[Pod]
    ) -> Stall | Delay | None:
        steps = self._steps
        if cause.next_action is NextAction.CREATE:
            return custom_stall(self._evaluation, job.kind, job.namespace, job.name)
        if cause.next_action is NextAction.START:
            return steps.running.of_job(job.kind, job.namespace, job.name, job.pods)
        if cause.awaits_leaving_pods and (leaving := steps.leaving(pending)):
            return leaving
        found = [steps.next(pod, _prediction(pod, cause, planned)) for pod in pending]
        entry = self._owners.named(job.kind, job.namespace, job.name)
        if entry and entry.is_manifest and (absent := steps.workloads.absent_cluster(entry)):
            found.append(absent)
        if entry and not entry.is_manifest and cause.verdict in STARTING:
            found.append(steps.workloads.replacing(entry))
            if not any(map(self._owners.is_manifest, pending)):
                found.append(steps.workloads.starting(entry))
        if cluster := self._awaited_cluster(job):
            text = f"waits for {cluster}, whose pods have room"
            found.append(Delay(kind=DelayKind.OWN_POD, key="Cluster", text=text))
        awaits_own_pods = cause.awaits_own_pods or cause.unaided_nodes is not None
        if awaits_own_pods and not (entry and entry.is_manifest):
            own = [pod for pod in self._pods(job) if pod.is_terminating]
            if steps.holder_among(own, pending):
                found.append(steps.own_pods.stopping(self._pods(job)))
        return most_urgent(found)

    def _awaited_cluster(self, job: SelectedJob) -> str:
        """Return the kind and name of the cluster whose pods have been added to the job's, or ''."""
        entry = self._owners.named(job.kind, job.namespace, job.name)
        cluster = cluster_of(entry) if entry else ""
        if entry and cluster and any(pod.owner and pod.owner.name == cluster for pod in job.pods):
            return f"{row_of(entry.key).cluster_kind} {cluster}"
        return ""

    def _pods(self, job: SelectedJob) -> Sequence[Pod]:
        return self._steps.timelines.pods_named(job.kind, job.namespace, job.name)

    def _failing_again(self, job: SelectedJob) -> Delay | None:
        entry = self._owners.named(job.kind, job.namespace, job.name)
        if job.kind == "Pod" or (entry and entry.is_manifest):
            return None
        if not self._steps.timelines.has_failed_pods(job.namespace):
            return None
        return self._steps.own_pods.failing_again(self._pods(job))

    def _news(self, job: SelectedJob, cause: Cause, pending: Sequence[Pod]) -> str:
        """Return sentences with the events on a job that waits, if they add to its answer."""
        if cause.verdict in STARTING or not cause.takes_news:
            return ""
        # A controller may be refused its other pods by design, until those that exist have a node.
        stored = [pod for pod in pending if not self._owners.is_manifest(pod)]
        events = next(filter(None, map(self._steps.news, stored or pending)), ())
        news = describe_news(events, knows_scale_up=cause.knows_scale_up)
        if cluster := self._awaited_cluster(job):
            return f"It runs on {cluster}, whose pods count here. {news}".rstrip()
        return news


def _with_operators_word(
    step: Stall | Delay | None, word: Delay, *, has_nodes: bool
) -> Stall | Delay | None:
    """That a job has yet to start says less than any step, and that it fails says more."""
    # Knative calls it a failure that a pod waits for a node.
    if not has_nodes and word.outlook is not Outlook.NEVER:
        return step
    if not word.is_failing:
        return step or word
    if isinstance(step, Stall):
        return word if word.outlook is Outlook.NEVER else step
    if step is None or not step.is_failing:
        return word
    # The pod's own failure is likely the cause of the job's.
    subject = f"Its pod {step.pod.partition('/')[2]}" if step.kind is DelayKind.START else "It"
    return replace(
        word,
        key=step.key,
        text=f"{word.text}. {subject} {step.text}",
        pod=step.pod,
        remedy=step.remedy,
        outlook=worst(word.outlook, step.outlook),
    )


def _past_deadline(observed: Observed, if_crashing: Outlook) -> Observed:
    """`kubectl rollout status` fails then too. A slow pull is enough, so nobody is blamed."""
    text, delay = "Its rollout has exceeded its progress deadline.", observed.delay
    if not observed.cause.is_rollout:
        observed = observed._replace(news=f"{observed.news} {text}".lstrip())
    if delay and delay.key == STARTING_UP:
        return observed  # Its author has given it more time.
    # Until now, a crash may only have waited for a peer. The kubelet's warnings may still pass:
    # a wait for a node can use up the deadline, and a new node's first sandbox often fails.
    if delay and delay.is_failing and delay.key in {CRASH, NOT_READY}:
        observed = observed._replace(
            delay=replace(delay, outlook=worst(delay.outlook, if_crashing))
        )
    return observed._replace(failure=observed.failure or text)


def _overruling(entry: WorkloadEntry, pods: Sequence[Pod]) -> str:
    """Quote an operator that says that a job runs, where its pods do not show that."""
    status = status_of(entry)
    if status is None or status.phase is not Phase.RUNNING or (pods and all(map(is_ready, pods))):
        return ""
    text = f"It runs, since its operator reports {status.reason}."
    if pending := [pod for pod in pods if not pod.node_name]:
        count = pluralize(len(pending), "further pod")
        text += f" It has {count} without a node; ask about pod/{pending[0].name}."
    return text


def _prediction(pod: Pod, cause: Cause, planned: JobPlan | None) -> PodPrediction:
    return cause.pod_prediction(planned.prediction(pod)) if planned else PodPrediction()


def _with_delay(job: SelectedJob, cause: Cause, delay: Delay) -> Observed:
    if delay.kind is DelayKind.UNDATED:
        if cause.verdict not in {*STARTING, Verdict.AFTER_SCALE_UP}:
            return Observed(cause)  # The doubt cannot change the answer.
        doubt = InputProblem(
            source="",
            object=job.label,
            message=f"{delay.text}.",
            remedy=delay.remedy,
            is_blocking=True,
        )
        if cause.next_action is NextAction.START:
            cause = OwnPods(text=f"may be stuck: {delay.text}")
        return Observed(cause, delay=delay, doubt=doubt)
    if delay.kind is DelayKind.GATE:
        if cause.verdict is Verdict.UNKNOWN:
            cause = PodNotEvaluated(pod=delay.pod.partition("/")[2], obstacle=delay.text)
        return Observed(cause)
    if delay.kind is DelayKind.LATER_PHASE:
        # The verdict lets `why` pass, and the outlook keeps `--wait` waiting.
        return Observed(Scheduled(outlook=Outlook.WAITING, progress=delay.text), delay=delay)
    if delay.kind is DelayKind.START:
        name = delay.pod.partition("/")[2]
        failure = f"Its pod {name} {delay.text}." if delay.is_failing else ""
        cause = Scheduled(pod=name, status=delay.text, remedy=delay.remedy)
        return Observed(cause, delay=delay, pod=delay.pod, failure=failure)
    failure = f"It {delay.text}." if delay.is_failing else ""
    # The room that is missing may be that of the very pod that has to stop. Otherwise it says more.
    is_first = cause.verdict in STARTING or (delay.frees_room and cause.verdict in _GETS_ROOM)
    if is_first:
        verdict = Verdict.NEVER if delay.outlook is Outlook.NEVER else Verdict.WAITS_FOR_PODS
        own = OwnPods(verdict=verdict, text=delay.text, remedy=delay.remedy)
        return Observed(
            own.beside(cause.unaided_nodes), delay=delay, pod=delay.pod, failure=failure
        )
    return Observed(cause, delay=delay if failure else None, failure=failure, news=failure)
