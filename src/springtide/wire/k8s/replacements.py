"""Reads from workloads what happens when one of their pods is evicted."""

from collections.abc import Iterable, Iterator
from enum import Enum, auto
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.model.disruption import JobEnd, ReplacementPolicies, ReplacementPolicy
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.missing import has_stopped_creating
from springtide.wire.k8s.decode_cache import decode_typed, is_present
from springtide.wire.k8s.kinds import DECODERS
from springtide.wire.k8s.schema import ApiStruct
from springtide.wire.k8s.workloads import WorkloadEntry

_DEFAULT_BACKOFF_LIMIT: Final = 6
_FAILURE_EXIT_CODES: Final = (1, 137, 143)
"""A launcher that handles SIGTERM or a rank whose peer has left, then SIGKILL and SIGTERM."""


class Removal(Enum):
    """How a pod is taken from its Job."""

    EVICTION = auto()
    """By a drain or by kube-scheduler. The Job counts the pod, which has DisruptionTarget."""
    UNTRACKED = auto()
    """By the gang scheduler. The pod has DisruptionTarget too, but the Job does not count it."""
    SUSPENSION = auto()
    """By Kueue. The Job does not count the pod, which lacks DisruptionTarget."""


class _ExitCodes(ApiStruct, frozen=True):
    container_name: str | None = None
    operator: str = "In"
    values: tuple[int, ...] = ()


class _ConditionPattern(ApiStruct, frozen=True):
    type: str = ""
    status: str = "True"


class _FailureRule(ApiStruct, frozen=True):
    action: str = ""
    on_exit_codes: _ExitCodes | None = None
    on_pod_conditions: tuple[_ConditionPattern, ...] | None = None


class _FailurePolicy(ApiStruct, frozen=True):
    rules: tuple[_FailureRule, ...] = ()


def replacement_policies(workloads: Iterable[WorkloadEntry]) -> ReplacementPolicies:
    """Return the policies of all Jobs, and of other workloads whose template names a node."""
    policies = {}
    for entry in workloads:
        obj, key = entry.workload, (entry.key.kind, entry.key.namespace, entry.key.name)
        if isinstance(obj, schema.CustomResource):
            continue
        if isinstance(obj, schema.Job):
            policies[key] = pod_loss(obj, Removal.EVICTION)
        elif obj.spec.template.spec.node_name:
            policies[key] = ReplacementPolicy(is_pinned=True)
    return policies


def decode_job_policy(data: msgspec.Raw) -> ReplacementPolicy:
    """Return the policy of one Job of a list or watch."""
    return pod_loss(decode_typed(data, DECODERS["batch", "Job"]), Removal.EVICTION)


def pod_loss(job: schema.Job, removal: Removal) -> ReplacementPolicy:
    """Return the worst that the loss of a pod does to its Job, for the exit codes 0, 1, 137 and 143."""
    spec = job.spec
    policy = ReplacementPolicy(
        has_other_workers=spec.completions is None and spec.parallelism > 1,
        is_pinned=bool(spec.template.spec.node_name),
    )
    if has_stopped_creating(job, job.status.succeeded):
        return replace(policy, end=JobEnd.UNFINISHED)

    # Unlike the limits on failures, `getFailJobMessage` also looks at pods that are not counted.
    actions = set(_failure_actions(job, removal))
    if "FailJob" in actions:
        return replace(policy, end=JobEnd.FAIL_RULE)
    if removal is not Removal.EVICTION:
        return policy
    if not actions <= {"Count", "Ignore"}:
        return replace(policy, end=JobEnd.FAIL_RULE)

    # As `isPodFailed`: a deleted pod has failed at once, unless the Job waits for its final phase.
    # No rule applies to a pod that then exits with 0.
    if is_present(spec.pod_failure_policy) or spec.pod_replacement_policy == "Failed":
        policy = replace(policy, may_succeed=True)
    if actions == {"Ignore"}:
        return policy
    limit = spec.backoff_limit
    if limit is None and spec.backoff_limit_per_index is None:
        limit = _DEFAULT_BACKOFF_LIMIT
    return replace(
        policy,
        retries=None if limit is None else limit - job.status.failed,
        retries_per_index=spec.backoff_limit_per_index,
    )


def _failure_actions(job: schema.Job, removal: Removal) -> Iterator[str]:
    """Yield each action that the podFailurePolicy may take, as `matchPodFailurePolicy`."""
    raw = job.spec.pod_failure_policy
    try:
        policy = msgspec.json.decode(raw, type=_FailurePolicy | None) if is_present(raw) else None
    except msgspec.DecodeError:
        yield "FailJob"
        return
    has_one_container = len(job.spec.template.spec.containers) == 1
    for code in _FAILURE_EXIT_CODES:
        for rule in policy.rules if policy else ():
            if _matches(rule, code, removal):
                yield rule.action
                # A named container may exit with 0 while another one fails.
                if has_one_container or not (
                    rule.on_exit_codes and rule.on_exit_codes.container_name
                ):
                    break
        else:
            yield "Count"


def _matches(rule: _FailureRule, code: int, removal: Removal) -> bool:
    if codes := rule.on_exit_codes:
        return (code in codes.values) == (codes.operator == "In")
    if removal is Removal.SUSPENSION:
        return False
    return _ConditionPattern("DisruptionTarget") in (rule.on_pod_conditions or ())
