"""Finds the cause of a job's verdict, from its queue's decision and the plan that `plan` would make."""

from collections.abc import Callable, Sequence
from functools import cached_property
from typing import Final, NamedTuple

from msgspec.structs import replace

from springtide.apps.why.causes.arrivals import with_arrivals, with_own_pods
from springtide.apps.why.causes.base import Cause, Victims
from springtide.apps.why.causes.circular_waits import CircularWaits
from springtide.apps.why.causes.cluster import JobCluster
from springtide.apps.why.causes.details import CauseDetails
from springtide.apps.why.causes.gang_forecast import describe_wait, gang_victims, way_out
from springtide.apps.why.causes.idle_causes import never_cause
from springtide.apps.why.causes.job_plan import JobPlan
from springtide.apps.why.causes.quota import NamespaceQuota, Queue
from springtide.apps.why.causes.room import (
    NodesHeld,
    NodesInUse,
    NodesUnusable,
    ScaleUp,
    ScaleUpFailed,
)
from springtide.apps.why.causes.starting import HasRoom, NodesStarting, Preemption
from springtide.apps.why.causes.workload import (
    BufferNotReady,
    Deleted,
    PodBlocked,
    PodNotEvaluated,
    RequestEnded,
)
from springtide.apps.why.report import WAITING, State, Verdict
from springtide.apps.why.selection.job_selection import SelectedJob
from springtide.apps.why.selection.pod_selection import SelectedPod
from springtide.apps.why.wording.obstacle import describe_obstacle, is_removable
from springtide.apps.why.wording.victims import by_workload, leaving_victims, scheduler_of
from springtide.model.admission import Admission, AdmissionState, Wait
from springtide.model.capacity_request import (
    READY_FOR_PROVISIONING,
    CapacityBuffer,
    Condition,
    ProvisioningRequest,
)
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.gang_job import Blocker
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.timeline import quote
from springtide.state.autoscaler_statuses import has_status
from springtide.state.checks.pools import pool_problems
from springtide.state.checks.scale_ups import enqueue_problems, failed_groups
from springtide.state.gang_forecast import PodForecast, promised_pods
from springtide.state.timeline.events import FAILED_SCALE_UP

_ENDED: Final = ("Failed", "CapacityRevoked", "BookingExpired")
_HELD: Final = {
    AdmissionState.WAITING: Verdict.WAITS_FOR_QUOTA,
    AdmissionState.NEVER: Verdict.NEVER,
    AdmissionState.UNKNOWN: Verdict.UNKNOWN,
}


class FoundCause(NamedTuple):
    """A cause, and the `problems` of the evidence for it. A queue's cause has its own `wait`."""

    cause: Cause
    problems: Sequence[InputProblem] = ()
    wait: Wait | None = None


_Finder = Callable[[], FoundCause | None]


class JobCauses:
    """The possible causes for one job.

    Of its pods, a partial admission has `kept` some, of which the `pending` ones have no node.
    """

    def __init__(self, cluster: JobCluster, job: SelectedJob) -> None:
        self._cluster = cluster
        self._evaluation = cluster.evaluation
        self._decoded = cluster.evaluation.decoded
        self._job = job
        self.kept = cluster.kept(job)
        self.pending = cluster.unscheduled_among(self.kept)
        self.admissions = cluster.admissions(self.pending)
        self.stopped = cluster.statuses.cause(job)
        self.capacity_object = cluster.capacity_objects.get(job.label)

    def first(self) -> FoundCause:
        """Return the first cause that applies."""
        found = _first(
            [
                # 1. The job's own state says all, so nothing is planned.
                self._stopped,
                self._ended_request,
                self._scheduled,
                # 2. What the job lacks is held by pods that wait for it, so waiting does not help.
                self._circular_wait,
                lambda: self._by_room,
            ]
        )
        if found.cause.verdict is Verdict.NEVER and not self.stopped:
            return found._replace(cause=with_own_pods(found.cause, self._cluster, self._job))
        return found

    @cached_property
    def _by_room(self) -> FoundCause:
        """Return the cause if every other pod is taken to end some day."""
        finders: list[_Finder] = [
            # 3. No room would help.
            self._pod_blocked,
            self._queue_refuses,
            self._promised,
            self._pod_not_evaluated,
            self._pod_denied,
            self._returns_home,
            # 4. The plan has a place for each pod, which may not be enough. For its own pods, the
            # gang scheduler's cycle overrules the plan.
            self._kueue_finds_no_room,
            self._gang_cycle,
            self._nominated,
            self._volume_in_use,
            self._has_room,
            # 5. Some pod lacks room. kube-scheduler preempts at once, even the job's own old pods.
            # An autoscaler that has tried knows of a pool that the input may not show. A job that
            # never fits must not be told to wait for its turn.
            self._preemption,
            self._scale_up_failed,
            self._never,
            self._queue,
            self._namespace_quota,
            self._volume_is_provisioned,
            self._nodes_in_use,
            # 6. Only new nodes are left, or a repair if nobody is known to add them.
            self._new_nodes,
        ]
        return _first(finders)

    @cached_property
    def planned(self) -> JobPlan | None:
        """Return the plan for the pending pods, if the job needs one."""
        if self.stopped or not self.pending:
            return None
        return self._cluster.planner.plan_for(self.pending)

    @cached_property
    def wait(self) -> Wait | None:
        """Return the job's place in Kueue's queue."""
        kueue = self._evaluation.state.kueue
        if kueue is None or len(self.admissions) != 1 or self._cluster.shows_only_causes:
            return None
        return kueue.wait_of(self.admissions[0], self._evaluation.steps.events.now_s)

    @cached_property
    def forecasts(self) -> list[PodForecast]:
        """Return what the gang scheduler does with the pending pods, if it decides on them all."""
        by_uid = self._evaluation.gang_forecast.pods
        if any(pod.uid not in by_uid for pod in self.pending):
            return []
        return [by_uid[pod.uid] for pod in self.pending]

    @property
    def _waiting_forecasts(self) -> list[PodForecast]:
        """The pods that an update needs decide, and its surplus pods only if no others wait."""
        waiting = [item for item in self.forecasts if not item.node]
        return [item for item in waiting if not item.is_surplus] or waiting

    @property
    def _gang_blocker(self) -> Blocker | None:
        return next((item.blocker for item in self.forecasts if item.blocker), None)

    @property
    def _plan(self) -> JobPlan:
        assert self.planned is not None
        return self.planned

    @cached_property
    def _details(self) -> CauseDetails:
        return CauseDetails(self._cluster, self._plan, self.pending)

    @cached_property
    def _unplaced(self) -> list[Pod]:
        return self._plan.unplaced(self.pending)

    @cached_property
    def _fits_now(self) -> bool:
        return all(pod.key in self._plan.now for pod in self.pending)

    @cached_property
    def _holds(self) -> list[Admission]:
        return [item for item in self._cluster.admissions(self._unplaced) if item.holds_pods]

    @cached_property
    def _on_idle_nodes(self) -> Cause | None:
        """Return why the job would not fit even if nothing else ran, if it would not."""
        if not self._unplaced:
            return None
        # The gang scheduler holds nodes only for a job that has run or can run.
        if self.forecasts and any(pod.nominated_node for pod in self.pending):
            return None
        return never_cause(self._cluster, self._cluster.idle, self._plan, self._details, self.kept)

    @cached_property
    def _on_present_nodes(self) -> Cause | None:
        """Return why the job would not fit without new nodes even if nothing else ran, if it would not."""
        idle = self._cluster.idle_at_present_size
        return never_cause(self._cluster, idle, self._plan, self._details, self.kept)

    @cached_property
    def _victims(self) -> Victims | None:
        """Return whom the scheduler preempts for any of the pods."""
        by_uid = self._evaluation.gang_forecast.pods
        forecasts = (by_uid[pod.uid] for pod in self.pending if pod.uid in by_uid)
        if evicted := gang_victims(forecasts, self._decoded):
            # The delay is the time in which an autoscaler can request the nodes instead.
            is_bought = evicted.delay_s and not (self._unplaced or self._fits_now)
            return None if is_bought else evicted
        by_pod = self._evaluation.preemptions.victims
        victims = {pod.uid: pod for own in self.pending for pod in by_pod.get(own.uid, ())}
        running = (pod for pod in victims.values() if not pod.is_terminating)
        jobs = by_workload(running, self._decoded, "kube-scheduler")
        return Victims(by="kube-scheduler", jobs=jobs) if jobs else None

    def _stopped(self) -> FoundCause | None:
        return FoundCause(self.stopped) if self.stopped else None

    def _ended_request(self) -> FoundCause | None:
        item = self.capacity_object
        if item is None:
            return None
        if item.is_terminating:
            return FoundCause(Deleted())
        if _final_status(item) is None:
            return None
        return FoundCause(BufferNotReady() if isinstance(item, CapacityBuffer) else RequestEnded())

    def _scheduled(self) -> FoundCause | None:
        return None if self.pending else FoundCause(self._cluster.statuses.scheduled(self._job))

    def _circular_wait(self) -> FoundCause | None:
        found = self._by_room
        if not found.cause.is_left_waiting:
            return None
        waits = CircularWaits(
            self._cluster, self._job, self.pending, found.cause, lambda: self._on_present_nodes
        )
        cause = waits.rollout() or waits.half_started() or waits.deadlock()
        return FoundCause(cause, found.problems) if cause else None

    def _pod_blocked(self) -> FoundCause | None:
        for pod in self.pending:
            gap = self._evaluation.blocker(pod)
            # A pod that the API server denies is never created, whatever would block it then.
            if gap and not gap.passes and not self._pod_denied():
                return FoundCause(PodBlocked.by(gap))
        return None

    def _queue_refuses(self) -> FoundCause | None:
        """The queue never admits the job, or its decision is unknown."""
        for admission in self._holds:
            if admission.state is not AdmissionState.WAITING:
                return self._held(admission)
        return None

    def _promised(self) -> FoundCause | None:
        """The gang scheduler has chosen the nodes, and waits for other pods to leave them."""
        waiting = self._waiting_forecasts
        if not waiting or not all(item.is_promised for item in waiting):
            return None
        if self._victims:
            return FoundCause(Preemption(victims=self._victims))
        # What the scheduler has published has the expiry, even if its settings were not read.
        return self._returns_home() or FoundCause(_nodes_held(waiting[0]))

    def _returns_home(self) -> FoundCause | None:
        """No pod tells of this wait behind Volcano, or before the job's controller creates one."""
        eviction = self._evaluation.gang_forecast.eviction_of(self.pending)
        if eviction and eviction.wait:
            text = f'the gang scheduler says "{eviction.wait}"'
            return FoundCause(NodesHeld(text=text, remedy=way_out(eviction.wait)))
        return None

    def _gang_cycle(self) -> FoundCause | None:
        if not self.forecasts or any(map(self._evaluation.blocker, self.pending)):
            return None
        waiting = self._waiting_forecasts
        if not waiting:
            return None if self._holds or self._has_rival() else self._placed(HasRoom())
        unserved = [item for item in waiting if not item.victims]
        if not unserved:
            return FoundCause(Preemption(victims=self._victims)) if self._victims else None
        if self._fits_now:
            return FoundCause(self._with_victims(_nodes_held(unserved[0])))
        return None

    def _has_rival(self) -> bool:
        """Return whether the plan puts a pod that the cycle does not know on one of its nodes."""
        nodes = {item.node for item in self.forecasts}
        return any(
            node in nodes and pod.spec.scheduler_name != GANG_SCHEDULER
            for pod, node in self._plan.plan.on_existing
        )

    def _pod_not_evaluated(self) -> FoundCause | None:
        for pod in self._unplaced:
            if pod.key in self._plan.blocked and not promised_pods([pod]):
                return FoundCause(
                    PodNotEvaluated(pod=pod.name, obstacle=self._plan.blocked[pod.key])
                )
        return None

    def _pod_denied(self) -> FoundCause | None:
        cause = self._on_idle_nodes
        return FoundCause(cause) if cause and cause.is_denial else None

    def _kueue_finds_no_room(self) -> FoundCause | None:
        """The planner may find a packing that Kueue does not try."""
        if not (self._fits_now and any(item.lacks_room for item in self.admissions)):
            return None
        return self._placed(self._details.nodes_in_use(NodesInUse()))

    def _nominated(self) -> FoundCause | None:
        """The pods are promised room that is not free yet."""
        if not self._fits_now:
            return None
        nominated = [pod for pod in self.pending if pod.nominated_node]
        for pod in nominated:
            selected = SelectedPod(pod=pod, state=State.NOMINATED)
            alone = self._cluster.explainer.explain(selected, searches=False)
            if alone.obstacle is None:
                continue
            if victims := leaving_victims(nominated, self._decoded):
                return self._placed(Preemption(victims=Victims(by=scheduler_of(pod), jobs=victims)))
            return self._placed(self._details.nodes_in_use(NodesInUse(alone=alone)))
        return None

    def _volume_in_use(self) -> FoundCause | None:
        if self._unplaced:
            return None
        gap = next(filter(None, map(self._evaluation.blocker, self.pending)), None)
        return FoundCause(PodBlocked.by(gap)) if gap else None

    def _has_room(self) -> FoundCause | None:
        return self._placed(HasRoom()) if self._fits_now else None

    def _preemption(self) -> FoundCause | None:
        by_pod = self._evaluation.preemptions.victims
        if self._victims is None or any(pod.uid not in by_pod for pod in self.pending):
            return None
        # A rollout can spare its old pods. Any other job would only trade one pod for another.
        job, evicted = self._job, {pod.uid for own in self.pending for pod in by_pod[own.uid]}
        evicts_own = any(pod.uid in evicted for pod in job.pods)
        if evicts_own and not self._evaluation.has_old_pods(job.label, job.pods):
            return None
        return FoundCause(Preemption(victims=self._victims))

    def _scale_up_failed(self) -> FoundCause | None:
        if self._holds:
            return None
        if not self._unplaced:
            # A status would say which groups still work.
            if has_status(self._decoded):
                return None
            cause = self._reported_failure(self._plan.needing_scale_up(self.pending))
            return self._placed(self._details.with_pod(cause)) if cause else None
        never = self._on_idle_nodes
        cause = None if never else self._failed_group()
        # The autoscaler has found a group for the pod, even if the input shows none.
        if cause is None and (never is None or never.needs_other_pool):
            cause = self._reported_failure(self._unplaced)
        return FoundCause(self._with_victims(self._details.with_pod(cause))) if cause else None

    def _never(self) -> FoundCause | None:
        if self._on_idle_nodes is None:
            return None
        cause = with_arrivals(self._on_idle_nodes, self._cluster, self._job, self._unplaced)
        # What is on its way does not depend on pools that the input lacks.
        if cause and cause.verdict not in {Verdict.NEVER, Verdict.UNKNOWN}:
            return FoundCause(cause)
        return self._left_out(cause) if cause else None

    def _queue(self) -> FoundCause | None:
        if not self._holds:
            return None
        found = self._held(self._holds[0])
        # A pool that was not read matters only if the job has its quota.
        if self._holds[0].lacks_room:
            return self._left_out(found.cause)._replace(wait=found.wait)
        return found

    def _namespace_quota(self) -> FoundCause | None:
        for pod in self._unplaced:
            if pod.key in self._plan.denied:
                denial, holders = self._plan.denied[pod.key], self._details.quota_holders(pod)
                return self._left_out(NamespaceQuota(pod=pod.name, denial=denial, holders=holders))
        obstacle = self._plan.obstacle(self._unplaced[0]) if self._unplaced else None
        if obstacle is None or not obstacle.shortages:
            return None
        holders = self._details.quota_holders(self._unplaced[0])
        return self._left_out(NamespaceQuota(obstacle=obstacle, holders=holders))

    def _volume_is_provisioned(self) -> FoundCause | None:
        if not self._unplaced:
            return None
        claim = self._evaluation.steps.scheduler.awaited_claim(self._unplaced[0])
        if claim is None:
            return None
        text = f"StorageClass {claim.class_name} is provisioning claim {claim.key}"
        return self._left_out(PodBlocked(verdict=Verdict.WAITS_FOR_NODES, obstacle=text, remedy=""))

    def _nodes_in_use(self) -> FoundCause | None:
        if not self._unplaced:
            return None
        pod = self._unplaced[0]
        cause = NodesInUse(
            left_out=self._plan.left_out(pod),
            preemption=self._details.outlook(pod),
            blocker=self._gang_blocker,
        )
        return self._left_out(self._details.nodes_in_use(cause))

    def _new_nodes(self) -> FoundCause:
        added, awaited = self._plan.added(self.pending), self._plan.awaited(self.pending)
        snapshot, groups = self._evaluation.state.snapshot, {*added, *awaited}
        problems = list(pool_problems(self._decoded, snapshot, unplaced=(), scaled_up=groups))
        if awaited and not added:
            return self._placed(NodesStarting(awaited=awaited), problems)
        if added:
            problems += enqueue_problems(self._decoded, self._job.label, self.admissions)
        autoscalers = self._evaluation.steps.autoscalers
        pods = self._plan.needing_scale_up(self.pending) or self.pending
        cause = ScaleUp(
            added=added,
            blocker=self._gang_blocker,
            has_autoscaler=all(autoscalers.is_shown(pods[0], group) for group in added),
            is_refused=autoscalers.has_refused(pods[0]),
            coming=self._cluster.node_requests.uncounted(self.pending),
        )
        cause = self._details.scale_up(cause)
        instead = self._nodes_unusable(cause) or self._rest_of_group(cause)
        return self._placed(instead or cause, problems)

    def _rest_of_group(self, cause: ScaleUp) -> Cause | None:
        """Nobody is known to add nodes for a half-started job, which has room once others have ended."""
        offer = cause.unaided_nodes
        if (
            not (offer and self._cluster.deadlocks.groups_of(self.pending))
            or self._on_present_nodes
        ):
            return None
        return NodesInUse(verdict=Verdict.AFTER_SCALE_UP, offer=offer, alone=cause.alone)

    def _nodes_unusable(self, cause: ScaleUp) -> Cause | None:
        """Nobody is known to add nodes, and the present ones would do after a repair or a small change."""
        offer, alone, nearest = cause.unaided_nodes, cause.alone, cause.nearest
        if offer is None or alone is None or cause.blocker:
            return None
        obstacle = (
            describe_obstacle(nearest) if nearest and is_removable(nearest, alone.verdicts) else ""
        )
        if not (obstacle or (self.kept[1:] and self._cluster.has_broken_nodes(self.pending))):
            return None
        never = self._on_present_nodes
        if never:
            offer = replace(offer, without=Verdict.NEVER)
        if repair := never and never.needed_repair:
            obstacle = f"it needs {repair.nodes}, which {repair.state}"
            return self._details.with_pod(
                NodesUnusable(obstacle=obstacle, repair=repair.remedy, offer=offer)
            )
        # What makes room for one pod is the cause only if the job's other pods lack nothing else.
        if obstacle and (len(self.pending) == 1 or (never and never.explained_pod())):
            return self._details.with_pod(NodesUnusable(obstacle=obstacle, offer=offer))
        return None

    def _placed(self, cause: Cause, problems: Sequence[InputProblem] = ()) -> FoundCause:
        """Return the finding for a job whose pods the plan places, which the scheduler may not."""
        problems = [*self._plan.problems_of(self.pending), *problems]
        return FoundCause(self._with_victims(cause), problems)

    def _left_out(self, cause: Cause) -> FoundCause:
        """Return the finding for a job with an unplaced pod, which a pool that was not read may take."""
        snapshot = self._evaluation.state.snapshot
        problems = pool_problems(self._decoded, snapshot, unplaced=self._unplaced, scaled_up=())
        return FoundCause(self._with_victims(cause), list(problems))

    def _with_victims(self, cause: Cause) -> Cause:
        """kube-scheduler preempts for a pod even if the job's other pods then wait."""
        if cause.verdict in {Verdict.AFTER_SCALE_UP, Verdict.WAITS_FOR_NODES} and self._victims:
            return replace(cause, victims=self._victims)
        return cause

    def _held(self, admission: Admission) -> FoundCause:
        verdict = Verdict.WAITS_FOR_NODES if admission.lacks_room else _HELD[admission.state]
        cause = Queue(verdict=verdict, admission=admission)
        if verdict is Verdict.NEVER:
            return FoundCause(replace(cause, outlook=admission.outlook))
        if verdict not in WAITING:
            return FoundCause(cause)
        cause, wait = self._details.queue(cause, self.wait)
        return FoundCause(cause, wait=wait)

    def _failed_group(self) -> ScaleUpFailed | None:
        statuses, obstacle = self._decoded.scale_ups, self._plan.obstacle(self._unplaced[0])
        if obstacle is None:
            return None
        for name in failed_groups(statuses, obstacle):
            status = statuses[name]
            return ScaleUpFailed(group=name, failure=status.failure, retry_s=status.retry_s)
        return None

    def _reported_failure(self, pods: Sequence[Pod]) -> ScaleUpFailed | None:
        for pod in pods:
            found = self._evaluation.steps.events.latest(pod, FAILED_SCALE_UP)
            # After a failure, the autoscaler tries another group at once.
            if found and not self._cluster.node_requests.uncounted([pod]):
                _, event = found
                failure = f"the autoscaler reports {quote(event.reason, event.message)}"
                return ScaleUpFailed(failure=failure)
        return None


def _nodes_held(forecast: PodForecast) -> NodesHeld:
    if blocker := forecast.blocker:
        return NodesHeld(text=blocker.text, remedy=blocker.remedy)
    return NodesHeld(text=describe_wait(forecast.wait), remedy=way_out(forecast.wait))


def _first(finders: Sequence[_Finder]) -> FoundCause:
    for finder in finders:
        if found := finder():
            return found
    raise AssertionError("the last cause always applies")


def quoted_status(item: ProvisioningRequest | CapacityBuffer) -> Condition | None:
    """Return the condition of a request or a buffer that its answer quotes."""
    if item.is_terminating:
        return None
    if final := _final_status(item):
        return final
    if isinstance(item, ProvisioningRequest):
        return item.condition("Provisioned")
    status = item.condition("Provisioning")
    return status if status and status.status == "False" else None


def _final_status(item: ProvisioningRequest | CapacityBuffer) -> Condition | None:
    """Return the condition by which it reserves no capacity, whatever room there is."""
    if isinstance(item, CapacityBuffer):
        ready = item.condition(READY_FOR_PROVISIONING)
        return ready if ready and ready.status == "False" else None
    ended = next(filter(item.has_condition, _ENDED), "")
    return item.condition(ended) if ended else None
