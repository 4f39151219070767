"""The causes that come before any planning: a job's own status, or a manifest without pods."""

from collections.abc import Callable, Sequence
from functools import cached_property

from msgspec.structs import replace

from springtide.apps.why.causes.base import Cause
from springtide.apps.why.causes.starting import Finished, LeftOver, OwnPods, Scheduled
from springtide.apps.why.causes.workload import (
    Deleted,
    Failed,
    ManagedElsewhere,
    NotEvaluated,
    Paused,
    Rejected,
    Suspended,
)
from springtide.apps.why.report import Verdict
from springtide.apps.why.selection.job_selection import SelectedJob
from springtide.apps.why.selection.waiting import parts_of
from springtide.apps.why.wording.demand import format_devices
from springtide.base.formatting import format_age
from springtide.base.timestamps import parse_timestamp
from springtide.engine.placement.demand import accelerator_request
from springtide.model.outlook import Outlook, worst
from springtide.model.pod import Pod
from springtide.state.evaluation import Evaluation
from springtide.state.timeline.containers import job_failure, pod_failure
from springtide.state.timeline.readiness import is_ready
from springtide.state.timeline.running import is_said_to_run
from springtide.state.timeline.workloads import cluster_of, has_condition, is_starting, stored_state
from springtide.state.usage.holders import HolderFaults, holds_devices
from springtide.state.workload_demand import queue_test
from springtide.wire.k8s import schema
from springtide.wire.k8s.admission_input import submitted_labels
from springtide.wire.k8s.controllers.kind import Ending
from springtide.wire.k8s.controllers.status import is_service
from springtide.wire.k8s.controllers.table import row_of
from springtide.wire.k8s.job_endings import ending_of
from springtide.wire.k8s.workloads import WorkloadEntry


class JobStatuses:
    def __init__(self, evaluation: Evaluation) -> None:
        self._decoded = evaluation.decoded
        self._owners = evaluation.owners
        self._ledger = evaluation.state.snapshot.ledger
        self._faults = HolderFaults(evaluation.decoded)
        self._steps = evaluation.steps
        self._paused = {item.label for item in evaluation.given.rollouts if item.is_paused}

    def cause(self, job: SelectedJob) -> Cause | None:
        """Return what stops a job wherever its pods would fit, if anything does."""
        rejections = self._decoded.admission.rejections
        new = next(filter(self._owners.is_manifest, job.pods), None)
        labels = (job.label, *(submitted_labels(new) if new and rejections else ()))
        for label in labels:
            if label in rejections and not self._decoded.admission.doubt_about(label):
                return Rejected(rejection=rejections[label])
        if job.label in self._paused:
            return Paused()
        if job.is_left_out:
            return NotEvaluated()
        if entry := self._stored(job):
            is_leaving = entry.workload.metadata.deletion_timestamp
            return self._ended(entry) or (Deleted() if is_leaving else _elsewhere(entry, job))
        if job.kind == "Pod":
            return self._ended_pod(job.pods[0]) if job.pods else None
        is_manifest = new or self._owners.named(job.kind, job.namespace, job.name)
        return None if is_manifest else self._ended_pods(job)

    def with_suspension(self, cause: Cause, job: SelectedJob) -> Cause:
        """A prediction for a stored job holds only if somebody resumes it."""
        entry = self._stored(job)
        if entry is None or not stored_state(entry).is_suspended or self._is_queued(entry):
            return cause
        verdict = Verdict.NEVER if cause.verdict is Verdict.NEVER else Verdict.UNKNOWN
        outlook = worst(cause.outlook, Outlook.WAITING)
        return Suspended(verdict=verdict, outlook=outlook, resumed=cause)

    def current(self, job: SelectedJob) -> SelectedJob:
        """Leave out the broken pods that a rollout replaces."""
        entry = self._owners.named(job.kind, job.namespace, job.name)
        if entry and entry.is_manifest:
            return job
        superseded = self._steps.running.rollouts.superseded(job.kind, entry, job.pods)
        old = {pod.key for pod in superseded}
        if any(not (pod.node_name or pod.key in old) for pod in job.pods):
            # The room that an old pod holds may be what a new one waits for.
            old = {pod.key for pod in superseded if not pod.node_name}
        for part in parts_of(job, self._owners):
            old |= {pod.key for pod in part.pods} - {pod.key for pod in self.current(part).pods}
        return replace(job, pods=tuple(pod for pod in job.pods if pod.key not in old))

    def needed(self, job: SelectedJob) -> SelectedJob:
        """Like `current`, and without the further workers of a job that its operator says runs.

        A pod that is unlike all ready ones is no further worker: all work may wait for it.
        """
        job, entry = self.current(job), self._stored(job)
        if not (entry and is_said_to_run(entry)):
            return job
        shapes = {_shape(entry, pod) for pod in job.pods if is_ready(pod)}
        pods = [pod for pod in job.pods if pod.node_name or _shape(entry, pod) not in shapes]
        return replace(job, pods=tuple(pods))

    def with_cluster(self, job: SelectedJob) -> SelectedJob:
        """Add the pods of the RayCluster that a job has selected, while it waits for one of them."""
        entry = self._owners.named(job.kind, job.namespace, job.name)
        name = cluster_of(entry) if entry else ""
        if not (entry and name and (job.pods or is_starting(entry))):
            return job
        stored = self._steps.workloads.cluster_pods(entry)
        pods = [pod for pod in stored if not (pod.is_finished or pod.is_terminating)]
        cluster = self._owners.named(row_of(entry.key).cluster_kind, job.namespace, name)
        pods += (
            pod
            for pod in self._decoded.manifests
            if cluster and self._owners.workload(pod) is cluster
        )
        if all(pod.node_name for pod in pods) or any(pod.node_name for pod in job.pods):
            return job
        return replace(job, pods=(*pods, *job.pods))

    def scheduled(self, job: SelectedJob) -> Cause:
        """Return the cause for a job without unscheduled pods."""
        faults = self._faults.on(job.pods)
        if owner := next((fault.job for fault in faults.values() if fault.job), ""):
            how = f"been left over by {owner.replace('/', ' ', 1)}, which has finished"
            return Finished(outlook=Outlook.NEVER, how=how, left_over=self._left_over(job.pods))
        entry = self._owners.named(job.kind, job.namespace, job.name)
        runs = job.pods or (entry and _may_have_no_pods(entry))
        outlook = Outlook.RUNNING if runs else Outlook.WAITING
        if entry is None or not isinstance(entry.workload, schema.CustomResource):
            return Scheduled(outlook=outlook)
        roles = stored_state(entry).roles
        empty = tuple(role.name for role in roles if role.name and not role.count)
        return Scheduled(outlook=outlook, empty_roles=empty)

    def _stored(self, job: SelectedJob) -> WorkloadEntry | None:
        return self._owners.stored(job.kind, job.namespace, job.name)

    def _ended_pod(self, pod: Pod) -> Cause | None:
        if pod.is_terminating:
            return Deleted()
        if pod.phase == "Failed":
            return Failed(container=pod_failure(pod, self._steps.timelines.now_s))
        return Finished(how="succeeded") if pod.is_finished else None

    def _ended_pods(self, job: SelectedJob) -> Cause | None:
        """Judge a job whose end no object reports."""
        timelines = self._steps.timelines
        stored = timelines.pods_named(job.kind, job.namespace, job.name)
        # A pod that is deleted ends too, in either phase.
        pods = [pod for pod in stored if not (pod.is_finished and pod.is_terminating)]
        failed = [pod for pod in pods if pod.phase == "Failed"]
        size = max(1, self._steps.running.gang_size(job.kind, job.namespace, job.name))
        is_over = all(pod.is_finished for pod in pods) and not job.pods
        if not failed:
            is_done = is_over and len(pods) >= size
            return Finished(how="run: its pods have succeeded") if is_done else None
        failure = job_failure(failed, timelines.now_s)
        # Nobody replaces a pod without a controller.
        if failed[0].owner is None and (is_over or len(pods) - len(failed) < size):
            return Failed(container=failure)
        reason = f": {failure.text}" if failure else ""
        text = f"has no pod left that runs, and its controller may try again{reason}"
        return OwnPods(text=text) if is_over else None

    def _ended(self, entry: WorkloadEntry) -> Cause | None:
        timelines, ending = self._steps.timelines, ending_of(entry)
        if ending is None:
            return None
        left_over = self._left_over(timelines.pods(entry))
        if ending.has_failed:
            failed = Failed(state=ending.reason, message=ending.message, left_over=left_over)
            # At a deadline the pods are killed, which says nothing about them.
            if "Deadline" in failed.state:
                return failed
            return replace(failed, container=job_failure(timelines.pods(entry), timelines.now_s))
        how = ending.how
        if (ended_s := parse_timestamp(ending.time)) and timelines.now_s - ended_s >= 1:
            how += f", {format_age(timelines.now_s - ended_s)} ago"
        return Finished(outlook=outlook_after(ending), how=how, left_over=left_over)

    def _left_over(self, pods: Sequence[Pod]) -> LeftOver:
        dra = self._decoded.device_objects
        holders = [pod for pod in pods if pod.node_name and holds_devices(pod, self._ledger, dra)]
        faults = self._faults.on(holders)
        # A pod within its grace period is about to free its devices.
        holders = [pod for pod in holders if not pod.is_terminating or pod.key in faults]
        remedy = next((fault.remedy for fault in faults.values()), "")
        return LeftOver(devices=format_devices(holders, dra), remedy=remedy)

    @cached_property
    def _is_queued(self) -> Callable[[WorkloadEntry], bool]:
        return queue_test(self._decoded)


def _shape(job: WorkloadEntry, pod: Pod) -> object:
    return pod.owner, row_of(job.key).role_of(pod.labels), accelerator_request(pod.spec)


def outlook_after(ending: Ending) -> Outlook:
    """A job may also have been stopped."""
    if ending.has_failed:
        return Outlook.FAILED
    return Outlook.SUCCEEDED if ending.how == "succeeded" else Outlook.NEVER


def _may_have_no_pods(entry: WorkloadEntry) -> bool:
    """A service may be scaled to zero. Any other job has yet to report how its pods have ended."""
    if isinstance(entry.workload, schema.CustomResource) and not row_of(entry.key).is_scalable:
        return is_service(entry) and has_condition(entry, {"Ready"})
    return is_service(entry)


def _elsewhere(entry: WorkloadEntry, job: SelectedJob) -> Cause | None:
    manager = "" if job.pods else stored_state(entry).managed_by
    return ManagedElsewhere(manager=manager) if manager else None
