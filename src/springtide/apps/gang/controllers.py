"""When a simulated workload's pods are created, and how long deleted ones stay."""

from collections import Counter
from collections.abc import Mapping, Sequence
from math import inf
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.gang.workloads import SEEDS, START_S
from springtide.base.clock import Rng
from springtide.base.timestamps import format_timestamp
from springtide.engine.gang_scheduler.services import is_replica
from springtide.model.pod import Pod
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.missing import desired_state
from springtide.wire.k8s.controllers.operators.jobset import ReplicatedJobs
from springtide.wire.k8s.controllers.table import TABLE
from springtide.wire.k8s.gang_links import VOLCANO_TASK
from springtide.wire.k8s.workloads import WorkloadEntry, WorkloadKey

_DEFAULT_GRACE_S: Final = 30
_GRACE_S_MAX: Final = 365 * 24 * 3600
"""Longer than any simulation, and short enough to give a valid date."""
_BACKOFF_S: Final = 10
_BACKOFF_S_MAX: Final = 600
"""The Job controller's `DefaultJobPodFailureBackOff` and `MaxJobPodFailureBackOff`."""
_LATER_BATCHES_S: Final = 1
"""Batches of 2, 4, 8... pods each take one round trip, so the next cycle sees them all."""
_VOLCANO_GROUP: Final = "batch.volcano.sh"
# The pods of a manifest have its kind as their owner, not the Job that it would create.
_JOB_KINDS: Final = frozenset(
    {"Job", "CronJob", *(row.kind for row in TABLE if isinstance(row, ReplicatedJobs))}
)


class ControllerRules(msgspec.Struct, frozen=True, kw_only=True):
    """The defaults are those of a controller that reuses its pods' names, as Volcano's does.

    `grace_s` applies to pods that state none.
    """

    grace_s: int = _DEFAULT_GRACE_S
    creates_pod_group: bool = False
    starts_slowly: bool = False
    replaces_terminating: bool = False
    backs_off: bool = False
    counts_per_index: bool = False


def rules_of(pod: Pod, workloads: Mapping[WorkloadKey, WorkloadEntry]) -> ControllerRules:
    """Return how a pod's controller behaves."""
    if pod.owner is None:
        return ControllerRules()
    name = pod.owner.kind, pod.namespace, pod.owner.name
    entry = next((entry for key, entry in workloads.items() if key[1:] == name), None)
    rules = ControllerRules(grace_s=_template_grace_s(entry)) if entry else ControllerRules()
    if is_replica(pod):
        return replace(rules, starts_slowly=True, replaces_terminating=True)
    is_volcano = entry.key.group == _VOLCANO_GROUP if entry else VOLCANO_TASK in pod.annotations
    if is_volcano:
        return replace(rules, creates_pod_group=True)
    if pod.owner.kind not in _JOB_KINDS:
        return rules
    rules = replace(rules, starts_slowly=True, replaces_terminating=True, backs_off=True)
    if entry is None or not isinstance(entry.workload, schema.Job):
        return rules
    spec = entry.workload.spec
    return replace(
        rules,
        # As `onlyReplaceFailedPods` in the Job controller.
        replaces_terminating=not spec.pod_failure_policy,
        counts_per_index=spec.backoff_limit_per_index is not None,
    )


def _template_grace_s(entry: WorkloadEntry) -> int:
    """Return a workload's longest grace period, which the pods of a manifest do not carry."""
    try:
        roles = desired_state(entry, ()).roles
    except MalformedObjectError:
        return _DEFAULT_GRACE_S  # A TrainJob has its templates in its runtime.
    periods = [role.template.spec.termination_grace_period_seconds for role in roles]
    return max((_DEFAULT_GRACE_S if s is None else s for s in periods), default=_DEFAULT_GRACE_S)


class PodController:
    """Keeps the `pods` of one workload, by key. `missing` counts those that it has yet to create."""

    def __init__(self, rules: ControllerRules, rng: Rng) -> None:
        self.pods: dict[str, Pod] = {}
        self.missing = 0
        self._rules = rules
        self._rng = rng
        self._terminating: list[tuple[Pod, int]] = []
        self._failures = Counter[str]()
        self._retry_s: dict[str, int] = {}
        self._later_batches_s = 0

    def sync(self, wanted: Sequence[Pod], now_s: int) -> bool:
        """Create and delete pods to match the demand. Return whether any appeared or vanished."""
        before = len(self.pods) + len(self._terminating)
        for key in sorted(self.pods.keys() - {pod.key for pod in wanted}):
            self._delete(key, now_s)
        self._terminating = [(pod, at_s) for pod, at_s in self._terminating if at_s > now_s]
        has_fewer = len(self.pods) + len(self._terminating) < before
        batch = self._next_batch(wanted, now_s) if len(self.pods) < len(wanted) else []
        for pod in batch:
            # The first pods keep the age that they have in the input.
            created = max(pod.created, format_timestamp(now_s)) if now_s > START_S else pod.created
            uid = f"{self._rng.choice_index(SEEDS):016x}"
            self.pods[pod.key] = replace(pod, uid=uid, created=created)
        self.missing = len(wanted) - len(self.pods)
        return has_fewer or bool(batch)

    def evict(self, key: str, now_s: int) -> None:
        """Delete a pod behind the controller's back. A Job counts it as failed."""
        gone_s = self._delete(key, now_s)
        self.missing += 1
        if self._rules.backs_off:
            # As `getRemainingTimeForFailuresCount`. Only a pod that succeeds resets the count.
            scope = self._backoff_scope(key)
            failed_s = now_s if self._rules.replaces_terminating else gone_s
            delay_s = min(_BACKOFF_S << self._failures[scope], _BACKOFF_S_MAX)
            self._retry_s[scope] = failed_s + delay_s
            self._failures[scope] += 1

    def complete(self) -> None:
        """End the job. Pods that succeed free their devices at once."""
        self.pods.clear()
        self._failures.clear()
        self._retry_s.clear()

    def visible_pods(self) -> list[Pod]:
        """Return the pods that the scheduler sees, including those that terminate."""
        pods = dict(self.pods)
        for pod, _ in self._terminating:
            # A real replacement has another name. Here it keeps the name, which gives its rank.
            shown = replace(pod, name=f"{pod.name}:{pod.uid}") if pod.key in pods else pod
            pods[shown.key] = shown
        return list(pods.values())

    def next_event_s(self, now_s: int) -> float:
        """Return when a pod vanishes or may be created, if demand stays as it is."""
        times = [at_s for _, at_s in self._terminating]
        if self.missing:
            times += [self._later_batches_s, *self._retry_s.values()]
        return min((at_s for at_s in times if at_s > now_s), default=inf)

    def _next_batch(self, wanted: Sequence[Pod], now_s: int) -> list[Pod]:
        taken = set(self.pods)
        if not self._rules.replaces_terminating:
            taken.update(pod.key for pod, _ in self._terminating)
        batch = [
            pod
            for pod in wanted
            if pod.key not in taken and self._retry_s.get(self._backoff_scope(pod.key), 0) <= now_s
        ]
        # As `slowStartBatch`. The pods at the start stand for a cluster that already runs.
        if batch and self._rules.starts_slowly and now_s not in {START_S, self._later_batches_s}:
            self._later_batches_s = now_s + _LATER_BATCHES_S
            return batch[:1]
        return batch

    def _backoff_scope(self, key: str) -> str:
        return key if self._rules.counts_per_index else ""

    def _delete(self, key: str, now_s: int) -> int:
        """Return when the pod is gone. The API server removes one without a node at once."""
        pod = self.pods.pop(key)
        if not pod.node_name:
            return now_s
        grace_s = self._rules.grace_s if pod.grace_s is None else pod.grace_s
        gone_s = now_s + min(max(grace_s, 0), _GRACE_S_MAX)
        deleted = replace(pod, is_terminating=True, deleted=format_timestamp(gone_s))
        self._terminating.append((deleted, gone_s))
        return gone_s
