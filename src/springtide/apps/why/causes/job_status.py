"""The causes that come before any planning: a job's own status, or a manifest without pods."""

from collections.abc import Callable
from contextlib import suppress
from functools import cached_property
from typing import Final

from msgspec.structs import replace

from springtide.apps.why.causes.base import Cause
from springtide.apps.why.causes.starting import Finished, Scheduled
from springtide.apps.why.causes.workload import (
    Failed,
    ManagedElsewhere,
    NotEvaluated,
    Paused,
    Rejected,
    Suspended,
)
from springtide.apps.why.report import Verdict
from springtide.apps.why.selection.job_selection import SelectedJob
from springtide.base.formatting import format_age
from springtide.base.timestamps import parse_timestamp
from springtide.state.evaluation import Evaluation
from springtide.state.pod_owners import PodOwners, ended_condition
from springtide.state.timeline.containers import job_failure
from springtide.state.timeline.workloads import cluster_of, is_starting, stored_state
from springtide.state.workload_demand import queue_test
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.admission_input import submitted_labels
from springtide.wire.k8s.controllers.fields import to_field
from springtide.wire.k8s.custom_objects import conditions_of
from springtide.wire.k8s.workloads import WorkloadEntry

_FAILED: Final = frozenset({"Failed", "FailureTarget"})
# Where KubeRay and Volcano write a state: the parent of its reason and message, and its field.
_STATES: Final = (("status", "jobDeploymentStatus"), ("status.state", "phase"))
_FAILED_STATES: Final = ("Failed", "ValidationFailed", "Aborted", "Terminated")
_FINISHED_STATES: Final = ("Complete", "Completed")


class JobStatuses:
    def __init__(self, evaluation: Evaluation) -> None:
        self._decoded = evaluation.decoded
        self._owners = PodOwners(evaluation.decoded)
        self._steps = evaluation.steps
        self._paused = {item.label for item in evaluation.given.rollouts if item.is_paused}

    def cause(self, job: SelectedJob) -> Cause | None:
        """Return what stops a job wherever its pods would fit, if anything does."""
        rejections = self._decoded.admission.rejections
        new = next(filter(self._owners.is_manifest, job.pods), None)
        labels = (job.label, *(submitted_labels(new) if new and rejections else ()))
        if rejection := next(filter(None, map(rejections.get, labels)), ""):
            return Rejected(rejection=rejection)
        if job.label in self._paused:
            return Paused()
        if job.is_left_out:
            return NotEvaluated()
        entry = self._stored(job)
        return self._ended(entry) or _elsewhere(entry, job) if entry else None

    def with_suspension(self, cause: Cause, job: SelectedJob) -> Cause:
        """A prediction for a stored job holds only if somebody resumes it."""
        entry = self._stored(job)
        if entry is None or not stored_state(entry).is_suspended or self._is_queued(entry):
            return cause
        verdict = Verdict.NEVER if cause.verdict is Verdict.NEVER else Verdict.UNKNOWN
        return Suspended(verdict=verdict, resumed=cause)

    def with_cluster(self, job: SelectedJob) -> SelectedJob:
        """Add the pods of the RayCluster that a job has selected, while it waits for one of them."""
        entry = self._owners.named(job.kind, job.namespace, job.name)
        name = cluster_of(entry) if entry else ""
        if not (entry and name and (job.pods or is_starting(entry))):
            return job
        stored = self._steps.workloads.cluster_pods(entry)
        pods = [pod for pod in stored if not (pod.is_finished or pod.is_terminating)]
        cluster = self._owners.named("RayCluster", job.namespace, name)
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
        entry = self._owners.named(job.kind, job.namespace, job.name)
        if entry is None or not isinstance(entry.workload, schema.CustomResource):
            return Scheduled()
        roles = stored_state(entry).roles
        return Scheduled(empty_roles=tuple(r.name for r in roles if r.name and not r.count))

    def _stored(self, job: SelectedJob) -> WorkloadEntry | None:
        entry = self._owners.named(job.kind, job.namespace, job.name)
        return None if entry is None or entry.is_manifest else entry

    def _ended(self, entry: WorkloadEntry) -> Cause | None:
        timelines = self._steps.timelines
        if failed := _failure(entry):
            # At a deadline the pods are killed, which says nothing about them.
            if "Deadline" in failed.state:
                return failed
            return replace(failed, container=job_failure(timelines.pods(entry), timelines.now_s))
        how, time = _success(entry)
        if not how:
            return None
        if (ended_s := parse_timestamp(time)) and timelines.now_s - ended_s >= 1:
            how += f", {format_age(timelines.now_s - ended_s)} ago"
        return Finished(how=how)

    @cached_property
    def _is_queued(self) -> Callable[[WorkloadEntry], bool]:
        return queue_test(self._decoded)


def _elsewhere(entry: WorkloadEntry, job: SelectedJob) -> Cause | None:
    manager = "" if job.pods else stored_state(entry).managed_by
    return ManagedElsewhere(manager=manager) if manager else None


def _failure(entry: WorkloadEntry) -> Failed | None:
    workload = entry.workload
    for item in conditions_of(workload):
        if item.type in _FAILED and item.status == "True":
            return Failed(state=item.reason or item.type, message=item.message)
    if isinstance(workload, schema.CustomResource):
        with suppress(MalformedObjectError):
            root = to_field(workload)
            for path, field in _STATES:
                if (state := root[path][field].text()) in _FAILED_STATES:
                    reason, message = root[path]["reason"].text(), root[path]["message"].text()
                    return Failed(state=reason or state, message=message)
    return None


def _success(entry: WorkloadEntry) -> tuple[str, str | None]:
    """Return how a workload that has not failed has ended, and when; or '' if it has not."""
    if condition := ended_condition(entry):
        return "succeeded", condition.last_transition_time
    if isinstance(entry.workload, schema.CustomResource):
        with suppress(MalformedObjectError):
            root = to_field(entry.workload)
            if any(root[path][field].text() in _FINISHED_STATES for path, field in _STATES):
                is_stopped = root["status.jobStatus"].text() == "STOPPED"
                time = (
                    root["status.endTime"].text() or root["status.state.lastTransitionTime"].text()
                )
                return "been stopped" if is_stopped else "succeeded", time
    return "", None
