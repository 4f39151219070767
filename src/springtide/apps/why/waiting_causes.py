"""Lists the waiting jobs. Those of a busy cluster are summed up, with one row for each cause."""

from collections import Counter, defaultdict
from collections.abc import Hashable, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from springtide.apps.why.causes.explainer import PodExplainer
from springtide.apps.why.causes.holders import Holders
from springtide.apps.why.job_verdicts import judge_jobs
from springtide.apps.why.pod_predictions import PodPredictions
from springtide.apps.why.question import Question
from springtide.apps.why.report import (
    VERDICT_TITLES,
    JobWhy,
    ObstacleReport,
    PodWhy,
    State,
    Verdict,
    WaitingCause,
    WaitingJobs,
)
from springtide.apps.why.selection.job_selection import SelectedJob
from springtide.apps.why.selection.waiting import created, with_scheduled
from springtide.apps.why.wording.advice import sentence
from springtide.apps.why.wording.demand import format_devices
from springtide.base.formatting import join_truncated
from springtide.base.resource_names import CPU, MEMORY
from springtide.engine.explain.changes import ChangeKind, ObstacleKind
from springtide.model.admission import AdmissionState
from springtide.model.device_requests import device_rank
from springtide.model.pod import Pod
from springtide.state.evaluation import Evaluation

PLANNED_PODS_MAX: Final = 100
"""A plan for more pods takes seconds, and is made only for the oldest jobs."""
JUDGING_S_MAX: Final = 10.0
"""The time for the verdicts on all other jobs."""

_BY_OBSTACLE: Final = frozenset({"ScaleUp", "NodesInUse", "NodesUnusable", "PodFitsNowhere"})
"""For any other kind of cause, a pod's obstacle is only evidence."""
_PASSING: Final = frozenset({ObstacleKind.IN_USE, ObstacleKind.CONFLICT})
_OBSTACLES: Final = {
    ObstacleKind.CONFLICT: "other pods are in the way on the eligible nodes",
    ObstacleKind.IN_USE: "the eligible nodes are short of free {}",
    ObstacleKind.DEVICE_FAULT: "the nodes that would suit them have faulty devices",
    ObstacleKind.UNAVAILABLE: "the nodes that would suit them are cordoned or not ready",
    ObstacleKind.TAINT: "they do not tolerate the taints of the nodes that would suit them",
    ObstacleKind.TOO_SMALL: "a pod of each needs more {} than an eligible node has",
    ObstacleKind.NOT_OFFERED: "no eligible node offers their {}",
    ObstacleKind.SELECTOR: "no existing node has the labels that they select",
}
_KINDS: Final = {
    "Overdue": "a controller is late to act on {}, or refuses to",
    "NamespaceQuota": "the quota of the namespace {} is used up",
    "HasRoom": "the existing nodes have room for each of their pods",
    "NodeRequested": "an autoscaler has requested nodes for them",
    "NodesStarting": "their nodes are starting",
    "NodesInUse": "other pods have or get the room that they need",
    "ScaleUp": "the existing nodes have no room for all their pods",
    "ScaleUpFailed": "a scale-up for them has failed",
    "TooLarge": "each is too large for the nodes that it may use",
    "Rollout": "the new pods of their rollouts need what the old ones hold",
    "Deadlock": "their room is held by half-started jobs that cannot get their other pods scheduled",
    "HalfStarted": "each is half started, and its other pods have no room even without other jobs",
    "PodDenied": "admission denies their pods",
    "PodBlocked": "their pods wait for something other than room",
    "PodNotEvaluated": "their pods were not evaluated",
    "UncountedPods": "not all of their pods are known",
}


class _Facts(NamedTuple):
    """What the jobs of a row share. Its `subject` is an actor, a queue, a namespace or a group."""

    kind: str
    verdict: Verdict | None = None
    needs_attention: bool = False
    is_doubted: bool = False
    subject: str = ""
    obstacle: ObstacleKind | None = None
    resource: str = ""
    idle_holder: str = ""
    selector: Hashable = None


def list_waiting_jobs(
    question: Question,
    predictions: PodPredictions,
    entries: Mapping[str, PodWhy],
    oldest: Sequence[JobWhy],
) -> WaitingJobs:
    """Return the verdicts on the `oldest` jobs that wait, and the causes of all if there are more."""
    evaluation, jobs = question.evaluation, question.waiting
    grouper = CauseGrouper(evaluation, question.explainer, entries)
    waiting = WaitingJobs(total=len(jobs), devices=grouper.devices(jobs), jobs=tuple(oldest))
    newer = jobs[len(oldest) :]
    if not newer:
        return waiting
    quick = [job for job in newer if question.planner.pods_to_plan(job.pods) <= PLANNED_PODS_MAX]
    whole = with_scheduled(quick, evaluation.decoded.pods)
    more, _ = judge_jobs(question, predictions, whole, only_causes=True, budget_s=JUDGING_S_MAX)
    return replace(waiting, causes=grouper.rows(jobs, (*oldest, *more)))


class CauseGrouper:
    """Groups jobs by their verdicts, or else by the `entries` that explain each pod on its own."""

    def __init__(
        self, evaluation: Evaluation, explainer: PodExplainer, entries: Mapping[str, PodWhy]
    ) -> None:
        self._evaluation = evaluation
        self._entries = entries
        self._demands = explainer.demands
        self._holders = Holders(evaluation, explainer)

    def rows(
        self, jobs: Sequence[SelectedJob], verdicts: Sequence[JobWhy]
    ) -> tuple[WaitingCause, ...]:
        """Return the rows in which each of the `jobs`, the oldest first, counts once."""
        by_label = {verdict.job: verdict for verdict in verdicts}
        members, sentences = defaultdict(list), defaultdict(list)
        for job in jobs:
            verdict = by_label.get(job.label)
            facts, text = self._judged(job, verdict) if verdict else self._unjudged(job)
            members[facts].append(job)
            sentences[facts].append(text)
        rows = []
        for facts, own in members.items():
            rows.append(_row(facts, own, sentences[facts], self._queues(own), self.devices(own)))
        return tuple(sorted(rows, key=_urgency))

    def _judged(self, job: SelectedJob, verdict: JobWhy) -> tuple[_Facts, str]:
        cause = verdict.cause
        assert cause is not None
        has_failed = bool(verdict.overdue or verdict.failure) or cause.kind == "ScaleUpFailed"
        facts = _Facts(
            kind=cause.kind,
            verdict=verdict.shown_verdict,
            needs_attention=has_failed or verdict.shown_verdict in {Verdict.NEVER, Verdict.UNKNOWN},
            is_doubted=verdict.provisional is not None,
        )
        held = next(filter(self._evaluation.state.holds, job.pods), None)
        deciding = next((pod for pod in job.pods if pod.key == cause.pod), None)
        if verdict.overdue:
            facts = facts._replace(subject=verdict.overdue.actor)
        elif cause.kind == "Queue" and held:
            facts = self._with_queue(facts, held)
        elif cause.kind == "NamespaceQuota":
            facts = facts._replace(subject=job.namespace)
        elif cause.kind in _BY_OBSTACLE and cause.obstacle:
            facts = self._with_obstacle(facts, cause.obstacle, deciding)
        return facts, cause.text

    def _unjudged(self, job: SelectedJob) -> tuple[_Facts, str]:
        """The pod that is worst off stands for its job."""
        found = [(self._of_pod(pod), self._entries[pod.key].answer) for pod in job.pods]
        if not found:
            return _Facts("NotEvaluated", needs_attention=True), "It was not evaluated."
        return min(found, key=lambda item: (not item[0].needs_attention, item[0].kind == "HasRoom"))

    def _of_pod(self, pod: Pod) -> _Facts:
        entry = self._entries[pod.key]
        if entry.overdue:
            return _Facts("Overdue", needs_attention=True, subject=entry.overdue.actor)
        if gap := self._evaluation.blocker(pod):
            return _Facts("PodBlocked", needs_attention=not gap.passes)
        if self._evaluation.state.holds(pod):
            return self._with_queue(_Facts("Queue"), pod)
        if entry.obstacle:
            if any(change.kind is ChangeKind.ADD_NODE for change in entry.changes):
                facts = _Facts("ScaleUp")
            elif entry.obstacle.kind in _PASSING:
                facts = _Facts("NodesInUse")
            else:
                facts = _Facts("PodFitsNowhere", needs_attention=True)
            return self._with_obstacle(facts, entry.obstacle, pod)
        if entry.state is State.DENIED:
            return _Facts("PodDenied", needs_attention=True)
        return _Facts("HasRoom") if entry.fits else _Facts("PodNotEvaluated", needs_attention=True)

    def _with_queue(self, facts: _Facts, pod: Pod) -> _Facts:
        admission = self._evaluation.state.admissions[pod.uid]
        # The LocalQueues of many teams may share the quota of one ClusterQueue.
        facts = facts._replace(
            subject=f"{admission.system}'s queue {admission.quota_queue or admission.queue}"
        )
        if admission.state is not AdmissionState.WAITING:
            return facts._replace(needs_attention=True)
        if idle := self._holders.idle(admission):
            return facts._replace(needs_attention=True, idle_holder=idle.job)
        # A `limit` is something other than the queue's own quota.
        if admission.limit or not admission.shortfalls:
            return facts
        first = min(admission.shortfalls, key=lambda item: device_rank(item.resource))
        # At a peak, every team's queue is full. That is one cause, whose row names the queues.
        return facts._replace(subject="", resource=self._resource_name(first.resource, pod))

    def _queues(self, jobs: Sequence[SelectedJob]) -> list[str]:
        """Return the queues that hold these jobs back, the one with the most jobs first."""
        counts, state = Counter[str](), self._evaluation.state
        for job in jobs:
            if held := next(filter(state.holds, job.pods), None):
                admission = state.admissions[held.uid]
                counts[admission.quota_queue or admission.queue] += 1
        return [name for name, _ in counts.most_common()]

    def _with_obstacle(self, facts: _Facts, obstacle: ObstacleReport, pod: Pod | None) -> _Facts:
        if obstacle.fault:
            return facts._replace(obstacle=ObstacleKind.DEVICE_FAULT, needs_attention=True)
        if pod and obstacle.kind is ObstacleKind.SELECTOR:
            facts = facts._replace(selector=(pod.spec.node_selector, pod.spec.required_node_terms))
        resource = self._resource_name(obstacle.resource, pod)
        return facts._replace(obstacle=obstacle.kind, resource=resource, subject=obstacle.group)

    def devices(self, jobs: Sequence[SelectedJob]) -> str:
        pods = (pod for job in jobs for pod in job.pods)
        return format_devices(pods, self._evaluation.decoded.device_objects)

    def _resource_name(self, resource: str, pod: Pod | None) -> str:
        # Which of the two runs out first differs from node to node.
        if resource in {CPU, MEMORY}:
            return "CPU or memory"
        for demand in self._demands.of([pod] if pod else []):
            if demand.resource == resource and demand.model:
                return f"{demand.model} GPUs"
        return resource


def _row(
    facts: _Facts,
    jobs: Sequence[SelectedJob],
    sentences: Sequence[str],
    queues: list[str],
    devices: str,
) -> WaitingCause:
    text, example = sentence(_describe(facts, queues)), ""
    if facts.verdict and len(set(sentences)) == 1:
        text = sentences[0]
    elif facts.needs_attention or not facts.resource:
        # Of a plain shortage, one job's amounts say nothing new.
        example = sentences[0]
    return WaitingCause(
        kind=facts.kind,
        verdict=facts.verdict,
        needs_attention=facts.needs_attention,
        text=text,
        jobs=len(jobs),
        devices=devices,
        oldest=jobs[0].label,
        created=created(jobs[0].pods),
        example=example,
    )


def _describe(facts: _Facts, queues: list[str]) -> str:
    """Return a clause that rests only on the facts, and so holds for each job that has them."""
    if facts.obstacle:
        template = _OBSTACLES.get(
            facts.obstacle, "no existing node accepts one of the pods of each"
        )
        text = template.format(facts.resource or "devices")
        if facts.subject:
            text += f", and {facts.subject} cannot grow"
        elif facts.kind == "ScaleUp" and not facts.verdict:
            text += "; new nodes would help"
    elif facts.idle_holder:
        text = f"the quota of {facts.subject} is used by {facts.idle_holder}, which does not run"
    elif facts.kind == "Queue" and facts.resource:
        noun = "queues" if len(queues) > 1 else "queue"
        text = f"quota for {facts.resource} is short in the {noun} {join_truncated(queues)}"
    elif facts.kind == "Queue":
        text = f"{facts.subject or 'their queue'} has not admitted them"
    else:
        text = _KINDS.get(facts.kind, "the details differ from job to job").format(facts.subject)
    return f"as far as is known, {text}" if facts.is_doubted else text


def _urgency(row: WaitingCause) -> tuple[bool, bool, int, int]:
    rank = [*VERDICT_TITLES, None].index(row.verdict)
    return not row.needs_attention, row.kind != "Overdue", rank, -row.jobs
