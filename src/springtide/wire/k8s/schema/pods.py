"""Pod fields, including the volumes that affect scheduling."""

from msgspec import Raw

from springtide.wire.k8s.schema.meta import (
    ABSENT,
    ApiStruct,
    Condition,
    Metadata,
    Present,
    Quantities,
)


class ClaimSource(ApiStruct, frozen=True):
    claim_name: str = ""


class GceDisk(ApiStruct, frozen=True):
    pd_name: str = ""
    read_only: bool = False


class AwsDisk(ApiStruct, frozen=True, rename={"volume_id": "volumeID", "read_only": "readOnly"}):
    volume_id: str = ""
    read_only: bool = False


class AzureDisk(ApiStruct, frozen=True):
    disk_name: str = ""


class IscsiDisk(ApiStruct, frozen=True):
    iqn: str = ""
    read_only: bool = False


class RbdImage(ApiStruct, frozen=True):
    monitors: tuple[str, ...] = ()
    image: str = ""
    pool: str = ""
    read_only: bool = False


class ImageVolume(ApiStruct, frozen=True):
    reference: str = ""


class EmptyDir(ApiStruct, frozen=True):
    medium: str = ""


class Volume(ApiStruct, frozen=True):
    """The volume sources that affect filtering, scoring or scale-down."""

    name: str = ""
    persistent_volume_claim: ClaimSource | None = None
    ephemeral: Present | None = None
    gce_persistent_disk: GceDisk | None = None
    aws_elastic_block_store: AwsDisk | None = None
    rbd: RbdImage | None = None
    iscsi: IscsiDisk | None = None
    azure_disk: AzureDisk | None = None
    image: ImageVolume | None = None
    host_path: Present | None = None
    empty_dir: EmptyDir | None = None

    @property
    def affects_filtering(self) -> bool:
        """Return whether the volume can affect filtering."""
        return (
            self.persistent_volume_claim is not None
            or self.ephemeral is not None
            or self.gce_persistent_disk is not None
            or self.aws_elastic_block_store is not None
            or self.rbd is not None
            or self.iscsi is not None
            or self.azure_disk is not None
        )


class ContainerPort(ApiStruct, frozen=True, rename={"container_port": "containerPort", "host_port": "hostPort",
                                  "host_ip": "hostIP"}):  # fmt: skip
    container_port: int = 0
    host_port: int = 0
    host_ip: str = ""
    protocol: str = ""


class ResourceRequirements(ApiStruct, frozen=True):
    requests: Quantities | None = None
    limits: Quantities | None = None


class ContainerClaim(ApiStruct, frozen=True):
    name: str = ""


class ContainerClaims(ApiStruct, frozen=True):
    """The part of a container's `resources` that is read only if its pod has claims."""

    claims: tuple[ContainerClaim, ...] = ()


class RestartRule(ApiStruct, frozen=True):
    action: str = ""


class Probe(ApiStruct, frozen=True):
    initial_delay_seconds: int = 0
    period_seconds: int = 10
    failure_threshold: int = 3


class Container(ApiStruct, frozen=True):
    name: str = ""
    image: str = ""
    resources: Raw = ABSENT
    ports: Raw = ABSENT
    command: Raw = ABSENT
    args: Raw = ABSENT
    env: Raw = ABSENT
    security_context: Raw = ABSENT
    startup_probe: Raw = ABSENT
    restart_policy: str = ""
    restart_policy_rules: tuple[RestartRule, ...] = ()


class SchedulingGate(ApiStruct, frozen=True):
    name: str = ""


class PodClaim(ApiStruct, frozen=True):
    name: str = ""
    resource_claim_name: str | None = None
    resource_claim_template_name: str | None = None


class WorkloadRef(ApiStruct, frozen=True):
    """The group of a workload that a pod belongs to (Kubernetes 1.35)."""

    name: str = ""
    pod_group: str = ""
    pod_group_replica_key: str = ""


class SchedulingGroup(ApiStruct, frozen=True):
    """The pod group that a pod belongs to (Kubernetes 1.36 and later)."""

    pod_group_name: str = ""


class PodSpec(ApiStruct, frozen=True):
    containers: tuple[Container, ...] = ()
    init_containers: tuple[Container, ...] = ()
    node_name: str = ""
    node_selector: Raw = ABSENT
    affinity: Raw = ABSENT
    tolerations: Raw = ABSENT
    topology_spread_constraints: Raw = ABSENT
    overhead: Raw = ABSENT
    resources: Raw = ABSENT
    scheduler_name: str = ""
    priority: int = 0
    priority_class_name: str = ""
    preemption_policy: str = ""
    host_network: bool = False
    host_users: bool | None = None
    scheduling_gates: tuple[SchedulingGate, ...] = ()
    resource_claims: tuple[PodClaim, ...] = ()
    volumes: tuple[Volume, ...] = ()
    runtime_class_name: str = ""
    workload_ref: WorkloadRef | None = None
    scheduling_group: SchedulingGroup | None = None
    active_deadline_seconds: int | None = None
    termination_grace_period_seconds: int | None = None


class Terminated(ApiStruct, frozen=True):
    exit_code: int = 0
    reason: str | None = None
    message: str | None = None
    started_at: str | None = None
    finished_at: str | None = None


class Running(ApiStruct, frozen=True):
    started_at: str | None = None


class Waiting(ApiStruct, frozen=True):
    reason: str = ""
    message: str = ""


class ContainerState(ApiStruct, frozen=True):
    terminated: Terminated | None = None
    waiting: Waiting | None = None
    running: Running | None = None


class ContainerStatus(ApiStruct, frozen=True):
    name: str = ""
    state: ContainerState = ContainerState()
    last_state: ContainerState | None = None
    restart_count: int | None = None
    started: bool | None = None
    ready: bool | None = None
    allocated_resources: Raw = ABSENT
    resources: Raw = ABSENT


class PodClaimStatus(ApiStruct, frozen=True):
    name: str = ""
    resource_claim_name: str | None = None


class ExtendedClaimStatus(ApiStruct, frozen=True):
    resource_claim_name: str = ""


class PodStatus(ApiStruct, frozen=True):
    phase: str = ""
    nominated_node_name: str = ""
    start_time: str | None = None
    conditions: tuple[Condition, ...] = ()
    container_statuses: tuple[ContainerStatus, ...] = ()
    init_container_statuses: tuple[ContainerStatus, ...] = ()
    allocated_resources: Raw = ABSENT
    resources: Raw = ABSENT
    resource_claim_statuses: tuple[PodClaimStatus, ...] = ()
    extended_resource_claim_status: ExtendedClaimStatus | None = None
    reason: str = ""
    message: str = ""


class Pod(ApiStruct, frozen=True, tag="Pod", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: PodSpec = PodSpec()
    status: PodStatus | None = None
