"""Reads from workloads what happens when one of their pods is evicted."""

from collections.abc import Iterable
from typing import Final

import msgspec

from springtide.model.disruption import ReplacementPolicies, ReplacementPolicy
from springtide.wire.k8s import schema
from springtide.wire.k8s.decode_cache import decode_typed, is_present
from springtide.wire.k8s.kinds import DECODERS
from springtide.wire.k8s.schema import ApiStruct
from springtide.wire.k8s.workloads import WorkloadEntry

_DEFAULT_BACKOFF_LIMIT: Final = 6
_SIGNAL_EXIT_CODES: Final = (137, 143)
"""SIGKILL and SIGTERM."""


class _ExitCodes(ApiStruct, frozen=True):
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
            policies[key] = _job_policy(obj)
        elif obj.spec.template.spec.node_name:
            policies[key] = ReplacementPolicy(is_pinned=True)
    return policies


def decode_job_policy(data: msgspec.Raw) -> ReplacementPolicy:
    """Return the policy of one Job of a list or watch."""
    return _job_policy(decode_typed(data, DECODERS["batch", "Job"]))


def _job_policy(job: schema.Job) -> ReplacementPolicy:
    if job.spec.template.spec.node_name:
        return ReplacementPolicy(is_pinned=True)
    spec, action = job.spec, eviction_action(job.spec.pod_failure_policy)
    if action == "Ignore":
        return ReplacementPolicy()
    if action != "Count":
        return ReplacementPolicy(retries=0)
    limit = spec.backoff_limit
    if limit is None and spec.backoff_limit_per_index is None:
        limit = _DEFAULT_BACKOFF_LIMIT
    return ReplacementPolicy(
        retries=None if limit is None else limit - job.status.failed,
        retries_per_index=spec.backoff_limit_per_index,
    )


def eviction_action(raw: msgspec.Raw, *, is_suspension: bool = False) -> str:
    """Return the worst action that a podFailurePolicy may take for an evicted pod.

    The pods of a suspended Job do not get the condition DisruptionTarget.
    """
    try:
        policy = msgspec.json.decode(raw, type=_FailurePolicy | None) if is_present(raw) else None
    except msgspec.DecodeError:
        return "FailJob"
    may_count = False
    for rule in policy.rules if policy else ():
        if codes := rule.on_exit_codes:
            # The exit code is not known in advance, so a later rule may apply instead.
            is_in = codes.operator == "In"
            may_match = any((code in codes.values) == is_in for code in _SIGNAL_EXIT_CODES)
            if may_match and rule.action.startswith("Fail"):
                return rule.action
            may_count |= may_match and rule.action == "Count"
        elif not is_suspension and _ConditionPattern("DisruptionTarget") in (
            rule.on_pod_conditions or ()
        ):
            return "Count" if may_count and rule.action == "Ignore" else rule.action
    return "Count"
