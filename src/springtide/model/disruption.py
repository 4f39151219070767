"""What limits the eviction of a pod: budgets, and the workload that replaces it."""

from collections.abc import Mapping
from enum import Enum, auto

import msgspec

from springtide.base.selectors import LabelSelector


class DisruptionBudget(msgspec.Struct, frozen=True, kw_only=True):
    """A PodDisruptionBudget; `allowed` is its disruptionsAllowed.

    If it `always_evicts_unready`, pods that are not ready do not use the budget.
    """

    namespace: str
    name: str
    selector: LabelSelector | None = None
    allowed: int = 0
    disrupted_pods: frozenset[str] = frozenset()
    always_evicts_unready: bool = False

    @property
    def key(self) -> str:
        """Return `namespace/name`."""
        return f"{self.namespace}/{self.name}"


class ScaleDownSettings(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """What a running autoscaler publishes about the removal of a group's nodes."""

    is_enabled: bool
    utilization_threshold: float
    gpu_utilization_threshold: float
    ignores_daemon_sets: bool
    ignores_mirror_pods: bool
    removes_unready: bool
    skips_system_pods: bool
    skips_local_storage: bool
    skips_custom_controllers: bool
    skips_unknown_jobs: bool
    allows_smaller_devices: bool


class JobEnd(Enum):
    """How the loss of one pod ends a Job, whatever its retries are."""

    FAIL_RULE = auto()
    """A rule of its podFailurePolicy may fail it."""
    UNFINISHED = auto()
    """It replaces no pod any more, and would be Complete without this one's work."""


class ReplacementPolicy(msgspec.Struct, frozen=True, kw_only=True):
    """What the loss of a pod does to its workload. By default, the pod is just replaced.

    `retries` is the number of losses that a Job survives, and `retries_per_index` its
    backoffLimitPerIndex; None is unlimited. The pod `may_succeed` if an exit with 0 counts as work
    done. In a work queue that `has_other_workers`, the first success of any of them ends all
    replacements. If the workload `is_pinned`, its template sets nodeName.
    """

    end: JobEnd | None = None
    retries: int | None = None
    retries_per_index: int | None = None
    may_succeed: bool = False
    has_other_workers: bool = False
    is_pinned: bool = False


ReplacementPolicies = Mapping[tuple[str, str, str], ReplacementPolicy]
"""By kind, namespace and name. A Job without an entry is unknown."""
