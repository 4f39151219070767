"""The fields of Kueue's objects. Where the versions differ, both names are read."""

from typing import Annotated, Final, Literal

from msgspec import Meta, Raw

from springtide.base.taints import Taint, Toleration
from springtide.wire.k8s.schema import ABSENT, ApiStruct, Condition, LabelSelector

Name = Annotated[str, Meta(min_length=1)]
Count = Annotated[int, Meta(ge=0, lt=2**31)]
Amount = str | int | float
StopPolicy = Literal["None", "Hold", "HoldAndDrain"]
UNMODELLED: Final = frozenset(
    {"concurrentAdmissionPolicy", "excludeDeviceClassNames", "partialPreemption", "priorityBoost"}
)
"""Fields of Kueue 0.21 that are left out here on purpose. A snapshot keeps them all the same."""


class Closed(ApiStruct, frozen=True, forbid_unknown_fields=True):
    """A field that is not known here may change what Kueue admits."""


class ResourceQuota(Closed, frozen=True):
    name: Name
    nominal_quota: Amount
    borrowing_limit: Amount | None = None
    lending_limit: Amount | None = None


class FlavorQuotas(Closed, frozen=True):
    name: Name
    resources: tuple[ResourceQuota, ...]


class ResourceGroup(Closed, frozen=True):
    covered_resources: Annotated[tuple[Name, ...], Meta(min_length=1)]
    flavors: Annotated[tuple[FlavorQuotas, ...], Meta(min_length=1)]


class FlavorFungibility(Closed, frozen=True):
    when_can_borrow: Literal["MayStopSearch", "TryNextFlavor", "Borrow"] = "MayStopSearch"
    when_can_preempt: Literal["MayStopSearch", "TryNextFlavor", "Preempt"] = "TryNextFlavor"
    preference: Literal["BorrowingOverPreemption", "PreemptionOverBorrowing"] | None = None


class BorrowWithinCohort(Closed, frozen=True):
    policy: Literal["Never", "LowerPriority"] = "Never"
    max_priority_threshold: int | None = None


class Preemption(Closed, frozen=True):
    within_cluster_queue: Literal["Never", "LowerPriority", "LowerOrNewerEqualPriority"] = "Never"
    reclaim_within_cohort: Literal["Never", "LowerPriority", "Any"] = "Never"
    borrow_within_cohort: BorrowWithinCohort = BorrowWithinCohort()


class CheckRule(Closed, frozen=True):
    name: Name
    on_flavors: tuple[str, ...] = ()


class CheckStrategy(Closed, frozen=True):
    admission_checks: tuple[CheckRule, ...] = ()


class AdmissionScope(Closed, frozen=True):
    admission_mode: Literal["UsageBasedAdmissionFairSharing", "NoAdmissionFairSharing", ""] = ""


class FairSharing(Closed, frozen=True):
    weight: Amount = 1


class ClusterQueueSpec(Closed, frozen=True):
    cohort_name: str = ""
    cohort: str = ""
    resource_groups: tuple[ResourceGroup, ...] = ()
    namespace_selector: LabelSelector | None = None
    queueing_strategy: Literal["StrictFIFO", "BestEffortFIFO"] = "BestEffortFIFO"
    stop_policy: StopPolicy = "None"
    flavor_fungibility: FlavorFungibility = FlavorFungibility()
    preemption: Preemption = Preemption()
    admission_checks: tuple[Name, ...] = ()
    admission_checks_strategy: CheckStrategy = CheckStrategy()
    admission_scope: AdmissionScope = AdmissionScope()
    fair_sharing: FairSharing = FairSharing()


class ResourceUsage(ApiStruct, frozen=True):
    name: str
    total: Amount = 0


class FlavorUsage(ApiStruct, frozen=True):
    name: str
    resources: tuple[ResourceUsage, ...] = ()


class FairSharingStatus(ApiStruct, frozen=True):
    weighted_share: int | None = None


class ClusterQueueStatus(ApiStruct, frozen=True):
    conditions: tuple[Condition, ...] = ()
    flavors_reservation: tuple[FlavorUsage, ...] | None = None
    pending_workloads: Count = 0
    fair_sharing: FairSharingStatus = FairSharingStatus()


class QuotaStatus(ApiStruct, frozen=True):
    """The quotas of a ClusterQueue or Cohort that an orchestrator puts in place of the spec's."""

    effective_quotas: Raw = ABSENT


class CohortSpec(Closed, frozen=True):
    parent_name: str = ""
    parent: str = ""
    resource_groups: tuple[ResourceGroup, ...] = ()
    fair_sharing: FairSharing = FairSharing()


class LocalQueueSpec(Closed, frozen=True):
    cluster_queue: Name
    stop_policy: StopPolicy = "None"
    fair_sharing: FairSharing = FairSharing()


class FlavorSpec(Closed, frozen=True):
    node_labels: dict[str, str] = {}  # noqa: RUF012 - msgspec copies it
    node_taints: tuple[Taint, ...] = ()
    tolerations: tuple[Toleration, ...] = ()
    topology_name: str = ""


class TopologyLevel(Closed, frozen=True):
    node_label: Name


class TopologySpec(Closed, frozen=True):
    levels: Annotated[tuple[TopologyLevel, ...], Meta(min_length=1)]


class CheckSpec(Closed, frozen=True):
    controller_name: Name
    parameters: Raw = ABSENT
    retry_delay_minutes: int = 0


class PriorityClass(ApiStruct, frozen=True):
    value: int


class PodSet(ApiStruct, frozen=True):
    template: Raw
    name: str = "main"
    count: Count = 1
    min_count: Count | None = None
    topology_request: Raw = ABSENT


class PriorityClassRef(ApiStruct, frozen=True):
    kind: str = ""
    name: str = ""


class WorkloadSpec(ApiStruct, frozen=True):
    pod_sets: Annotated[tuple[PodSet, ...], Meta(min_length=1)]
    queue_name: str = ""
    priority: int = 0
    active: bool = True
    maximum_execution_time_seconds: Count | None = None
    priority_class_ref: PriorityClassRef = PriorityClassRef()
    preemption_gates: tuple[Raw, ...] = ()


class KnownPodSet(PodSet, frozen=True, forbid_unknown_fields=True):
    """A pod set without a field that may change its admission in an unknown way."""


class KnownWorkloadSpec(WorkloadSpec, frozen=True, forbid_unknown_fields=True):
    """The same for a Workload. The fields that are added here cannot change an admission."""

    pod_sets: Annotated[tuple[KnownPodSet, ...], Meta(min_length=1)]
    priority_class_name: str = ""
    priority_class_source: str = ""
    wait_for_pods_ready: Raw = ABSENT


class PodSetAssignment(ApiStruct, frozen=True):
    name: str = "main"
    count: Count | None = None
    flavors: dict[str, str] = {}  # noqa: RUF012 - msgspec copies it
    resource_usage: Raw = ABSENT
    topology_assignment: Raw = ABSENT


class WorkloadAdmission(ApiStruct, frozen=True):
    cluster_queue: Name
    pod_set_assignments: tuple[PodSetAssignment, ...] = ()


class ReclaimablePods(ApiStruct, frozen=True):
    name: str
    count: Count


class PodSetRequests(ApiStruct, frozen=True):
    name: str = "main"
    resources: Raw = ABSENT


class CheckState(ApiStruct, frozen=True):
    name: str
    state: str = ""
    message: str = ""


class RequeueState(ApiStruct, frozen=True):
    requeue_at: str | None = None


class WorkloadStatus(ApiStruct, frozen=True):
    conditions: tuple[Condition, ...] = ()
    admission: WorkloadAdmission | None = None
    reclaimable_pods: tuple[ReclaimablePods, ...] = ()
    resource_requests: tuple[PodSetRequests, ...] = ()
    admission_checks: tuple[CheckState, ...] = ()
    requeue_state: RequeueState = RequeueState()
    accumulated_past_execution_time_seconds: Count = 0
    accumulated_past_exexcution_time_seconds: Count = 0  # So v1beta1 spells it.


class Transformation(Closed, frozen=True):
    input: Name
    strategy: Literal["Retain", "Replace"] = "Retain"
    multiply_by: str = ""
    outputs: dict[str, Amount] = {}  # noqa: RUF012 - msgspec copies it


class DeviceSource(ApiStruct, frozen=True):
    """A counter or a capacity of the devices, which is charged instead of their number."""


class DeviceClassMapping(Closed, frozen=True):
    name: Name
    device_class_names: tuple[str, ...] = ()
    sources: tuple[DeviceSource, ...] = ()


class ResourcesConfig(ApiStruct, frozen=True):
    device_class_mappings: tuple[DeviceClassMapping, ...] = ()
    exclude_resource_prefixes: tuple[str, ...] = ()
    transformations: tuple[Transformation, ...] = ()
    quota_check_strategy: Literal["BlockUndeclared", "IgnoreUndeclared", ""] = ""


class Switch(ApiStruct, frozen=True):
    """`v1beta1` has `enable`; in `v1beta2`, the section's presence enables the feature."""

    enable: bool | None = None


class RequeuingStrategy(ApiStruct, frozen=True):
    timestamp: Literal["Eviction", "Creation"] | None = None


class WaitForPodsReady(Switch, frozen=True):
    block_admission: bool | None = None
    recovery_timeout: str | None = None
    requeuing_strategy: RequeuingStrategy | None = None


class Integrations(ApiStruct, frozen=True):
    frameworks: tuple[str, ...] = ()


class Configuration(ApiStruct, frozen=True):
    api_version: str = ""
    resources: ResourcesConfig = ResourcesConfig()
    fair_sharing: Switch | None = None
    wait_for_pods_ready: WaitForPodsReady | None = None
    manage_jobs_without_queue_name: bool = False
    managed_jobs_namespace_selector: LabelSelector | None = None
    integrations: Integrations = Integrations()
    feature_gates: dict[str, bool] = {}  # noqa: RUF012 - msgspec copies it
