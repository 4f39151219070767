"""How a job reports its end, and when its operator then removes the pods that still run."""

from contextlib import suppress
from math import inf
from typing import Final

import msgspec

from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.fields import Field, to_field
from springtide.wire.k8s.controllers.table import WORKLOAD_KINDS
from springtide.wire.k8s.custom_objects import conditions_of
from springtide.wire.k8s.workloads import WorkloadEntry

_ENDED: Final = frozenset({"Complete", "Completed", "Succeeded", "Failed"})
_FAILED: Final = frozenset({"Failed", "FailureTarget"})
# Where KubeRay and Volcano write a state: the parent of its reason and message, and its field.
_STATES: Final = (("status", "jobDeploymentStatus"), ("status.state", "phase"))
_FAILED_STATES: Final = ("Failed", "ValidationFailed", "Aborted", "Terminated")
_FINISHED_STATES: Final = ("Complete", "Completed")
_RAY_ACTIVE: Final = ("PENDING", "RUNNING")
_RAY_DELETIONS: Final = ("DeleteCluster", "DeleteWorkers", "DeleteSelf")
_RAY_OUTCOMES: Final = {"SUCCEEDED": "onSuccess", "FAILED": "onFailure"}
_CLEAN_POLICIES: Final = ("All", "Running")

# Snapshots keep these paths and values, which this module reads.
SNAPSHOT_PATHS: Final = (
    "status.jobStatus", "status.endTime", "status.rayClusterName", "lastTransitionTime", "STOPPED",
    "shutdownAfterJobFinishes", "ttlSecondsAfterFinished", "cleanPodPolicy",
    "deletionStrategy.deletionRules.condition.ttlSeconds", "policy",
    *_RAY_ACTIVE, *_RAY_DELETIONS, *_RAY_OUTCOMES, *_RAY_OUTCOMES.values(), *_CLEAN_POLICIES,
)  # fmt: skip


class Ending(msgspec.Struct, frozen=True, kw_only=True):
    """`how` follows "It has". `time` may be empty. Only a failure has a `reason` and `message`."""

    how: str
    time: str
    reason: str = ""
    message: str = ""

    @property
    def has_failed(self) -> bool:
        return bool(self.reason)


class Cleanup(msgspec.Struct, frozen=True):
    """Running pods are removed `delay_s` after the job's end; if never, `setting` changes that."""

    delay_s: float
    setting: str = ""


def ended_condition(entry: WorkloadEntry) -> schema.Condition | None:
    """Return the condition by which a workload reports that it has finished."""
    conditions = conditions_of(entry.workload)
    return next(
        (item for item in conditions if item.type in _ENDED and item.status == "True"), None
    )


def ending_of(entry: WorkloadEntry) -> Ending | None:
    """Return how a workload has ended for good, if it has. A failure overrules a success."""
    workload = entry.workload
    for item in conditions_of(workload):
        if item.type in _FAILED and item.status == "True":
            time, reason = item.last_transition_time or "", item.reason or item.type
            return Ending(how="failed", time=time, reason=reason, message=item.message)
    by_state = None
    if isinstance(workload, schema.CustomResource):
        with suppress(MalformedObjectError):
            by_state = _ending_by_state(to_field(workload))
    if by_state and by_state.has_failed:
        return by_state
    if condition := ended_condition(entry):
        return Ending(how="succeeded", time=condition.last_transition_time or "")
    return by_state


def _ending_by_state(root: Field) -> Ending | None:
    for path, field in _STATES:
        state = root[path][field].text()
        if state not in _FAILED_STATES + _FINISHED_STATES:
            continue
        time = root["status.endTime"].text() or root["status.state.lastTransitionTime"].text()
        if state in _FAILED_STATES:
            reason, message = root[path]["reason"].text(), root[path]["message"].text()
            return Ending(how="failed", time=time, reason=reason or state, message=message)
        is_stopped = root["status.jobStatus"].text() == "STOPPED"
        return Ending(how="been stopped" if is_stopped else "succeeded", time=time)
    return None


def cleanup_of(entry: WorkloadEntry) -> Cleanup | None:
    """Return what becomes of the pods of a job that has ended, or None if they may still work."""
    workload, row = entry.workload, WORKLOAD_KINDS.get((entry.key.group, entry.key.kind))
    if row is None or not isinstance(workload, schema.CustomResource):
        return Cleanup(0)
    try:
        if row.kind == "RayJob":
            return _ray_cleanup(to_field(workload))
        if row.suspend.startswith("spec.runPolicy."):
            return _training_cleanup(to_field(workload))
    except MalformedObjectError:
        return None
    return Cleanup(0)


def created_cluster(entry: WorkloadEntry) -> str:
    """Return the name of the RayCluster that a RayJob has created for itself, or ''."""
    if isinstance(entry.workload, schema.CustomResource):
        with suppress(MalformedObjectError):
            root = to_field(entry.workload)
            if not root["spec.clusterSelector"].mapping():
                return root["status.rayClusterName"].text()
    return ""


def _ray_cleanup(root: Field) -> Cleanup | None:
    """Decide as KubeRay's RayJob controller does in the states Complete and Failed."""
    job_status = root["status.jobStatus"].text()
    state = root["status.jobDeploymentStatus"].text()
    # A missed deadline, a lost submitter or a bad edit fails the RayJob, and does not stop Ray.
    if job_status in _RAY_ACTIVE:
        return None
    ttl_s, strategy = root["spec.ttlSecondsAfterFinished"].count(0), root["spec.deletionStrategy"]
    if rules := strategy.select("deletionRules.*"):
        delays_s = [
            rule["condition.ttlSeconds"].count(0)
            for rule in rules
            if rule["policy"].text() in _RAY_DELETIONS
            and rule["condition.jobStatus"].value in (None, job_status)
            and rule["condition.jobDeploymentStatus"].value in (None, state)
        ]
        return Cleanup(min(delays_s, default=inf), "a rule in spec.deletionStrategy.deletionRules")
    if strategy.mapping():
        policy = strategy[_RAY_OUTCOMES.get(job_status, "")]["policy"].text()
        delay_s = ttl_s if policy in _RAY_DELETIONS else inf
        return Cleanup(delay_s, "the policy DeleteCluster in spec.deletionStrategy")
    is_shut_down = root["spec.shutdownAfterJobFinishes"].typed(bool, default=False)
    return Cleanup(ttl_s if is_shut_down else inf, "spec.shutdownAfterJobFinishes: true")


def _training_cleanup(root: Field) -> Cleanup:
    """Kubeflow's operators leave running pods alone by default, until a TTL deletes the job."""
    policy = root["spec.runPolicy"]
    # The first version of MPIJob also has the field in its spec.
    if (policy["cleanPodPolicy"].text() or root["spec.cleanPodPolicy"].text()) in _CLEAN_POLICIES:
        return Cleanup(0)
    ttl = policy["ttlSecondsAfterFinished"]
    delay_s = inf if ttl.value is None else ttl.count(0)
    return Cleanup(delay_s, "spec.runPolicy.cleanPodPolicy: Running")
