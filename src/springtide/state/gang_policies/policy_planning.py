"""Plans with gang policies: their jobs take existing nodes first, and the planner does the rest.

Pods that only need connected chips can use any new node. A job with constraints between nodes is
handed to the planner with its topology, so that it gets only new nodes whose domain is known.
"""

from collections import Counter
from collections.abc import Callable, Container

from msgspec.structs import replace

from springtide.engine.gang_planning.tally import tally
from springtide.engine.gang_scheduler.allocate import validate_job
from springtide.engine.scaleup.plan_types import ConstraintKind, GangResult, PlanInput, ScaleUpPlan
from springtide.engine.scaleup.unschedulable import UnschedulablePods
from springtide.model.gang import Gang
from springtide.model.gang_job import Job, Task, Waiting, WaitReason
from springtide.model.ledger import Holding
from springtide.model.overlay import Overlay
from springtide.model.topology import TopologyBlock
from springtide.policies.gang.constraints import constraint_of
from springtide.state.gang_policies.policy_jobs import PolicyJobs, describe_waiting


def plan_with_policies(
    inputs: PlanInput,
    solve: Callable[[PlanInput], ScaleUpPlan],
    policies: PolicyJobs,
    *,
    counts_idle_nodes: bool = False,
) -> ScaleUpPlan:
    """Compute a scale-up plan, leaving the ledger unchanged.

    With `counts_idle_nodes`, an idle node without a reported fault is capacity even if a policy
    rejects it. A controller would otherwise buy one such node after another.
    """
    planner = _PolicyPlanner(inputs, policies, counts_idle_nodes=counts_idle_nodes)
    with policies.session.trial(), planner.overlay.trial():
        planner.allocate()
        return planner.complete(solve(planner.remainder()))


class _PolicyPlanner:
    """Places policy jobs, and merges their results with the plan for the other pods."""

    def __init__(self, inputs: PlanInput, policies: PolicyJobs, *, counts_idle_nodes: bool) -> None:
        self._counts_idle_nodes = counts_idle_nodes
        self.overlay = Overlay(inputs.tables.ledger)
        self._inputs = inputs
        self._policies = policies
        self._session = policies.session
        minimums = {task.pod.uid: job.minimum for job in policies.jobs for task in job.pending}
        self._gangs = [
            replace(gang, minimum=minimums.get(gang.pending[0].pod.uid, gang.minimum))
            for gang in inputs.gangs
        ]
        self._members = {pod.uid for gang in self._gangs for pod in gang.pods}
        # By uid: why pods cannot be planned for, and why others need new nodes.
        self._blocked: dict[str, str] = {}
        self._causes: dict[str, str] = {}
        self._kinds: dict[str, ConstraintKind] = {}
        # By uid: the topology of blocked pods that new nodes may complete.
        self._constraints: dict[str, TopologyBlock] = {}

    def allocate(self) -> None:
        """Place whole jobs, then the parts of those that new nodes may complete."""
        session, policies = self._session, self._policies
        jobs = sorted(
            (job for job in policies.jobs if job.pending),
            key=lambda job: (-job.priority, not job.created),
        )
        unusable: set[tuple[int, str]] = set()
        results = [(job, policies.allocate(job)) for job in jobs]
        for job, result in results:
            if not policies.is_node_level(job):
                self._block(job, result if isinstance(result, Waiting) else None)
                self._offer_scale_up(job, unusable)
            elif isinstance(result, Waiting):
                self._allocate_partly(job, result)
        for job in filter(policies.is_node_level, jobs):
            candidates_by_uid = {
                task.pod.uid: session.evaluate(job, task)
                for task in self._unassigned(job)
                if task.count and task.pod.uid not in self._blocked
            }
            for candidates in set(candidates_by_uid.values()):
                if rows := self._inputs.tables.candidates(candidates.filters.pod_class).tolist():
                    unusable.update((row, job.resource) for row in rows)
                    self._causes |= dict.fromkeys(candidates_by_uid, f"{candidates.summary()}.")
        # The planner only counts resources, so it must not see the chips that policies rejected.
        for row, resource in unusable:
            if self._counts_idle_nodes and self._is_idle_and_intact(row, resource):
                continue
            amounts = ((resource, session.ledger.resources.free(row)[resource]),)
            self.overlay.hold(Holding(uid=f"unusable {resource} {row}", row=row, amounts=amounts))

    def remainder(self) -> PlanInput:
        """Return the input without the pods that are placed or blocked."""
        placed = self._session.assignments
        done = placed.keys() | (self._blocked.keys() - self._constraints.keys())
        return replace(
            self._inputs,
            pending=[pod for pod in self._inputs.pending if pod.uid not in done],
            gangs=[
                self._with_constraint(_with_placed(gang, placed))
                for gang in self._gangs
                if any(pod.uid not in done for pod in gang.pods)
            ],
        )

    def complete(self, plan: ScaleUpPlan) -> ScaleUpPlan:
        """Add the policy jobs to the plan for the remainder."""
        planned = {result.gang.identity: result for result in plan.gangs}
        if self._constraints:
            plan = self._settle_scale_ups(plan, planned)
        gangs = tuple(self._result(gang, planned.get(gang.identity)) for gang in self._gangs)
        unmet = {pod.uid for result in gangs if not result.is_met for pod in result.gang.pods}
        assignments = self._session.assignments.items()
        fitting = [
            (assignment.task.pod, assignment.node)
            for uid, assignment in assignments
            if uid not in unmet
        ]
        stuck = [self._with_cause(pods) for pods in plan.unschedulable]
        stuck += [
            UnschedulablePods(
                pods=(pod,),
                pod_class=self._inputs.classifier.classify(pod),
                on_nodes=(),
                message=f"{self._blocked[pod.uid]}.",
                on_groups=(),
                closest="",
            )
            for pod in self._inputs.pending
            if pod.uid in self._blocked and pod.uid not in unmet
        ]
        return replace(
            plan, on_existing=(*fitting, *plan.on_existing), unschedulable=tuple(stuck), gangs=gangs
        )

    def _allocate_partly(self, job: Job, waiting: Waiting) -> None:
        """Place the pods of a job that fit, and leave the rest to new nodes."""
        # `minResources` count only as far as the job has pods for them.
        minimum, uids = self._policies.covering_pods(job), {task.pod.uid for task in job.pending}
        indexes = (i for i, gang in enumerate(self._gangs) if gang.pending[0].pod.uid in uids)
        if minimum is not None and (index := next(indexes, None)) is not None:
            self._gangs[index] = replace(self._gangs[index], minimum=minimum)
        elif self._policies.lacks_min_resources(job):
            self._blocked |= dict.fromkeys(uids, describe_waiting(waiting))
            self._kinds |= dict.fromkeys(uids, ConstraintKind.MIN_RESOURCES)
            return
        self._policies.allocate_partly(job)

    def _is_idle_and_intact(self, row: int, resource: str) -> bool:
        npu, resources = self._session.npu[row], self._session.ledger.resources
        has_fault = npu is not None and (
            npu.is_unhealthy
            or npu.is_preseparated
            or npu.is_subhealthy
            or npu.unavailable
            or npu.network_unhealthy
        )
        return not (has_fault or resources.used[resources.index(resource), row])

    def _unassigned(self, job: Job) -> list[Task]:
        return [task for task in job.pending if task.pod.uid not in self._session.assignments]

    def _block(self, job: Job, waiting: Waiting | None) -> None:
        waiting = waiting or Waiting(WaitReason.TOPOLOGY, "no further block of the job fits")
        uids = [task.pod.uid for task in self._unassigned(job)]
        self._blocked |= dict.fromkeys(uids, describe_waiting(waiting))
        if waiting.reason is WaitReason.TOPOLOGY:
            self._kinds |= dict.fromkeys(uids, ConstraintKind.POLICY_TOPOLOGY)
        elif uids and self._policies.lacks_min_resources(job):
            self._kinds |= dict.fromkeys(uids, ConstraintKind.MIN_RESOURCES)

    def _offer_scale_up(self, job: Job, unusable: set[tuple[int, str]]) -> None:
        """Let the planner complete a blocked gang. Add the rows that its policy rejects."""
        session, tasks = self._session, self._unassigned(job)
        is_gang = tasks and tasks[0].pod.uid in self._members
        if not (is_gang and self._inputs.groups) or validate_job(session, job):
            return
        if constraint := constraint_of(session, job, expects_reports=self._counts_idle_nodes):
            self._constraints |= {task.pod.uid: constraint for task in tasks}
            for candidates in {session.evaluate(job, task) for task in tasks if task.count}:
                rows = self._inputs.tables.candidates(candidates.filters.pod_class).tolist()
                unusable.update((row, job.resource) for row in rows if not candidates.fits(row))

    def _with_constraint(self, gang: Gang) -> Gang:
        constraint = self._constraints.get(gang.pending[0].pod.uid)
        return replace(gang, topology=constraint) if constraint else gang

    def _settle_scale_ups(
        self, plan: ScaleUpPlan, planned: dict[tuple[str, str, str], GangResult]
    ) -> ScaleUpPlan:
        """Unblock the pods that new nodes help, and drop the planner's results for other gangs.

        On the existing nodes alone, the policy decides.
        """
        on_new_nodes = {pod.uid for step in plan.steps for node in step.nodes for pod in node.pods}
        placed = {pod.uid for pod, _ in plan.placements}
        for identity, result in list(planned.items()):
            uids = [pod.uid for pod in result.gang.pods if pod.uid in self._constraints]
            is_helped = not on_new_nodes.isdisjoint(uids) or (
                self._counts_idle_nodes and not placed.isdisjoint(uids)
            )
            for uid in uids:
                if is_helped and uid in placed:
                    del self._blocked[uid]
                elif result.scale_up_obstacle:
                    self._blocked[uid] += f". {result.scale_up_obstacle}"
            if uids and not is_helped:
                del planned[identity]
        return replace(
            plan,
            on_existing=tuple(
                pair for pair in plan.on_existing if pair[0].uid not in self._blocked
            ),
            unschedulable=tuple(
                entry for entry in plan.unschedulable if entry.pods[0].uid not in self._blocked
            ),
        )

    def _with_cause(self, pods: UnschedulablePods) -> UnschedulablePods:
        cause = self._causes.get(pods.pods[0].uid)
        return replace(pods, message=cause, causes=()) if cause else pods

    def _result(self, gang: Gang, planned: GangResult | None) -> GangResult:
        if planned is not None:
            obstacle = planned.obstacle and self._with_cause(planned.obstacle)
            return replace(planned, gang=gang, obstacle=obstacle)
        uid = next((pod.uid for pod in gang.pods if self._blocked.get(pod.uid)), "")
        counts = tally(gang, self._blocked)
        return GangResult(
            gang=gang,
            tally=counts,
            is_met=not counts.missing,
            constraint=self._blocked.get(uid, ""),
            constraint_kind=self._kinds.get(uid, ConstraintKind.OTHER),
        )


def _with_placed(gang: Gang, placed: Container[str]) -> Gang:
    """Return a gang whose placed pods count as running."""
    counts = Counter(member.task for member in gang.pending if member.pod.uid in placed)
    return replace(
        gang,
        scheduled_count=gang.scheduled_count + counts.total(),
        tasks=tuple(
            replace(task, scheduled_count=task.scheduled_count + counts[task.name])
            for task in gang.tasks
        ),
        pending=tuple(member for member in gang.pending if member.pod.uid not in placed),
    )
