"""Decides whether the pods of a node may be evicted."""

from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import lru_cache
from math import inf
from operator import attrgetter
from typing import Final, Self

import msgspec

from springtide.base.annotations import REPLICA, SAFE_TO_EVICT
from springtide.base.durations import SECOND_NS, MalformedDurationError, parse_duration_ns
from springtide.base.kueue_keys import TOPOLOGY_ANNOTATIONS
from springtide.base.taints import DELETION_TAINT, NO_SCHEDULE, Taint, tolerates
from springtide.engine.profiles.node_status import unix_s
from springtide.engine.scaledown.inputs import Manager, ScaleDownInput, ScaleDownOptions
from springtide.engine.scaledown.results import BlockingReason, Unremovable, UnremovableReason
from springtide.engine.scaledown.volumes import volume_obstacle
from springtide.engine.scheduler.framework.requests import SPEC_CACHE_ENTRIES, resource_names
from springtide.engine.scheduler.preemption.budgets import EvictionBudgets
from springtide.model.disruption import DisruptionBudget, ReplacementPolicies, ReplacementPolicy
from springtide.model.gang import VOLCANO_GENERATED_PREFIX, PodGroup
from springtide.model.node_protection import DO_NOT_DISRUPT
from springtide.model.notebooks import is_notebook
from springtide.model.pod import Pod, PodSpec
from springtide.model.workload import HASH_LABEL

SAFE_VOLUMES: Final = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"
HANDOVER_TAINT: Final = "status-taint.cluster-autoscaler.kubernetes.io/springtide-drain"
"""For nodes that another autoscaler is to remove. The prefix keeps it out of that one's templates."""
DRAIN_TAINTS: Final = (
    Taint(key=DELETION_TAINT, effect=NO_SCHEDULE),
    Taint(key="node.kubernetes.io/unschedulable", effect=NO_SCHEDULE),
)
"""What keeps new pods off a node that the autoscaler or `kubectl drain` empties."""

_DEFAULT_GRACE_S: Final = 30
_TERMINATION_SLACK_S: Final = 30
_REPLICA_SETS: Final = frozenset({"ReplicationController", "ReplicaSet"})
_BUILT_IN: Final = _REPLICA_SETS | {"Job", "StatefulSet"}
"""The controllers that Cluster Autoscaler's drain rules know."""
_RULE_INPUTS: Final = attrgetter(
    *("spec", "owner", "namespace", "labels", "annotations", "phase", "ready"),
    *("deleted", "is_terminating", "gang_links", "local_volumes", "node_name"),
)
_INDEX_FAILURES: Final = "batch.kubernetes.io/job-index-failure-count"


class DrainCheck(msgspec.Struct, frozen=True, kw_only=True):
    """The pods of a node: to move, to evict, to stop with it, and to wait for; or what blocks it."""

    pods: tuple[Pod, ...] = ()
    expendable: tuple[Pod, ...] = ()
    daemon_pods: tuple[Pod, ...] = ()
    awaited: tuple[Pod, ...] = ()
    blocked: Unremovable | None = None

    @property
    def obstacle(self) -> Unremovable | None:
        """Return why the node cannot be drained now."""
        if self.awaited:
            return Unremovable(UnremovableReason.ON_COMPLETION, self.awaited[0])
        return self.blocked

    @property
    def blocker(self) -> str:
        """Return the obstacle in words, or an empty string."""
        return "" if self.obstacle is None else self.obstacle.message


def check_drain(
    pods: Iterable[Pod],
    budgets: Iterable[DisruptionBudget],
    pod_groups: Iterable[PodGroup],
    options: ScaleDownOptions,
    now_s: float,
    *,
    priority_cutoff: float = -inf,
    jobs: ReplacementPolicies | None = None,
) -> DrainCheck:
    """Check the pods of a single node, by the rules that need no other objects."""
    rules = DrainRules(budgets, pod_groups, options, now_s, replacements=jobs)
    rules.priority_cutoff = priority_cutoff
    return rules.check_in_turn(pods)


def is_long_terminating(pod: Pod, now_s: float) -> bool:
    """Return whether a deleted pod has outlasted its grace period."""
    deleted_s = unix_s(pod.deleted)
    grace_s = _DEFAULT_GRACE_S if pod.grace_s is None else pod.grace_s
    return deleted_s is not None and deleted_s + grace_s + _TERMINATION_SLACK_S < now_s


def is_workload(pod: Pod, now_s: float) -> bool:
    """Return whether a pod needs another node if its own is removed."""
    return not (pod.is_daemon or pod.is_mirror or (pod.deleted and is_long_terminating(pod, now_s)))


class DrainRules:
    """Checks successive nodes. `allowed` has the remaining evictions of each budget and Job."""

    def __init__(
        self,
        budgets: Iterable[DisruptionBudget],
        pod_groups: Iterable[PodGroup],
        options: ScaleDownOptions,
        now_s: float,
        cluster: ScaleDownInput | None = None,
        *,
        replacements: ReplacementPolicies | None = None,
    ) -> None:
        budgets = tuple(budgets)
        self._options = options
        self._now_s = now_s
        self._cluster = cluster
        self._controllers = cluster.controllers if cluster else None
        self._replacements = cluster.replacements if cluster else replacements or {}
        self._node_options = cluster.node_options if cluster else {}
        self._lifted = cluster.lifted if cluster else frozenset()
        self.priority_cutoff = cluster.priority_cutoff if cluster else -inf
        self._denials = cluster.denials if cluster else {}
        self._pod_groups = {(group.api, group.namespace, group.name): group for group in pod_groups}
        self.budgets = EvictionBudgets(budgets)
        self._required: dict[str, tuple[Pod, list[str]]] = {}
        self.allowed: Counter[str] = Counter({budget.key: budget.allowed for budget in budgets})
        for key, policy in self._replacements.items():
            if policy.retries is not None:
                self.allowed["/".join(key)] = policy.retries

    @classmethod
    def of(cls, cluster: ScaleDownInput, options: ScaleDownOptions, now_s: float) -> Self:
        """Return the rules with everything that is known about a cluster."""
        return cls(cluster.evictable.budgets, cluster.pod_groups, options, now_s, cluster)

    def options_of(self, node: str) -> ScaleDownOptions:
        """Return the rules of the autoscaler that manages a node."""
        return self._node_options.get(node, self._options)

    def check(self, pods: Iterable[Pod]) -> DrainCheck:
        """Classify the pods, or return the first that blocks the drain."""
        moved: list[Pod] = []
        expendable: list[Pod] = []
        daemons, awaited, movable = [], [], None
        for pod in pods:
            # Most pods of a node are replicas of the previous one.
            if (key := _RULE_INPUTS(pod)) == movable:
                moved.append(pod)
                continue
            if pod.deleted and is_long_terminating(pod, self._now_s):
                continue
            if blocked := self._obstacle(pod):
                return DrainCheck(blocked=blocked)
            if pod.is_mirror:
                continue
            if pod.is_daemon:
                daemons.append(pod)
            elif pod.is_finished:
                moved.append(pod)
            elif pod.annotations.get(SAFE_TO_EVICT) == "on-completion":
                awaited.append(pod)
            else:
                is_expendable = pod.spec.priority < self.priority_cutoff
                (expendable if is_expendable else moved).append(pod)
                movable = None if is_expendable or self._depends_on_identity(pod) else key
        return DrainCheck(
            pods=tuple(moved),
            expendable=tuple(expendable),
            daemon_pods=tuple(daemons),
            awaited=tuple(awaited),
        )

    def check_in_turn(self, pods: Iterable[Pod]) -> DrainCheck:
        """Also add up the budgets, for a drain that evicts one pod at a time."""
        check = self.check(pods)
        if self.overdraft((*check.pods, *check.expendable)) is None:
            return check
        replicas = {pod.uid: pod for pod in check.pods if returns_disruption(pod)}
        lasting = [pod for pod in (*check.pods, *check.expendable) if pod.uid not in replicas]
        batches = ([*lasting, pod] for pod in replicas.values()) if replicas else [lasting]
        blocked = next(filter(None, map(self.overdraft, batches)), None)
        return DrainCheck(blocked=blocked) if blocked else check

    def may_evict(self, *pods: Pod) -> bool:
        """Return whether these pods may be evicted together, and would be replaced elsewhere."""
        check = self.check(pods)
        may_return = any(tolerates_drain(pod.spec) for pod in pods)
        return len(check.pods) == len(pods) and not may_return and self.overdraft(pods) is None

    def overdraft(self, pods: Iterable[Pod]) -> Unremovable | None:
        """Return the first pod that a budget or Job cannot spare, if all are evicted at once."""
        used: dict[str, int] = {}
        for pod in pods if self.allowed else ():
            budgets = self._required_budgets(pod)
            if len(budgets) > 1 and BlockingReason.SEVERAL_BUDGETS not in self._lifted:
                return _blocked_by(pod, BlockingReason.SEVERAL_BUDGETS, ", ".join(budgets))
            for key in (*budgets, *self._retried_job(pod)):
                used[key] = used.get(key, 0) + 1
                if used[key] > self.allowed[key]:
                    reason = BlockingReason.BUDGET if key in budgets else BlockingReason.JOB_RETRIES
                    if reason not in self._lifted:
                        return _blocked_by(pod, reason, key)
        return None

    def recheck(self, pods: Iterable[Pod]) -> Unremovable | None:
        """Check pods that have passed before. Only their budgets can have changed."""
        return self.check(pods).blocked if self.allowed else None

    def consume(self, pods: Iterable[Pod]) -> bool:
        """Charge evictions to their budgets and Jobs, and return whether all may happen at once."""
        charged: list[str] = []
        for pod in pods if self.allowed else ():
            charged += self._required_budgets(pod)
            charged += self._retried_job(pod)
        for key in charged:
            self.allowed[key] -= 1
        return all(self.allowed[key] >= 0 for key in charged)

    def protection(self, pod: Pod) -> BlockingReason | None:
        """Apply the rules that other autoscalers lack."""
        is_member = (pod.gang_links and self._is_gang_member(pod)) or pod.facts.restarts_with_group
        # Kueue would send the replacement to the node or domain that it has assigned.
        is_member = is_member or not TOPOLOGY_ANNOTATIONS.isdisjoint(pod.annotations)
        if is_member and not pod.is_finished:
            return BlockingReason.GANG
        if REPLICA in pod.annotations and not pod.is_finished:
            return BlockingReason.REPLICA
        return None

    def _required_budgets(self, pod: Pod) -> list[str]:
        """Return the keys of the budgets that an eviction needs, cached by UID."""
        cached = self._required.get(pod.uid)
        if cached is None or cached[0] is not pod:
            keys = [budget.key for budget in self.budgets.required_budgets(pod)]
            cached = self._required[pod.uid] = pod, keys
        return cached[1]

    def _depends_on_identity(self, pod: Pod) -> bool:
        """Return whether a rule reads more than `_RULE_INPUTS`: the pod's UID, name or age."""
        is_timed = pod.namespace == "kube-system" or DO_NOT_DISRUPT in pod.annotations
        return is_timed or bool(self._denials or pod.spec.volumes)

    def _obstacle(self, pod: Pod) -> Unremovable | None:
        # Karpenter ignores this annotation, but a user who drains its nodes by a report must not.
        safety = pod.annotations.get(SAFE_TO_EVICT)
        options = self.options_of(pod.node_name)
        for reason in self._reasons(pod, options, safety):
            if reason not in self._lifted:
                return _blocked_by(pod, reason, self._detail(pod, reason))
        if not self.allowed or pod.is_mirror or pod.is_finished:
            return None
        if pod.is_daemon:
            is_evicted = options.manager is Manager.KARPENTER and not tolerates_drain(pod.spec)
        else:
            is_evicted = safety != "on-completion"
        return self.overdraft([pod]) if is_evicted else None

    def _detail(self, pod: Pod, reason: BlockingReason) -> str:
        if reason is BlockingReason.LOCAL_STORAGE:
            return ", ".join(_kept_volumes(pod))
        if reason is BlockingReason.UNKNOWN_FIELD:
            return f"spec.{pod.spec.unknown_fields[0]}"
        return self._denials[pod.uid] if reason is BlockingReason.DENIED else ""

    def _reasons(
        self, pod: Pod, options: ScaleDownOptions, safety: str | None
    ) -> Iterator[BlockingReason]:
        """Yield every rule that keeps a pod, apart from budgets."""
        # Karpenter has no exception for daemons, static pods or those that are safe to evict.
        if options.manager is Manager.KARPENTER and self.is_undisruptable(pod):
            yield BlockingReason.NOT_SAFE_TO_EVICT
        if pod.is_mirror:
            return
        if reason := self.protection(pod) or self._controller_reason(pod, options):
            yield reason
        if pod.is_daemon or pod.is_finished or safety == "on-completion":
            return
        # Notebooks often have a low priority, which does not make their state expendable.
        if safety != "true" and is_notebook(pod) and not pod.is_terminating:
            yield BlockingReason.NOTEBOOK
        if safety != "true" and pod.spec.priority >= self.priority_cutoff:
            yield from self._default_reasons(pod, options, safety)
        elif safety != "true" and (safety == "false" or self.is_undisruptable(pod)):
            yield BlockingReason.NOT_SAFE_TO_EVICT
        if pod.owner is None or pod.is_terminating:
            return
        yield from self._replacement_reasons(pod)
        # A low priority does not make a Job's result expendable either.
        is_job = pod.owner.kind == "Job" and options.skips_unknown_jobs
        if is_job:
            yield from self._job_reasons(pod, options, is_safe=safety == "true")
        # Its replacement may return, and end with the node. That is too abrupt for such work.
        may_return = options.manager is not Manager.KARPENTER and tolerates_drain(pod.spec)
        if may_return and (is_job or (safety != "true" and _has_devices(pod.spec))):
            yield BlockingReason.TOLERATES_DRAIN

    def _controller_reason(self, pod: Pod, options: ScaleDownOptions) -> BlockingReason | None:
        owner = pod.owner
        if self._controllers is None or owner is None or not options.skips_custom_controllers:
            return None
        replicas = self._controllers.get((owner.kind, pod.namespace, owner.name))
        if owner.kind not in (
            ("DaemonSet", "ReplicationController") if pod.is_daemon else _BUILT_IN
        ):
            return None
        if replicas is None:
            return BlockingReason.CONTROLLER_NOT_FOUND
        is_short = owner.kind in _REPLICA_SETS and replicas < options.replicas_min
        return BlockingReason.MIN_REPLICAS if is_short else None

    def _default_reasons(
        self, pod: Pod, options: ScaleDownOptions, safety: str | None
    ) -> Iterator[BlockingReason]:
        """Apply the rules that the safe-to-evict annotation overrides."""
        owner = pod.owner
        if owner is None or (options.skips_custom_controllers and owner.kind not in _BUILT_IN):
            yield BlockingReason.NOT_REPLICATED
        if self.is_undisruptable(pod):
            yield BlockingReason.NOT_SAFE_TO_EVICT
        is_system = pod.namespace == "kube-system" and options.skips_system_pods
        if is_timed := is_system and not self.budgets.matching(pod):
            age_s = self._now_s - (unix_s(pod.created) or self._now_s)
            if age_s <= options.system_pod_timeout_s:
                yield BlockingReason.SYSTEM_POD
        if safety == "false":
            yield BlockingReason.NOT_SAFE_TO_EVICT
        if options.skips_local_storage and not is_timed and _kept_volumes(pod):
            yield BlockingReason.LOCAL_STORAGE

    def _job_reasons(
        self, pod: Pod, options: ScaleDownOptions, *, is_safe: bool
    ) -> Iterator[BlockingReason]:
        """Yield why a Job might pass for a success. Springtide's own drains also rule out races."""
        policy, is_ours = self._policy_of(pod), options.manager is Manager.SPRINGTIDE
        # Another worker may succeed before this one is replaced.
        if is_ours and policy and policy.has_other_workers:
            yield BlockingReason.JOB_ENDS
        if is_safe:
            return
        # Any Job counts a success if its pod exits with 0 before the Job has seen the eviction.
        if is_ours or (policy and policy.may_succeed):
            yield BlockingReason.JOB_COUNTS
        elif policy is None:
            yield BlockingReason.JOB_UNKNOWN

    def _replacement_reasons(self, pod: Pod) -> Iterator[BlockingReason]:
        """Yield why no working pod may take this one's place on another node."""
        if self._replacements and (policy := self._policy_of(pod)):
            if policy.is_pinned:
                yield BlockingReason.PINNED
            if policy.end:
                yield BlockingReason.JOB_ENDS
            limit = policy.retries_per_index
            if limit is not None and _index_failures(pod) >= limit:
                yield BlockingReason.JOB_RETRIES
        if pod.uid in self._denials:
            yield BlockingReason.DENIED
        if pod.spec.unknown_fields:
            yield BlockingReason.UNKNOWN_FIELD
        cluster = self._cluster
        if pod.spec.volumes and cluster and (reason := volume_obstacle(pod, cluster.tables)):
            yield reason

    def _policy_of(self, pod: Pod) -> ReplacementPolicy | None:
        if (owner := pod.owner) is None:
            return None
        policy = self._replacements.get((owner.kind, pod.namespace, owner.name))
        if policy is None and owner.kind == "ReplicaSet":
            name = owner.name.removesuffix(f"-{pod.labels.get(HASH_LABEL)}")
            return self._replacements.get(("Deployment", pod.namespace, name))
        return policy

    def _retried_job(self, pod: Pod) -> Iterator[str]:
        """Yield the key of the Job that would count the pod's eviction as a failure."""
        if pod.owner and pod.owner.kind == "Job" and not (pod.is_finished or pod.is_terminating):
            key = f"Job/{pod.namespace}/{pod.owner.name}"
            if key in self.allowed:
                yield key

    def is_undisruptable(self, pod: Pod) -> bool:
        """Apply Karpenter's annotation: "true", or a duration from the pod's start."""
        if DO_NOT_DISRUPT not in pod.annotations or pod.is_finished:
            return False
        value, started_s = pod.annotations[DO_NOT_DISRUPT], unix_s(pod.started)
        with suppress(MalformedDurationError):  # Karpenter ignores other values too.
            duration_s = parse_duration_ns(value) / SECOND_NS
            return duration_s > 0 and (started_s is None or self._now_s < started_s + duration_s)
        return value == "true"

    def _is_gang_member(self, pod: Pod) -> bool:
        """Return whether other pods depend on this one, which is assumed if its group is unknown.

        One pod's annotation does not settle a minimum: `state.gangs.definition` derives a group from all pods.
        """
        for link in pod.gang_links:
            if link.is_mark:
                return True
            if group := self._pod_groups.get((link.api, pod.namespace, link.name)):
                return (group.minimum or 0) > 1 or group.topology is not None
        return any(
            link.minimum or not link.name.startswith(VOLCANO_GENERATED_PREFIX)
            for link in pod.gang_links
        )


def _blocked_by(pod: Pod, reason: BlockingReason, detail: str = "") -> Unremovable:
    return Unremovable(UnremovableReason.BLOCKED_BY_POD, pod, reason, detail)


def returns_disruption(pod: Pod) -> bool:
    """Return whether a drain can wait for the pod's replacement to restore its budget."""
    is_replica = pod.owner is not None and pod.owner.kind in _BUILT_IN and pod.facts.is_service
    return is_replica and pod.ready == "True" and not tolerates_drain(pod.spec)


def _index_failures(pod: Pod) -> float:
    text = pod.annotations.get(_INDEX_FAILURES, "")
    return float(text) if text.isdecimal() else 0


def _kept_volumes(pod: Pod) -> list[str]:
    disposable = pod.annotations.get(SAFE_VOLUMES, "").split(",")
    return [name for name in pod.local_volumes if name not in disposable]


def _has_devices(spec: PodSpec) -> bool:
    """Not only accelerators count: a virtual machine or a FUSE mount must not end abruptly either."""
    return bool(spec.device_claims) or any("/" in name for name in resource_names(spec))


@lru_cache(maxsize=SPEC_CACHE_ENTRIES)
def tolerates_drain(spec: PodSpec, taints: tuple[Taint, ...] = DRAIN_TAINTS) -> bool:
    """Return whether a pod's replacement may be scheduled to the node that is being drained."""
    return any(tolerates(toleration, taint) for toleration in spec.tolerations for taint in taints)
