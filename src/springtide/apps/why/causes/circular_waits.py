"""Finds the pods that hold a job's room, and that do not end before the job or another has started.

Such a wait costs nothing to end. So it is also the cause if new nodes would start the job, unless an
autoscaler is known to add them.
"""

from collections.abc import Callable, Sequence
from functools import cached_property

from msgspec.structs import replace

from springtide.apps.why.causes.base import Cause
from springtide.apps.why.causes.cluster import JobCluster
from springtide.apps.why.causes.half_started import Deadlock, HalfStarted
from springtide.apps.why.causes.starting import OwnPods
from springtide.apps.why.causes.workload import Rollout
from springtide.apps.why.report import Verdict
from springtide.apps.why.selection.job_selection import SelectedJob
from springtide.apps.why.selection.waiting import parts_of
from springtide.model.outlook import Outlook
from springtide.model.pod import Pod
from springtide.model.step import Delay, Step
from springtide.state.partial_groups import PartialGroup
from springtide.state.present import is_dated


class CircularWaits:
    """The circular waits of a job, whose `pending` pods otherwise have the cause `lack`.

    `on_present_nodes` returns why they would not fit without new nodes, even if nothing else ran.
    """

    def __init__(
        self,
        cluster: JobCluster,
        job: SelectedJob,
        pending: Sequence[Pod],
        lack: Cause,
        on_present_nodes: Callable[[], Cause | None],
    ) -> None:
        self._cluster = cluster
        self._evaluation = cluster.evaluation
        self._job = job
        self._pending = pending
        self._lack = lack
        self._offer = lack.unaided_nodes
        self._on_present_nodes = on_present_nodes

    def rollout(self) -> Cause | None:
        """Whatever the new pods of a rollout lack, they would have it without the old ones."""
        jobs, offer = (self._job, *parts_of(self._job, self._cluster.owners)), self._offer
        job = next((j for j in jobs if self._evaluation.has_old_pods(j.label, j.pods)), None)
        if job is None:
            return None
        old_pods, after, planner = self._cluster.rollouts.of(job)
        keys = {pod.key for pod in job.pods}
        pods = [pod for pod in (*after.decoded.pods, *after.decoded.manifests) if pod.key in keys]
        pending = [pod for pod in pods if not pod.node_name]
        planned = planner.plan_for(pending)
        if planned.unplaced(pending) or any(map(after.blocker, pending)):
            return None
        if offer and any(pod.key not in planned.now for pod in pending):
            return None
        if delay := self._new_pod_starting(job):
            return OwnPods(text=delay.text, remedy=delay.remedy).beside(offer)
        if self._is_left_to_update():
            return None
        if offer and self._on_present_nodes():
            offer = replace(offer, without=Verdict.NEVER)
        return Rollout(
            verdict=self._lack.verdict,
            outlook=self._lack.outlook,
            offer=offer,
            obstacle=self._lack.rollout_obstacle({pod.name for pod in job.pods if pod.created}),
            old_pods=old_pods,
            workload_kind=job.kind,
        )

    def _is_left_to_update(self) -> bool:
        """Return whether the gang scheduler finds room for every pod that the rollout needs."""
        by_uid = self._evaluation.gang_forecast.pods
        forecasts = [by_uid.get(pod.uid) for pod in self._pending]
        return all(
            item and (item.node or item.is_promised or item.is_surplus) for item in forecasts
        )

    def _new_pod_starting(self, job: SelectedJob) -> Delay | None:
        """Return the wait for a new pod that has a node. Once it is ready, an old one makes room."""
        entry = self._cluster.owners.named(job.kind, job.namespace, job.name)
        if entry and entry.is_manifest:
            return None
        # The pods of a half-started group do not become ready.
        idle = {pod.key for group in self._own for pod in group.bound}
        bound = [pod for pod in job.pods if pod.node_name and pod.key not in idle]
        step = self._evaluation.steps.running.rollouts.new_pod(job.kind, entry, bound)
        return step if isinstance(step, Delay) and not step.is_failing else None

    def half_started(self) -> Cause | None:
        """The job has pods that wait for its others, which have no room even if other jobs end."""
        if not self._own:
            return None
        never, group = self._on_present_nodes() if self._offer else self._lack, self._own[0]
        if not (never and never.lacks_own_room) or never.needed_repair:
            return None
        # Two groups of one job may each have room without the other.
        if self._own[1:] and any(item.job == group.job for item in self._blockers):
            return None
        placed = max(0, len(group.waiting) - never.unplaced_pods)
        if placed >= group.needed:
            return None
        cause = HalfStarted(
            own=self._own,
            lack=self._lack,
            dra=self._evaluation.decoded.device_objects,
            fitting=(*group.bound, *group.waiting[:placed]),
        )
        return self._with_verdict(cause, self._own)

    def deadlock(self) -> Cause | None:
        """The job's room is held by half-started jobs that waiting does not complete."""
        deadlocks, own = self._cluster.deadlocks, self._own
        if self._lack.queue_hold or self._lack.victims or not (blockers := self._blockers):
            return None
        is_mutual = bool(own) and deadlocks.is_blocked_by(blockers[0], own)
        # A job that has only just lost a node may well get it back.
        if not is_mutual and any(map(self._is_new, blockers)):
            return None
        to_stop = deadlocks.fewest_to_stop(self._pending, blockers) if self._cluster.advises else ()
        cause = Deadlock(
            own=own,
            lack=self._lack,
            dra=self._evaluation.decoded.device_objects,
            blockers=blockers,
            is_mutual=is_mutual,
            to_stop=to_stop,
        )
        return self._with_verdict(cause, [*own, *blockers])

    @cached_property
    def _own(self) -> list[PartialGroup]:
        return self._cluster.deadlocks.groups_of(self._pending)

    @cached_property
    def _blockers(self) -> list[PartialGroup]:
        return self._cluster.deadlocks.blockers(self._pending)

    def _with_verdict(self, cause: Cause, groups: Sequence[PartialGroup]) -> Cause:
        """An autoscaler that the input does not show would have completed a group in time."""
        is_new = any(map(self._is_new, groups))
        if self._offer:
            cause = replace(cause, offer=replace(self._offer, without=Verdict.NEVER))
            if is_new or not self._own:
                return replace(cause, verdict=Verdict.AFTER_SCALE_UP, outlook=Outlook.WAITING)
        return replace(cause, outlook=Outlook.WAITING) if is_new else cause

    def _is_new(self, group: PartialGroup) -> bool:
        """A group of unknown age may be new. An input without any times has no autoscaler to wait for."""
        if not group.since_s:
            return is_dated(self._evaluation.decoded)
        return not self._evaluation.steps.actors.is_overdue(Step.JOIN, group.since_s)
