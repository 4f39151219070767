"""Gangs: pods that start together or not at all.

A pod refers to its gang by a `GangLink`, and a `PodGroup` sets the minimum size. `Gang` combines
both for one plan.
"""

from collections.abc import Mapping
from enum import StrEnum
from typing import Final

import msgspec

from springtide.model.pod import Owner, Pod, PodSpec
from springtide.model.resources import AmountList
from springtide.model.topology import GroupTopology, TopologyBlock

RETURN_REASON: Final = "WaitingForPreviousNode"
PROMISED_REASONS: Final = frozenset({"WaitingForPreemption", RETURN_REASON})
"""PodScheduled reasons of pods that wait for certain nodes, and would not use a new one."""

HELD_REASONS: Final = PROMISED_REASONS | {"Restarting", "WaitingForPodGroup"}
"""PodScheduled reasons of the gang scheduler that cannot be derived from the cluster's objects."""

GANG_SCHEDULER: Final = "springtide-gang"
"""The default name of `gang run`, and the one by which the reports recognize its pods."""

GANG_STATUS_CONFIG_MAP: Final = f"{GANG_SCHEDULER}-status"
KAI_SCHEDULER: Final = "kai-scheduler"
VOLCANO_SCHEDULER: Final = "volcano"
VOLCANO_NAMESPACE: Final = "volcano-system"
VOLCANO_STATUS_CONFIG_MAP: Final = "volcano-status"
GANG_CONFIG_MAP: Final = "springtide-gang"
"""The chart's ConfigMap with the settings of `gang run`, whatever the scheduler's name."""

VOLCANO_GENERATED_PREFIX = "podgroup-"
"""Starts the names of the groups that Volcano generates for pods without one."""


class GangApi(StrEnum):
    """The API group that declares a gang; `ANNOTATION` is Springtide's own."""

    WORKLOAD = "scheduling.k8s.io"
    COSCHEDULING = "scheduling.x-k8s.io"
    VOLCANO = "scheduling.volcano.sh"
    ANNOTATION = "springtide.io"


class GangStage(msgspec.Struct, frozen=True, kw_only=True):
    """A role of a gang whose pods are created only once those of earlier roles run."""

    role: str
    count: int
    spec: PodSpec


class PodGroup(msgspec.Struct, frozen=True, kw_only=True):
    """The gang requirements of a group of pods.

    Without `minimum` the pods are scheduled independently. `task_minimums` are additional minimums
    by task name. `unevaluated_fields` lists only those that are set. `pending_reason` is what
    the scheduler reports of a group that it has not started. A group that `is_evicted_whole` has no
    surplus pods, whatever its minimum.
    """

    api: str
    namespace: str
    name: str
    minimum: int | None = None
    task_minimums: tuple[tuple[str, int], ...] = ()
    unevaluated_fields: tuple[str, ...] = ()
    kind: str = "PodGroup"
    uid: str = ""
    labels: Mapping[str, str] = {}
    annotations: Mapping[str, str] = {}
    owner: Owner | None = None
    queue: str = ""
    created: str = ""
    phase: str = ""
    pending_reason: str = ""
    priority_class: str = ""
    min_resources: AmountList = ()
    has_soft_topology: bool = False
    stages: tuple[GangStage, ...] = ()
    topology: GroupTopology | None = None
    is_evicted_whole: bool = False

    @property
    def key(self) -> str:
        """Return `namespace/name`."""
        return f"{self.namespace}/{self.name}"

    def __hash__(self) -> int:
        """Hash the identity, because the mappings are not hashable."""
        return hash((self.api, self.namespace, self.name))


def effective_task_minimums(
    minimum: int | None, by_task: Mapping[str, int]
) -> tuple[tuple[str, int], ...]:
    """Return the minimums of tasks that apply: none if the gang's minimum is below their sum.

    This is Volcano's rule. Its controllers default each task's minimum to the task's replicas, so a
    lower `minMember` is what makes a job elastic.
    """
    if (minimum or 0) < sum(by_task.values()):
        return ()
    return tuple((name, count) for name, count in sorted(by_task.items()) if count)


class GangTask(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A task of a gang, with the number of its pods that are already scheduled."""

    name: str
    minimum: int
    scheduled_count: int = 0


class GangMember(msgspec.Struct, frozen=True):
    """A pending pod of a gang, with its task name if it has one."""

    pod: Pod
    task: str = ""


class Gang(msgspec.Struct, frozen=True, kw_only=True):
    """Pods of which at least `minimum` must run, including the minimum of every task.

    `scheduled_count` includes completed pods. `pending` holds the pods to plan, in queue order.
    `blocked` counts pods that wait for something other than capacity. A gang with an `error` must
    not be planned for.
    """

    api: str
    namespace: str
    name: str
    minimum: int
    tasks: tuple[GangTask, ...] = ()
    scheduled_count: int = 0
    pending: tuple[GangMember, ...] = ()
    blocked: int = 0
    error: str = ""
    topology: TopologyBlock | None = None

    @property
    def identity(self) -> tuple[str, str, str]:
        """Return the unique key: API, namespace and name."""
        return self.api, self.namespace, self.name

    @property
    def key(self) -> str:
        """Return `namespace/name`."""
        return f"{self.namespace}/{self.name}"

    @property
    def pods(self) -> tuple[Pod, ...]:
        """Return the pending pods."""
        return tuple(member.pod for member in self.pending)
