"""The outcome of scale-down for one node. Reasons are metric labels and appear in reports."""

from enum import StrEnum
from typing import Final

import msgspec

from springtide.model.pod import Pod


class UnremovableReason(StrEnum):
    """Why a node stays, as Cluster Autoscaler names it. It lacks those after `NO_ALLOCATABLE`."""

    DISABLED = "ScaleDownDisabledAnnotation"
    UNREADY_DISABLED = "ScaleDownUnreadyDisabled"
    NOT_AUTOSCALED = "NotAutoscaled"
    NOT_UNNEEDED_LONG_ENOUGH = "NotUnneededLongEnough"
    NOT_UNREADY_LONG_ENOUGH = "NotUnreadyLongEnough"
    MIN_SIZE = "NodeGroupMinSizeReached"
    ATOMIC = "AtomicScaleDownFailed"
    MIN_CAPACITY = "MinimalResourceLimitExceeded"
    BEING_DELETED = "CurrentlyBeingDeleted"
    NOT_UNDERUTILIZED = "NotUnderutilized"
    RESERVED = "NotUnneededOtherReason"
    RECENTLY_UNREMOVABLE = "RecentlyUnremovable"
    NO_PLACE = "NoPlaceToMovePods"
    BLOCKED_BY_POD = "BlockedByPod"
    ON_COMPLETION = "BlockedByOnCompletionPod"
    NO_ALLOCATABLE = "UnexpectedError"
    DO_NOT_DISRUPT = "DoNotDisruptAnnotation"
    POOL_BUDGET = "NodePoolBudget"
    DEVICES_DOWN = "DevicesNotAdvertised"
    NOT_EVALUATED = "NotEvaluated"
    BACKOFF = "DrainBackoff"
    REUSED = "ReusedForPendingPods"
    WANTED = "PendingPodsNeedSuchNodes"
    CLOSED = "NeededOnceRestored"
    HELD = "CapacityHeld"
    POOL_POLICY = "NodePoolPolicy"
    NOT_INITIALIZED = "NodeNotInitialized"
    TURNED_OFF = "ScaleDownDisabled"
    NOT_TRIED = "NotTried"
    UNREQUESTED_DEVICES = "DevicesUsedWithoutRequest"
    NOMINATED = "HeldForWaitingPod"
    POOL_BUDGET_USED = "NodePoolBudgetUsedUp"
    NO_DRAINS = "DrainsDisabled"
    NO_SUCCESSOR = "NoReplacementNode"
    ZONE_BALANCE = "ZoneBalance"


class BlockingReason(StrEnum):
    """Why a pod must not be evicted. Cluster Autoscaler has the first seven."""

    CONTROLLER_NOT_FOUND = "ControllerNotFound"
    MIN_REPLICAS = "MinReplicasReached"
    NOT_REPLICATED = "NotReplicated"
    LOCAL_STORAGE = "LocalStorageRequested"
    NOT_SAFE_TO_EVICT = "NotSafeToEvictAnnotation"
    SYSTEM_POD = "UnmovableKubeSystemPod"
    BUDGET = "NotEnoughPdb"
    GANG = "GangMember"
    REPLICA = "ProtectedReplica"
    NOTEBOOK = "Notebook"
    SEVERAL_BUDGETS = "MultiplePdbs"
    JOB_ENDS = "EvictionEndsJob"
    JOB_RETRIES = "JobRetriesExhausted"
    JOB_UNKNOWN = "JobRetriesUnknown"
    JOB_COUNTS = "JobCountsEviction"
    PINNED = "PinnedToNode"
    DENIED = "ReplacementDenied"
    UNKNOWN_FIELD = "UnknownField"
    TOLERATES_DRAIN = "ToleratesDrain"
    SHARED_VOLUME = "SharedReadWriteOnceVolume"
    EPHEMERAL_VOLUME = "EphemeralVolumeNotReplaceable"
    SMALLER_DEVICE = "SmallerDevice"
    SCHEDULING_ORDER = "DependsOnSchedulingOrder"


Rule = UnremovableReason | BlockingReason

_MESSAGES: Final[dict[Rule, str]] = {
    UnremovableReason.DISABLED: "it has the scale-down-disabled annotation",
    UnremovableReason.UNREADY_DISABLED: "it is not ready, and removal of such nodes is disabled",
    UnremovableReason.NOT_AUTOSCALED: "it belongs to no node group",
    UnremovableReason.NOT_UNNEEDED_LONG_ENOUGH: "it has not been unneeded for long enough",
    UnremovableReason.NOT_UNREADY_LONG_ENOUGH: "it has not been unready for long enough",
    UnremovableReason.MIN_SIZE: "its group would fall below the minimum size",
    UnremovableReason.ATOMIC: "its group or slice scales only as a whole, and another node must stay",
    UnremovableReason.MIN_CAPACITY: "the cluster would fall below its minimum capacity",
    UnremovableReason.BEING_DELETED: "it is already being deleted",
    UnremovableReason.NOT_UNDERUTILIZED: "its utilization is above the threshold",
    UnremovableReason.RESERVED: "pending pods are about to start on it",
    UnremovableReason.RECENTLY_UNREMOVABLE: "a recent check found that it must stay",
    UnremovableReason.NO_PLACE: "fits on no other node",
    UnremovableReason.ON_COMPLETION: "must run to completion",
    UnremovableReason.NO_ALLOCATABLE: "it reports no allocatable CPU or memory",
    UnremovableReason.DO_NOT_DISRUPT: "it has the karpenter.sh/do-not-disrupt annotation",
    UnremovableReason.POOL_BUDGET: "its NodePool has a disruption budget of 0",
    UnremovableReason.POOL_BUDGET_USED: "other nodes use up the disruption budget of its NodePool",
    UnremovableReason.NO_DRAINS: "Springtide protects it, and replaces it only with --scale-down-in-companion-mode",
    UnremovableReason.NO_SUCCESSOR: "its pods get no new node",
    UnremovableReason.ZONE_BALANCE: "AWS would then terminate a node of a fuller zone; suspend the group's AZRebalance process",
    UnremovableReason.DEVICES_DOWN: "waits for a device that the node has but does not advertise",
    UnremovableReason.NOT_EVALUATED: "could not be evaluated",
    UnremovableReason.BACKOFF: "it is in backoff after a failed drain",
    UnremovableReason.REUSED: "pending pods start on it after the moves",
    UnremovableReason.NOMINATED: "waits for it, and the gang scheduler reserves it",
    UnremovableReason.WANTED: "waits for a new node of this kind",
    UnremovableReason.CLOSED: "waits, and would fit if the node were restored",
    UnremovableReason.HELD: "it reserves capacity for pods that do not exist yet",
    UnremovableReason.POOL_POLICY: "its NodePool does not consolidate it",
    UnremovableReason.NOT_INITIALIZED: "it has not finished starting",
    UnremovableReason.NOT_TRIED: "it is busy, and one run tries only so many; run again after the removals",
    UnremovableReason.UNREQUESTED_DEVICES: "may use GPUs that it does not request; request them, or set its NVIDIA_VISIBLE_DEVICES to void",
    UnremovableReason.TURNED_OFF: "the autoscaler's scale-down is disabled",
    BlockingReason.CONTROLLER_NOT_FOUND: "has a controller that no longer exists",
    BlockingReason.MIN_REPLICAS: "has a controller with too few replicas",
    BlockingReason.NOT_REPLICATED: "has no built-in controller that would recreate it",
    BlockingReason.LOCAL_STORAGE: "has a hostPath or emptyDir volume",
    BlockingReason.NOT_SAFE_TO_EVICT: "is annotated as not safe to evict",
    BlockingReason.SYSTEM_POD: "is a recent system pod without a PodDisruptionBudget",
    BlockingReason.BUDGET: "has a PodDisruptionBudget that allows no further disruption",
    BlockingReason.GANG: "belongs to a running gang",
    BlockingReason.REPLICA: "is a protected stateful replica",
    BlockingReason.NOTEBOOK: "is a notebook, whose memory would be lost",
    BlockingReason.SEVERAL_BUDGETS: "cannot be evicted, because it has several PodDisruptionBudgets",
    BlockingReason.JOB_ENDS: "belongs to a Job that its eviction may end",
    BlockingReason.JOB_RETRIES: "belongs to a Job that its eviction may fail",
    BlockingReason.JOB_UNKNOWN: "belongs to a Job whose remaining retries are unknown",
    BlockingReason.JOB_COUNTS: "belongs to a Job that may count an eviction as a failure or a success",
    BlockingReason.PINNED: "has a template that sets nodeName",
    BlockingReason.DENIED: "has a replacement that admission would deny",
    BlockingReason.UNKNOWN_FIELD: "has a field that Springtide does not know",
    BlockingReason.TOLERATES_DRAIN: "has devices or a Job, and tolerates the taint of a draining node",
    BlockingReason.SHARED_VOLUME: "shares a ReadWriteOnce volume with another pod",
    BlockingReason.EPHEMERAL_VOLUME: "has an ephemeral volume that a new pod may not get",
    BlockingReason.SMALLER_DEVICE: "may land on a device with less or unknown memory",
    BlockingReason.SCHEDULING_ORDER: "may find no room once other evicted pods are scheduled",
}

_SAFE: Final = "cluster-autoscaler.kubernetes.io/safe-to-evict"
REMEDIES: Final[dict[Rule, str]] = {
    UnremovableReason.DISABLED: "Remove the nodes' scale-down-disabled annotation.",
    UnremovableReason.DO_NOT_DISRUPT: "Remove the nodes' karpenter.sh/do-not-disrupt annotation.",
    UnremovableReason.UNREADY_DISABLED: "Run the autoscaler with --scale-down-unready-enabled.",
    UnremovableReason.TURNED_OFF: "Run the autoscaler with --scale-down-enabled.",
    UnremovableReason.MIN_SIZE: "Lower the minimum size of their groups.",
    UnremovableReason.NOT_UNDERUTILIZED: "Raise the autoscaler's --scale-down-utilization-threshold, or its --scale-down-gpu-utilization-threshold for device nodes.",
    UnremovableReason.POOL_BUDGET: "Raise the disruption budget of their NodePools, or wait for the end of a scheduled one.",
    UnremovableReason.POOL_POLICY: "Give their NodePools consolidationPolicy: WhenEmptyOrUnderutilized, a duration in consolidateAfter, and no replicas.",
    BlockingReason.NOT_REPLICATED: f"If the pods may be lost, annotate them {_SAFE}=true.",
    BlockingReason.LOCAL_STORAGE: f"If the volumes may be lost, list them in the pod annotation {_SAFE}-local-volumes, or run the autoscaler with --skip-nodes-with-local-storage=false.",
    BlockingReason.NOT_SAFE_TO_EVICT: "If the pods may restart, remove their do-not-disrupt or safe-to-evict annotation.",
    BlockingReason.SYSTEM_POD: "Give the pods a PodDisruptionBudget.",
    BlockingReason.BUDGET: "Let the PodDisruptionBudgets allow more disruptions, or add replicas.",
    BlockingReason.NOTEBOOK: f"Stop the notebooks. If their memory may be lost, annotate their pods {_SAFE}=true.",
    BlockingReason.SEVERAL_BUDGETS: "Select each pod with one PodDisruptionBudget only.",
    BlockingReason.JOB_RETRIES: "Raise the backoffLimit of the Jobs.",
    BlockingReason.JOB_COUNTS: f"If the pods may start again, and fail on SIGTERM, annotate them {_SAFE}=true.",
    BlockingReason.PINNED: "Remove nodeName from the pods' templates.",
    BlockingReason.UNKNOWN_FIELD: "Upgrade Springtide, or do without the field.",
    BlockingReason.TOLERATES_DRAIN: "Narrow the pods' tolerations.",
    BlockingReason.SMALLER_DEVICE: "Give the pods a node selector, or pass --scale-down-allow-smaller-devices if less memory will do.",
}
"""How to lift each rule that is somebody's choice."""


class Unremovable(msgspec.Struct, frozen=True):
    """Why a node stays, and the pod responsible, if any. `detail` names other objects."""

    reason: UnremovableReason
    pod: Pod | None = None
    pod_reason: BlockingReason | None = None
    detail: str = ""

    @property
    def rule(self) -> Rule:
        """Return the most specific reason."""
        return self.pod_reason or self.reason

    @property
    def message(self) -> str:
        """Return the reason in words."""
        text = _MESSAGES[self.rule]
        text += f" ({self.detail})" if self.detail else ""
        return text if self.pod is None else f"pod {self.pod.key} {text}"

    @property
    def general_message(self) -> str:
        """Return the reason in words that hold for every node which stays by this rule."""
        text = _MESSAGES[self.rule]
        if self.reason is UnremovableReason.NOT_EVALUATED:
            return f"it {text}"
        return text if self.pod is None else f"a pod {text}"


class NodeRemoval(msgspec.Struct, frozen=True, kw_only=True):
    """A node whose pods fit elsewhere.

    `pods` must be evicted; they include those that earlier removals are expected to move here.
    `awaited` pods must complete first. If it `is_risky`, a PodDisruptionBudget does not allow
    evicting all pods at once. If it `is_ordered`, the pods are sure to fit only in this order.
    If it `is_atomic`, its group goes as a whole.
    """

    node: str
    group: str
    pods: tuple[Pod, ...] = ()
    awaited: tuple[Pod, ...] = ()
    is_risky: bool = False
    is_ordered: bool = False
    is_atomic: bool = False
