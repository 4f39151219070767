"""The jobs that a cycle of the gang scheduler reads, and its decisions on single pods and jobs."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from enum import StrEnum
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.model.device import Allocation
from springtide.model.disruption import DisruptionBudget
from springtide.model.gang import PodGroup
from springtide.model.gang_config import GangConfig
from springtide.model.ledger import Holding
from springtide.model.move import DeploymentState
from springtide.model.npu import ChipGrant, NpuNode
from springtide.model.pod import Pod
from springtide.model.problem import InputProblem
from springtide.model.queue import Queue
from springtide.model.room_claim import RoomClaim
from springtide.model.team import KueuePods
from springtide.model.topology import TopologyBlock
from springtide.model.update import UpdateBounds

PULL_S_MAX: Final = 3600
"""A pull of images that takes longer counts as failed."""
NO_RANK: Final = -1
DEFAULT_QUEUE: Final = "default"
EVICTED_FOR: Final = "evicted for "
EVICTED_PODS_OF: Final = "the evicted pods of "
CHECKPOINT_ANNOTATION: Final = "springtide.io/last-checkpoint"
"""When a job last saved its work, in RFC 3339, on any of its pods or on its pod group."""


class Task(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """One pod of a job. It uses `count` of the job's accelerator, and has no rank if that is 0.

    Its queue is charged the `amounts`: its requests, and ResourceClaims not charged to another pod.
    """

    pod: Pod
    rank: int = NO_RANK
    role: str = ""
    count: int = 0
    amounts: Mapping[str, int] = {}


class GonePod(msgspec.Struct, frozen=True, gc=False):
    """A pod that has ended, but whose ResourceClaims (`claims`) are still allocated.

    `node` is empty and `ended_s` is 0 if the ResourceClaims do not show them.
    """

    uid: str
    node: str
    claims: tuple[str, ...]
    ended_s: float = 0


class FaultMode(StrEnum):
    """How the pods of a faulty job are removed."""

    OFF = "off"
    GRACE = "grace"
    FORCE = "force"
    EXTERNAL_GRACE = "external-grace"
    EXTERNAL_FORCE = "external-force"


class SubhealthStrategy(StrEnum):
    """What a job does about degraded hardware."""

    IGNORE = "ignore"
    GRACE_EXIT = "graceExit"
    FORCE_EXIT = "forceExit"
    HOT_SWITCH = "hotSwitch"


class RestartScope(StrEnum):
    """Which pods restart after a fault. Except with `POD_ONLY`, a faulty master restarts all."""

    JOB = "job"
    ESCALATING = "escalating"
    PROCESS = "process"
    POD_ONLY = "pod"


class Recovery(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A job's fault handling. `retries` limits the restarts after failed pods.

    With `partial_gang_s`, a gang that falls below its minimum for this long is evicted.
    """

    mode: FaultMode = FaultMode.OFF
    subhealth: SubhealthStrategy = SubhealthStrategy.IGNORE
    scope: RestartScope = RestartScope.JOB
    retries: int = 0
    partial_gang_s: float = 0


class Job(msgspec.Struct, frozen=True, kw_only=True):
    """Pods that are scheduled together: those of a pod group, or else of one controller.

    `owner` identifies the workload across restarts; without one, nodes are not remembered.
    `tasks` are the live pods by rank: `running` (bound), `pending`, or gated. `is_npu` says that
    MindCluster manages the `resource`. A job with an `error` is not scheduled. `excluded`
    has names of nodes that the job must not use, with the reason, and `claims` are those of other
    jobs whose nodes it must not use either. `workload` is the `Kind/namespace/name` by which users
    know it. `checkpoints_s` are the times that it states, the latest first, and 0 for an invalid one.
    """

    key: str
    owner: str = ""
    group: PodGroup | None = None
    minimum: int = 1
    is_minimum_known: bool = True
    role_minimums: tuple[tuple[str, int], ...] = ()
    queue: str = DEFAULT_QUEUE
    priority: int = 0
    created: str = ""
    resource: str = ""
    is_npu: bool = False
    labels: Mapping[str, str] = {}
    annotations: Mapping[str, str] = {}
    tasks: tuple[Task, ...] = ()
    pending: tuple[Task, ...] = ()
    running: tuple[Task, ...] = ()
    terminating: tuple[Task, ...] = ()
    failed: tuple[Task, ...] = ()
    succeeded: int = 0
    is_distributed: bool = False
    recovery: Recovery = Recovery()
    excluded: tuple[tuple[frozenset[str], str], ...] = ()
    claims: tuple[RoomClaim, ...] = ()
    error: str = ""
    topology: TopologyBlock | None = None
    workload: str = ""
    checkpoints_s: tuple[float, ...] = ()

    @property
    def sort_key(self) -> tuple[int, bool, str, str]:
        """Return the sort key within a queue: by priority, then by age."""
        return -self.priority, not self.created, self.created, self.key

    def behind(self, claims: Iterable[RoomClaim]) -> Job:
        """Return the job barred from the nodes of these claims."""
        added = [claim for claim in claims if claim.nodes]
        return replace(self, claims=(*self.claims, *added)) if added else self


def _has_no_controller(pod: Pod) -> bool:
    return pod.owner is None


def _may_evict_freely(_: Job) -> Sequence[EvictionReason]:
    return EvictionReason.RECLAIM, EvictionReason.PREEMPT


class GangInput(msgspec.Struct, frozen=True, kw_only=True):
    """What a cycle reads besides the ledger. Pods are keyed by uid, and Deployments by workload.

    `grants` has the chips of bound pods, and `node_pods` the pods of every scheduler, by node name.
    `nominations` has the `nominatedNodeName` of pending pods, which the ledger must not count: a
    first cycle takes them over as claims. `scale_ups` has when an autoscaler first requested a node
    for a pod, or None if its last answer was a refusal. If the scheduler `is_behind_volcano`, no
    eviction frees a ResourceClaim for the preemptor. `ends_job` tells whether evicting a pod may
    end its job for good. The replicas of `deployments` may be moved (None while those are not
    known). `update_bounds` has the limits of rolling updates. The `assumed` pods look pending, but
    are being bound, here or by another scheduler. `may_evict` returns the kinds of eviction that
    the caller can carry out for a job.
    """

    config: GangConfig = GangConfig()
    jobs: tuple[Job, ...] = ()
    npu_nodes: Mapping[str, NpuNode] = {}
    grants: Mapping[str, ChipGrant] = {}
    queues: tuple[Queue, ...] = ()
    budgets: tuple[DisruptionBudget, ...] = ()
    problems: tuple[InputProblem, ...] = ()
    node_pods: Mapping[str, Sequence[Pod]] = {}
    nominations: Mapping[str, str] = {}
    scale_ups: Mapping[str, float | None] = {}
    gone_pods: tuple[GonePod, ...] = ()
    is_behind_volcano: bool = False
    ends_job: Callable[[Pod], bool] = _has_no_controller
    kueue: KueuePods = KueuePods()
    deployments: Mapping[str, DeploymentState] | None = {}
    update_bounds: Mapping[str, UpdateBounds] = {}
    assumed: Sequence[Assignment] = ()
    may_evict: Callable[[Job], Sequence[EvictionReason]] = _may_evict_freely

    def evicts_for(self, job: Job) -> list[EvictionReason]:
        """Return the kinds of eviction that a job may cause, as far as the settings allow them."""
        config, reasons = self.config, self.may_evict(job)
        allowed = {EvictionReason.PREEMPT: config.preempts, EvictionReason.RECLAIM: config.reclaims}
        return [reason for reason in reasons if allowed[reason]]


class MissReason(StrEnum):
    """Why a rank did not return to its previous node."""

    FAULT = "Fault"
    NODE_GONE = "NodeGone"
    NODE_UNAVAILABLE = "NodeUnavailable"
    NODE_BUSY = "NodeBusy"
    IMAGE_GONE = "ImageGone"
    TOPOLOGY = "Topology"


class Assignment(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A task's node and devices: NPU chips in `grant`, HAMi devices in `allocations`.

    `block` is the logical super pod, or -1. `miss` is set if the rank left its `previous_node`.
    """

    job: str
    task: Task
    node: str
    holding: Holding
    grant: ChipGrant | None = None
    allocations: tuple[Allocation, ...] = ()
    block: int = -1
    previous_node: str = ""
    miss: MissReason | None = None


class EvictionReason(StrEnum):
    """Why a pod is removed."""

    FAULT = "Fault"
    PREEMPT = "Preempt"
    RECLAIM = "Reclaim"
    PARTIAL_GANG = "PartialGang"


class Eviction(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A pod to evict or, if `is_forced`, to delete without a grace period.

    `advice` has sentences on how the preemptor could do without such evictions.
    """

    job: str
    task: Task
    reason: EvictionReason
    message: str
    is_forced: bool = False
    preemptor: str = ""
    advice: str = ""


class WaitReason(StrEnum):
    """Why pods of a job stay pending."""

    INVALID = "InvalidJob"
    NOT_ENOUGH_PODS = "NotEnoughPods"
    RESOURCES = "NotEnoughResources"
    TOPOLOGY = "Topology"
    QUEUE = "Queue"
    PREEMPTION = "WaitingForPreemption"
    RESTARTING = "Restarting"
    RETURN_WAIT = "WaitingForPreviousNode"
    POD_GROUP = "WaitingForPodGroup"


NODE_SHORTAGES: Final = frozenset({WaitReason.RESOURCES, WaitReason.TOPOLOGY})
"""The reasons that a new node may end. Pods show them as `Unschedulable`."""
SHORTAGES: Final = NODE_SHORTAGES | {WaitReason.QUEUE}
"""The reasons that an eviction may end."""


class Waiting(msgspec.Struct, frozen=True, gc=False):
    """The reason why a job waits, and a message with the details.

    A cycle's last step adds the other fields to the message: the `awaited` nodes, which pods have
    yet to leave, and the starved jobs ahead (`behind`) that use up the queue's limit.
    """

    reason: WaitReason
    message: str
    awaited: tuple[str, ...] = ()
    behind: tuple[str, ...] = ()


class Blocker(msgspec.Struct, frozen=True, gc=False):
    """A rule, claim or PodDisruptionBudget that alone keeps a job from starting, and the remedy."""

    text: str
    remedy: str


def after_eviction(waiting: Waiting, preemptor: str) -> Waiting:
    """Return the reason of an evicted job, which names the job that took its place."""
    return Waiting(waiting.reason, f"{EVICTED_FOR}{preemptor}; {waiting.message}")


def split_eviction(message: str) -> tuple[str, str]:
    """Return the workload for which a job was evicted, if it was, and why the job waits."""
    if not message.startswith(EVICTED_FOR):
        return "", message
    preemptor, _, wait = message.removeprefix(EVICTED_FOR).partition("; ")
    return preemptor, wait
