"""Tells when an eviction ends its victim for good, instead of making it wait."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import product
from typing import Final

import msgspec

from springtide.base.formatting import pluralize
from springtide.model.pod import Pod
from springtide.wire.k8s import schema
from springtide.wire.k8s.decode_cache import is_present
from springtide.wire.k8s.replacements import replacement_policies
from springtide.wire.k8s.workloads import WorkloadEntry, WorkloadKey

_INDEX_FAILURES: Final = "batch.kubernetes.io/job-index-failure-count"
_TASK: Final = "volcano.sh/task-spec"
_VOLCANO_RETRIES: Final = 3
_ENDING_ACTIONS: Final = frozenset({"AbortJob", "TerminateJob", "CompleteJob"})
_EVICTION_EVENTS: Final = {
    "PodEvicted": "",
    "PodFailed": ", and an evicted pod fails unless it exits with 0",
}


class _Policy(schema.ApiStruct, frozen=True):
    action: str = ""
    event: str = ""
    events: tuple[str, ...] = ()


class _Task(schema.ApiStruct, frozen=True):
    name: str = ""
    policies: tuple[_Policy, ...] = ()


class _VolcanoSpec(schema.ApiStruct, frozen=True):
    max_retry: int = 0
    policies: tuple[_Policy, ...] = ()
    tasks: tuple[_Task, ...] = ()


class _VolcanoStatus(schema.ApiStruct, frozen=True):
    retry_count: int = 0


def fatal_evictions(
    pods: Iterable[Pod], workloads: Mapping[WorkloadKey, WorkloadEntry]
) -> Iterator[tuple[str, str]]:
    """Yield each object that evicting these pods ends, as `Kind/namespace/name`, with a warning.

    Nothing is said about an owner that is not among the `workloads`.
    """
    by_owner: dict[tuple[str, str, str], list[Pod]] = defaultdict(list)
    for pod in pods:
        if pod.owner is None:
            yield (
                f"Pod/{pod.key}",
                "it has no controller, so nothing recreates it; run it as a Job.",
            )
        else:
            by_owner[pod.owner.kind, pod.namespace, pod.owner.name].append(pod)
    for key, entry in workloads.items():
        victims, obj = by_owner.get((key.kind, key.namespace, key.name)), entry.workload
        if not victims or key.kind != "Job":
            continue
        if isinstance(obj, schema.CustomResource):
            warning = _volcano_warning(obj, victims)
        else:
            warning = _job_warning(entry, victims)
        if warning:
            yield key.label, warning


def _job_warning(entry: WorkloadEntry, pods: Sequence[Pod]) -> str:
    (policy,) = replacement_policies([entry]).values()
    # With a podFailurePolicy, an evicted pod that exits with 0 counts as complete.
    remedy = (
        "let a podFailurePolicy ignore the condition DisruptionTarget first, and make the pods "
        "exit with a code other than 0 on SIGTERM."
    )
    if policy.retries is not None and len(pods) > policy.retries:
        job = entry.workload
        # No limit helps against a rule that fails the Job.
        if isinstance(job, schema.Job) and not is_present(job.spec.pod_failure_policy):
            remedy = f"raise backoffLimit, or else {remedy}"
        return (
            f"evicting {pluralize(len(pods), 'pod')} fails the Job, whose backoffLimit and "
            f"podFailurePolicy allow {max(policy.retries, 0)} more; {remedy}"
        )
    counts = (pod.annotations.get(_INDEX_FAILURES, "") for pod in pods)
    failures = max(float(count) if count.isdecimal() else 0 for count in counts)
    if policy.retries_per_index is not None and failures >= policy.retries_per_index:
        return (
            "the eviction fails an index that has no retry left; "
            f"raise backoffLimitPerIndex, or else {remedy}"
        )
    return ""


def _volcano_warning(job: schema.CustomResource, pods: Sequence[Pod]) -> str:
    try:
        spec = msgspec.json.decode(job.spec, type=_VolcanoSpec)
        status = msgspec.json.decode(
            job.status if is_present(job.status) else b"{}", type=_VolcanoStatus
        )
    except msgspec.DecodeError:
        return "its policies cannot be read, so the eviction may end it."
    # The first policy that matches applies, and those of the task come first.
    policies = {task.name: task.policies for task in spec.tasks}
    limit = spec.max_retry or _VOLCANO_RETRIES
    tasks = sorted({pod.annotations.get(_TASK, "") for pod in pods})
    for task, (event, note) in product(tasks, _EVICTION_EVENTS.items()):
        actions = (
            policy.action
            for policy in (*policies.get(task, ()), *spec.policies)
            if {event, "*"} & {policy.event, *policy.events}
        )
        if (action := next(actions, "")) in _ENDING_ACTIONS:
            return f"its policy for {event} is {action}{note}; use RestartJob."
        if action.startswith("Restart") and status.retry_count + 1 >= limit:
            return f"this restart reaches its maxRetry of {limit} and fails it; raise maxRetry."
    return ""
