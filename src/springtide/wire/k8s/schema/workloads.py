"""Workload and Service fields."""

from typing import TypeAlias

from msgspec import Raw, field

from springtide.wire.k8s.schema.affinity import LabelSelector
from springtide.wire.k8s.schema.meta import ABSENT, UNREAD, ApiStruct, Closed, Condition, Metadata
from springtide.wire.k8s.schema.pods import PodSpec


class PodTemplate(ApiStruct, frozen=True):
    metadata: Metadata = Metadata()
    spec: PodSpec = PodSpec()


class ReplicaSpec(Closed, frozen=True):
    replicas: int = 1
    selector: LabelSelector | None = None
    template: PodTemplate = PodTemplate()
    min_ready_seconds: int | None = None
    paused: bool | None = None
    unknown_fields: tuple[str, ...] = ()
    progress_deadline_seconds: Raw = UNREAD
    revision_history_limit: Raw = UNREAD
    strategy: Raw = ABSENT


class ReplicaStatus(ApiStruct, frozen=True):
    conditions: tuple[Condition, ...] = ()
    replicas: int | None = None
    updated_replicas: int | None = None
    observed_generation: int | None = None
    current_revision: str | None = None
    update_revision: str | None = None


class Deployment(ApiStruct, frozen=True, tag="Deployment", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: ReplicaSpec = ReplicaSpec()
    status: ReplicaStatus = ReplicaStatus()


class ReplicaSet(ApiStruct, frozen=True, tag="ReplicaSet", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: ReplicaSpec = ReplicaSpec()
    status: ReplicaStatus = ReplicaStatus()


class Ordinals(ApiStruct, frozen=True):
    start: int = 0


class RollingUpdate(ApiStruct, frozen=True):
    partition: int | None = None


class UpdateStrategy(ApiStruct, frozen=True):
    type: str = ""
    rolling_update: RollingUpdate | None = None


class StatefulSetSpec(ReplicaSpec, frozen=True):
    volume_claim_templates: tuple[Raw, ...] = ()
    ordinals: Ordinals = Ordinals()
    pod_management_policy: str = ""
    update_strategy: UpdateStrategy | None = None
    persistent_volume_claim_retention_policy: Raw = UNREAD
    service_name: Raw = UNREAD


class StatefulSet(ApiStruct, frozen=True, tag="StatefulSet", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: StatefulSetSpec = StatefulSetSpec()
    status: ReplicaStatus | None = None


class SelectorSpec(ApiStruct, frozen=True):
    selector: dict[str, str] = field(default_factory=dict)


class ReplicationControllerSpec(SelectorSpec, frozen=True, forbid_unknown_fields=True):
    replicas: int = 1
    template: PodTemplate = PodTemplate()
    unknown_fields: tuple[str, ...] = ()
    min_ready_seconds: Raw = UNREAD


class ReplicationController(ApiStruct, frozen=True, tag="ReplicationController", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: ReplicationControllerSpec = ReplicationControllerSpec()
    status: ReplicaStatus = ReplicaStatus()


class Service(ApiStruct, frozen=True, tag="Service", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: SelectorSpec = SelectorSpec()


class JobSpec(Closed, frozen=True):
    parallelism: int = 1
    completions: int | None = None
    suspend: bool = False
    template: PodTemplate = PodTemplate()
    backoff_limit: int | None = None
    backoff_limit_per_index: int | None = None
    pod_failure_policy: Raw = ABSENT
    pod_replacement_policy: str = ""
    scheduling: Raw = ABSENT
    completion_mode: str = ""
    managed_by: str | None = None
    active_deadline_seconds: int | None = None
    unknown_fields: tuple[str, ...] = ()
    manual_selector: Raw = UNREAD
    max_failed_indexes: Raw = UNREAD
    selector: Raw = UNREAD
    success_policy: Raw = UNREAD
    ttl_seconds_after_finished: Raw = UNREAD


class JobStatus(ApiStruct, frozen=True):
    active: int = 0
    ready: int | None = None
    succeeded: int = 0
    conditions: tuple[Condition, ...] = ()
    failed: int = 0
    failed_indexes: str | None = None
    start_time: str | None = None


class Job(ApiStruct, frozen=True, tag="Job", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: JobSpec = JobSpec()
    status: JobStatus = JobStatus()


class DaemonSetSpec(ApiStruct, frozen=True):
    template: PodTemplate = PodTemplate()


class DaemonSet(ApiStruct, frozen=True, tag="DaemonSet", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: DaemonSetSpec = DaemonSetSpec()


class CustomResource(ApiStruct, frozen=True):
    """An object whose spec and status are interpreted by `controllers.table`."""

    api_version: str = ""
    kind: str = ""
    metadata: Metadata = Metadata()
    spec: Raw = ABSENT
    status: Raw = ABSENT


Workload: TypeAlias = Deployment | ReplicaSet | StatefulSet | Job | DaemonSet
