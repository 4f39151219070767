"""Gives a job one verdict, from its queue's decision and the plan that `plan` would make."""

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.apps.plan.compose import format_added
from springtide.apps.why.capacity import capacity_objects, with_status
from springtide.apps.why.explainer import PodExplainer
from springtide.apps.why.idle_cluster import idle_input, with_queue_gangs
from springtide.apps.why.job_plan import JobPlan, JobPlanner
from springtide.apps.why.job_selection import SelectedJob
from springtide.apps.why.pod_selection import SelectedPod
from springtide.apps.why.report import (
    AddedNodes,
    JobWhy,
    QuotaHolder,
    ShortfallReport,
    State,
    Verdict,
)
from springtide.base.clock import Clock
from springtide.base.formatting import pluralize
from springtide.engine.explain import ChangeKind
from springtide.engine.gang_planning.target import ExistingNodes
from springtide.engine.scaleup.plan_types import ConstraintKind, GangResult
from springtide.engine.scaleup.unschedulable import LIMIT, UnschedulablePods
from springtide.model.admission import Admission, AdmissionState
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.state.checks.pools import pool_problems
from springtide.state.cluster_state import build_cluster_state
from springtide.state.evaluation import Evaluation
from springtide.state.gang_policies.gang_fit import GangFitCache
from springtide.state.gang_policies.gang_jobs import NPU_RESOURCE, accelerator_request
from springtide.state.queues.admission import Queues, describe_hold, updated_pod
from springtide.state.reporting.text import join_words

HOLDERS_MAX: Final = 100
_NOT_CHANGES: Final = frozenset({ChangeKind.ADD_NODE, ChangeKind.FREE_PODS, ChangeKind.MOVE_PODS})


class JobEvaluator:
    """Evaluates jobs beside the other pending pods."""

    def __init__(self, evaluation: Evaluation, clock: Clock) -> None:
        self._evaluation = evaluation
        self._decoded = decoded = evaluation.decoded
        self._state = state = evaluation.state
        self._clock = clock
        self._planner = JobPlanner(evaluation, clock)
        self._capacity_objects = capacity_objects(decoded)
        snapshot = state.snapshot
        others = (pod for pod, _ in (*snapshot.blocked, *snapshot.denied))
        self._unscheduled = {pod.key: pod for pod in (*snapshot.pending, *others)}

    def evaluate(
        self, job: SelectedJob, known: Sequence[InputProblem]
    ) -> tuple[JobWhy, list[InputProblem]]:
        """Return the verdict, and the problems that its plan adds to the `known` ones."""
        surplus = {
            uid for item in self._admissions(job.pods) if item.is_surplus for uid in item.pods
        }
        rest = tuple(pod for pod in job.pods if pod.uid not in surplus)
        entry, problems = self._evaluate(replace(job, pods=rest))
        if surplus:
            note = f"Kueue lowers its parallelism from {len(job.pods)} to {len(rest)}."
            entry = replace(entry, answer=f"{entry.answer} {note}")
        entry = with_status(entry, self._capacity_objects.get(job.label))
        return with_problems(entry, (*known, *problems)), problems

    def _evaluate(self, job: SelectedJob) -> tuple[JobWhy, list[InputProblem]]:
        pods = [self._unscheduled[pod.key] for pod in job.pods if pod.key in self._unscheduled]
        if not pods:
            text = (
                f"It has been scheduled, with {pluralize(len(job.pods), 'pod')}."
                if job.pods
                else "It has no pod to start."
            )
            return JobWhy(job=job.label, verdict=Verdict.SCHEDULED, answer=text), []
        planned, admissions = self._planner.plan_for(pods), self._admissions(pods)
        entry = JobWhy(
            job=job.label,
            verdict=Verdict.STARTS_NOW,
            answer="",
            pending=tuple(pod.key for pod in pods),
            starting=sum(pod.key in planned.now for pod in pods),
            queue=admissions[0].queue if admissions else "",
            flavors=tuple(sorted({name for item in admissions for name in item.flavors})),
        )
        if unplaced := planned.unplaced(pods):
            return self._not_starting(job, entry, unplaced)
        return self._starting(entry, pods, admissions)

    def _admissions(self, pods: Sequence[Pod]) -> list[Admission]:
        by_uid = self._state.admissions
        return list({id(item): item for pod in pods if (item := by_uid.get(pod.uid))}.values())

    def _starting(
        self, entry: JobWhy, pods: Sequence[Pod], admissions: Sequence[Admission]
    ) -> tuple[JobWhy, list[InputProblem]]:
        planned, queue = self._planner.plan_for(pods), ""
        if admissions and admissions[0].state is AdmissionState.ADMITTED:
            flavors = f" with flavor {join_words(entry.flavors)}" if entry.flavors else ""
            queue = f" {admissions[0].system}'s queue {entry.queue} admits it{flavors}."
        problems = list(planned.solved.problems_of(pods))
        if entry.starting == len(pods):
            return replace(entry, answer=f"It starts now.{queue}"), problems
        added = planned.added(pods)
        problems += pool_problems(self._decoded, self._state.snapshot, unplaced=(), scaled_up=added)
        text = f"It starts after adding {format_added(added)}.{_partly(entry)}{queue}"
        nodes = tuple(AddedNodes(group=name, nodes=count) for name, count in added.items())
        return replace(entry, verdict=Verdict.AFTER_SCALE_UP, answer=text, scale_up=nodes), problems

    def _not_starting(
        self, job: SelectedJob, entry: JobWhy, unplaced: Sequence[Pod]
    ) -> tuple[JobWhy, list[InputProblem]]:
        planned = self._planner.plan_for(job.pods)
        holds = [item for item in self._admissions(unplaced) if item.holds_pods]
        for hold in holds:
            if hold.state is not AdmissionState.WAITING:
                return _held(entry, hold), []
        if pod := next((pod for pod in unplaced if pod.key in planned.blocked), None):
            text = f"It cannot be evaluated: its pod {pod.name} {planned.blocked[pod.key]}."
            return replace(entry, verdict=Verdict.UNKNOWN, answer=text), []
        never = self._never(job, entry)
        problems = list(
            pool_problems(
                self._decoded,
                self._state.snapshot,
                unplaced=unplaced if never or not holds else (),
                scaled_up=(),
            )
        )
        return never or (
            _held(entry, holds[0]) if holds else self._waiting(planned, entry, unplaced)
        ), problems

    def _waiting(self, planned: JobPlan, entry: JobWhy, unplaced: Sequence[Pod]) -> JobWhy:
        """Describe a job that its queue admits, and that would fit if others ended."""
        waits = f"It waits for the quota of its namespace.{_partly(entry)}"
        if pod := next((pod for pod in unplaced if pod.key in planned.denied), None):
            remedy = f"Its pod {pod.name} {planned.denied[pod.key]}."
            return replace(entry, verdict=Verdict.WAITS_FOR_QUOTA, answer=waits, remedy=remedy)
        pod = unplaced[0]
        if (obstacle := planned.obstacle(pod)) and obstacle.shortages:
            return replace(entry, verdict=Verdict.WAITS_FOR_QUOTA, answer=waits)
        cause = planned.cause(pod)
        text = (
            f"It waits for other jobs to free nodes{f': {cause}' if cause else ''}.{_partly(entry)}"
        )
        may_preempt = pod.spec.may_preempt and any(
            other.node_name and not other.is_finished and other.spec.priority < pod.spec.priority
            for other in self._decoded.pods
        )
        remedy = "It may start sooner by preempting pods of lower priority." if may_preempt else ""
        return replace(entry, verdict=Verdict.WAITS_FOR_NODES, answer=text, remedy=remedy)

    def _never(self, job: SelectedJob, entry: JobWhy) -> JobWhy | None:
        """Return the verdict on a job that would not fit even if nothing else ran."""
        decoded = idle_input(self._decoded, list(self._as_admitted(job)))
        policies = self._evaluation.policies
        state = build_cluster_state(decoded, policies=policies)
        state = replace(state, snapshot=with_queue_gangs(state.snapshot, self._state.snapshot))
        evaluation = Evaluation(decoded, state, policies, scope=None, queues=Queues.NONE)
        idle = JobPlan(evaluation, self._clock)
        unplaced = idle.unplaced([pod for pod in job.pods if pod.key in self._unscheduled])
        # An elastic job that reaches its minimum runs its other pods in turns.
        started = {result.gang.name for result in idle.plan.gangs if result.is_met}
        is_elastic = all(any(link.name in started for link in pod.gang_links) for pod in unplaced)
        shapes = {pod.spec for pod in job.pods if not idle.unplaced([pod])}
        if is_elastic and shapes.issuperset(pod.spec for pod in unplaced):
            return None
        pod = unplaced[0]
        if decoded.config_maps and NPU_RESOURCE.fullmatch(accelerator_request(pod.spec)[0]):
            cause = self._planner.plan_for(job.pods).cause(pod)
            text = (
                f"It does not fit now: {cause or 'no node has room'}. "
                "MindCluster's reports do not show which chips other jobs would free."
            )
            return replace(entry, verdict=Verdict.UNKNOWN, answer=text)
        text, remedy = self._explain_never(idle, entry, unplaced)
        return replace(entry, verdict=Verdict.NEVER, answer=text, remedy=remedy)

    def _as_admitted(self, job: SelectedJob) -> Iterator[Pod]:
        updates = {
            uid: update
            for admission in self._admissions(job.pods)
            for update in admission.updates
            for uid in update.pods
        }
        for pod in job.pods:
            admitted = updated_pod(pod, updates[pod.uid]) if pod.uid in updates else pod
            yield replace(admitted, spec=replace(admitted.spec, scheduling_gates=()))

    def _explain_never(
        self, idle: JobPlan, entry: JobWhy, unplaced: Sequence[Pod]
    ) -> tuple[str, str]:
        """Return the answer and the smallest change."""
        state, fitting = idle.state, len(entry.pending) - len(unplaced)
        never = f"It can never {'run all its pods at once' if fitting else 'start'}"
        if entry.flavors:
            never += f" with flavor {join_words(entry.flavors)}"
        if pod := next((pod for pod in unplaced if pod.key in idle.denied), None):
            return f"{never}: its pod {pod.name} {idle.denied[pod.key]}.", ""
        obstacle = idle.obstacle(unplaced[0])
        if obstacle is None or not (obstacle.on_nodes or obstacle.on_groups):
            cause = idle.cause(unplaced[0]) or "no node takes its pods"
            return f"{never}: {cause}.", _constraint_remedy(idle.short_gang(unplaced[0]))
        pod = obstacle.pods[0]
        existing = ExistingNodes(state.tables, Overlay(state.snapshot.ledger), state.classifier)
        explainer = PodExplainer(
            idle.decoded,
            state,
            GangFitCache((), existing),
            clock=self._clock,
            shows_all_nodes=False,
        )
        alone = explainer.explain(SelectedPod(pod=pod, state=State.WAITING))
        if not alone.fits and all(c.kind is not ChangeKind.ADD_NODE for c in alone.changes):
            change = next((c.text for c in alone.changes if c.kind not in _NOT_CHANGES), "")
            return (
                f"{never}: its pod {pod.name} fits no node, even an empty one.",
                alone.remedy or (change and f"Smallest change: {change}."),
            )
        return _too_large(idle, never, len(entry.pending), unplaced, obstacle)


def _constraint_remedy(result: GangResult | None) -> str:
    """Return the smallest change for a gang whose pods fit, but not as its PodGroup demands."""
    if result is None:
        return ""
    if result.constraint_kind is ConstraintKind.MIN_RESOURCES:
        return "Lower the minResources, or add nodes: none is planned for pods that do not exist."
    block = result.gang.topology
    if block is None or result.constraint_kind is ConstraintKind.OTHER:
        return ""
    while len(block.blocks) == 1 and not block.pods:
        block = block.blocks[0]
    fewer = "put fewer pods in one domain"
    if result.tally.running and not block.blocks:
        fewer = f"run at most {pluralize(result.tally.running, 'pod')}"
    return f"Smallest change: {fewer}, allow a wider domain, or add nodes to one."


def _too_large(
    idle: JobPlan, never: str, pending: int, unplaced: Sequence[Pod], obstacle: UnschedulablePods
) -> tuple[str, str]:
    """Describe a job whose pods fit one by one, but not together."""
    result = next((item for item in idle.plan.gangs if item.obstacle is obstacle), None)
    fitting = (
        result.tally.running - result.gang.scheduled_count if result else pending - len(unplaced)
    )
    changes = [f"run at most {pluralize(fitting, 'pod')}"] if fitting > 0 else []
    rejection = dict(obstacle.on_groups).get(obstacle.closest)
    if result and result.nodes_needed:
        more = result.nodes_needed - result.nodes_allowed
        changes.append(f"allow {pluralize(more, 'more node')} in group {obstacle.closest}")
    elif rejection and rejection.rule == LIMIT:
        changes.append(f"allow more nodes in group {obstacle.closest}")
    else:
        changes.append("add nodes that fit its pods")
    constraint = f" ({result.constraint})" if result and result.constraint else ""
    return (
        f"{never}: {fitting} of its {pluralize(pending, 'pod')} would fit if nothing else ran{constraint}.",
        f"Smallest change: {', or '.join(changes)}.",
    )


def _held(entry: JobWhy, hold: Admission) -> JobWhy:
    verdict, text = Verdict.WAITS_FOR_QUOTA, f"It {describe_hold(hold)}.{_partly(entry)}"
    if hold.state is AdmissionState.NEVER:
        verdict, text = Verdict.NEVER, f"It {describe_hold(hold)}."
    elif hold.state is AdmissionState.UNKNOWN:
        verdict = Verdict.UNKNOWN
    shortfalls = tuple(
        ShortfallReport(
            resource=item.resource,
            flavor=item.flavor,
            requested=item.requested,
            missing=item.missing,
            holders=tuple(QuotaHolder(*holder) for holder in item.holders[:HOLDERS_MAX]),
        )
        for item in hold.shortfalls
    )
    return replace(
        entry,
        verdict=verdict,
        answer=text,
        remedy=hold.remedy,
        queue=hold.queue,
        shortfalls=shortfalls,
        behind=hold.behind,
    )


def _partly(entry: JobWhy) -> str:
    if not entry.starting:
        return ""
    verb = "starts" if entry.starting == 1 else "start"
    return f" {entry.starting} of its {len(entry.pending)} pods {verb} now."


def with_problems(entry: JobWhy, problems: Sequence[InputProblem]) -> JobWhy:
    """Return the verdict as unknown if one of these problems leaves it open."""
    problem = next((problem for problem in problems if problem.is_blocking), None)
    if problem is None or entry.verdict is Verdict.UNKNOWN:
        return entry
    cause = ": ".join(filter(None, (problem.object, problem.field, problem.message)))
    return replace(
        entry,
        verdict=Verdict.UNKNOWN,
        provisional=entry.verdict,
        answer=f"It cannot be evaluated in full. Apart from that, {entry.answer[0].lower()}{entry.answer[1:]}",
        remedy=cause,
    )
