"""Simulates controllers: when a workload's pods are created, and how long deleted pods stay.

No Job backs off. The scheduler keeps its evictions out of a Job's count of failures, and the
baseline stands for a set-up that suspends the Job, as Kueue does. A RayJob or a Kubeflow job is
suspended until its pods are gone, which gives the default rules.
"""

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
_LATER_BATCHES_S: Final = 1
"""Batches of 2, 4, 8... pods each take one round trip, so the next cycle sees them all."""
_VOLCANO_GROUP: Final = "batch.volcano.sh"
# The pods of a manifest have its kind as their owner, not the Job that it would create.
_JOB_KINDS: Final = frozenset(
    {"Job", "CronJob", *(row.kind for row in TABLE if isinstance(row, ReplicatedJobs))}
)


class ControllerRules(msgspec.Struct, frozen=True, kw_only=True):
    """How a controller creates and replaces pods. The defaults reuse pod names, as Volcano does.

    `grace_s` applies to pods that state none.
    """

    grace_s: int = _DEFAULT_GRACE_S
    creates_pod_group: bool = False
    starts_slowly: bool = False
    replaces_terminating: bool = False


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
    rules = replace(rules, starts_slowly=True, replaces_terminating=True)
    if entry is None or not isinstance(entry.workload, schema.Job):
        return rules
    spec = entry.workload.spec
    # As `onlyReplaceFailedPods` in the Job controller.
    if spec.pod_failure_policy or spec.pod_replacement_policy == "Failed":
        return replace(rules, replaces_terminating=False)
    return rules


def _template_grace_s(entry: WorkloadEntry) -> int:
    """Return a workload's longest grace period, which the pods of a manifest do not carry."""
    try:
        roles = desired_state(entry, ()).roles
    except MalformedObjectError:
        return _DEFAULT_GRACE_S  # A TrainJob has its templates in its runtime.
    periods = [role.template.spec.termination_grace_period_seconds for role in roles]
    return max((_DEFAULT_GRACE_S if s is None else s for s in periods), default=_DEFAULT_GRACE_S)


class PodController:
    """Simulates a workload's controller. `missing` counts the `pods` that it has yet to create."""

    def __init__(self, rules: ControllerRules, rng: Rng) -> None:
        self.pods: dict[str, Pod] = {}
        self.missing = 0
        self._rules = rules
        self._rng = rng
        self._terminating: list[tuple[Pod, int]] = []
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
        """Delete a pod by eviction, so that the controller has to replace it."""
        self._delete(key, now_s)
        self.missing += 1

    def complete(self) -> None:
        """End the job. Pods that succeed free their devices at once."""
        self.pods.clear()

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
            times.append(self._later_batches_s)
        return min((at_s for at_s in times if at_s > now_s), default=inf)

    def _next_batch(self, wanted: Sequence[Pod], now_s: int) -> list[Pod]:
        taken = set(self.pods)
        if not self._rules.replaces_terminating:
            taken.update(pod.key for pod, _ in self._terminating)
        batch = [pod for pod in wanted if pod.key not in taken]
        # As `slowStartBatch`. The pods at the start stand for a cluster that already runs.
        if batch and self._rules.starts_slowly and now_s not in {START_S, self._later_batches_s}:
            self._later_batches_s = now_s + _LATER_BATCHES_S
            return batch[:1]
        return batch

    def _delete(self, key: str, now_s: int) -> None:
        """Begin a pod's grace period. The API server removes a pod without a node at once."""
        pod = self.pods.pop(key)
        if not pod.node_name:
            return
        grace_s = self._rules.grace_s if pod.grace_s is None else pod.grace_s
        gone_s = now_s + min(max(grace_s, 0), _GRACE_S_MAX)
        deleted = replace(pod, is_terminating=True, deleted=format_timestamp(gone_s))
        self._terminating.append((deleted, gone_s))
