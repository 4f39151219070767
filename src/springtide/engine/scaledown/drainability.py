"""Decides whether the pods of a node may be evicted."""

from collections import Counter, defaultdict
from collections.abc import Iterable
from typing import Final

import msgspec

from springtide.base.annotations import REPLICA
from springtide.base.selectors import MalformedSelectorError, Selector, compile_selector
from springtide.engine.profiles.node_status import unix_s
from springtide.engine.scaledown.inputs import Controllers, ScaleDownOptions
from springtide.engine.scaledown.results import BlockingReason, Unremovable, UnremovableReason
from springtide.model.disruption import DisruptionBudget
from springtide.model.gang import VOLCANO_GENERATED_PREFIX, PodGroup
from springtide.model.pod import Pod

SAFE_TO_EVICT: Final = "cluster-autoscaler.kubernetes.io/safe-to-evict"
SAFE_VOLUMES: Final = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"
DO_NOT_DISRUPT: Final = "karpenter.sh/do-not-disrupt"

_DEFAULT_GRACE_S: Final = 30
_TERMINATION_SLACK_S: Final = 30
_REPLICA_SETS: Final = frozenset({"ReplicationController", "ReplicaSet"})
_BUILT_IN: Final = _REPLICA_SETS | {"Job", "StatefulSet"}


class DrainCheck(msgspec.Struct, frozen=True, kw_only=True):
    """The pods of a node: to move, to stop with it, and to wait for; or what blocks the drain."""

    pods: tuple[Pod, ...] = ()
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
) -> DrainCheck:
    """Check the pods of a single node."""
    return DrainRules(budgets, pod_groups, options, now_s).check(pods)


def is_long_terminating(pod: Pod, now_s: float) -> bool:
    """Return whether a deleted pod has outlasted its grace period."""
    deleted_s = unix_s(pod.deleted)
    grace_s = _DEFAULT_GRACE_S if pod.grace_s is None else pod.grace_s
    return deleted_s is not None and deleted_s + grace_s + _TERMINATION_SLACK_S < now_s


def is_workload(pod: Pod, now_s: float) -> bool:
    """Return whether a pod needs another node if its own is removed."""
    return not (pod.is_daemon or pod.is_mirror or (pod.deleted and is_long_terminating(pod, now_s)))


class DrainRules:
    """Checks successive nodes. `allowed` has the remaining disruptions of each budget."""

    def __init__(
        self,
        budgets: Iterable[DisruptionBudget],
        pod_groups: Iterable[PodGroup],
        options: ScaleDownOptions,
        now_s: float,
        controllers: Controllers | None = None,
    ) -> None:
        self._options = options
        self._now_s = now_s
        self._controllers = controllers
        self._pod_groups = {(each.api, each.namespace, each.name): each for each in pod_groups}
        self._selectors: dict[str, list[tuple[str, Selector]]] = defaultdict(list)
        self.allowed: Counter[str] = Counter()
        for budget in budgets:
            try:
                selector = compile_selector(budget.selector)
            except MalformedSelectorError:
                continue  # The Eviction API ignores such a budget too.
            self._selectors[budget.namespace].append((budget.key, selector))
            self.allowed[budget.key] = budget.allowed

    def check(self, pods: Iterable[Pod]) -> DrainCheck:
        """Classify the pods, or return the first that blocks the drain."""
        moved, daemons, awaited = [], [], []
        for pod in pods:
            if pod.is_mirror or (pod.deleted and is_long_terminating(pod, self._now_s)):
                continue
            reason = self._unconditional_reason(pod)
            safety = pod.annotations.get(SAFE_TO_EVICT)
            if pod.is_daemon:
                daemons.append(pod)
            elif safety == "true" or pod.is_finished:
                moved.append(pod)
            elif safety == "on-completion":
                awaited.append(pod)
            else:
                reason = reason or self._default_reason(pod, safety)
                moved.append(pod)
            if reason:
                return DrainCheck(
                    blocked=Unremovable(UnremovableReason.BLOCKED_BY_POD, pod, reason)
                )
        return DrainCheck(pods=tuple(moved), daemon_pods=tuple(daemons), awaited=tuple(awaited))

    def recheck(self, pods: Iterable[Pod]) -> Unremovable | None:
        """Check pods that have passed before. Only their budgets can have changed."""
        return self.check(pods).blocked if self._selectors else None

    def consume(self, pods: Iterable[Pod]) -> bool:
        """Charge evictions to their budgets, and return whether all may happen at once."""
        if not self._selectors:
            return True
        charged = Counter(key for pod in pods for key in self._budgets_of(pod))
        self.allowed.subtract(charged)
        return all(self.allowed[key] >= 0 for key in charged)

    def protection(self, pod: Pod) -> BlockingReason | None:
        """Apply the rules that other autoscalers lack."""
        if pod.gang_links and not pod.is_finished and self._is_gang_member(pod):
            return BlockingReason.GANG
        if REPLICA in pod.annotations and not pod.is_finished:
            return BlockingReason.REPLICA
        return None

    def _unconditional_reason(self, pod: Pod) -> BlockingReason | None:
        """Apply the rules that the safe-to-evict annotation does not override."""
        if reason := self.protection(pod):
            return reason
        owner, options = pod.owner, self._options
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

    def _default_reason(self, pod: Pod, safety: str | None) -> BlockingReason | None:
        owner, options = pod.owner, self._options
        if owner is None or (options.skips_custom_controllers and owner.kind not in _BUILT_IN):
            return BlockingReason.NOT_REPLICATED
        budgets = self._budgets_of(pod) if self._selectors else ()
        if pod.namespace == "kube-system" and options.skips_system_pods and not budgets:
            age_s = self._now_s - (unix_s(pod.created) or self._now_s)
            return None if age_s > options.system_pod_timeout_s else BlockingReason.SYSTEM_POD
        if safety == "false" or pod.annotations.get(DO_NOT_DISRUPT) == "true":
            return BlockingReason.NOT_SAFE_TO_EVICT
        if pod.local_volumes and options.skips_local_storage:
            disposable = pod.annotations.get(SAFE_VOLUMES, "").split(",")
            if not set(pod.local_volumes).issubset(disposable):
                return BlockingReason.LOCAL_STORAGE
        if budgets and any(self.allowed[key] < 1 for key in budgets):
            return BlockingReason.BUDGET
        return None

    def _budgets_of(self, pod: Pod) -> list[str]:
        selectors = self._selectors.get(pod.namespace, ())
        return [key for key, selector in selectors if selector.matches(pod.labels)]

    def _is_gang_member(self, pod: Pod) -> bool:
        """Return whether other pods depend on this one, which is assumed if its group is unknown."""
        for link in pod.gang_links:
            if group := self._pod_groups.get((link.api, pod.namespace, link.name)):
                return max(group.minimum or 0, sum(count for _, count in group.task_minimums)) > 1
        return any(
            link.minimum != "1"
            for link in pod.gang_links
            if link.minimum or not link.name.startswith(VOLCANO_GENERATED_PREFIX)
        )
