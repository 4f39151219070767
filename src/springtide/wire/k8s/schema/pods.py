"""Pod fields, including the volumes that affect scheduling."""

from msgspec import Raw, field

from springtide.wire.k8s.schema.meta import (
    ABSENT,
    UNREAD,
    ApiStruct,
    Closed,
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


class Volume(Closed, frozen=True):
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
    projected: Raw = UNREAD
    config_map: Raw = UNREAD
    secret: Raw = UNREAD
    downward_api: Raw = field(default=UNREAD, name="downwardAPI")
    csi: Raw = UNREAD
    nfs: Raw = UNREAD
    azure_file: Raw = UNREAD
    cephfs: Raw = UNREAD
    cinder: Raw = UNREAD
    fc: Raw = UNREAD
    flex_volume: Raw = UNREAD
    flocker: Raw = UNREAD
    git_repo: Raw = UNREAD
    glusterfs: Raw = UNREAD
    photon_persistent_disk: Raw = UNREAD
    portworx_volume: Raw = UNREAD
    quobyte: Raw = UNREAD
    scale_io: Raw = field(default=UNREAD, name="scaleIO")
    storageos: Raw = UNREAD
    vsphere_volume: Raw = UNREAD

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


class ContainerPort(Closed, frozen=True):
    container_port: int = 0
    host_port: int = 0
    host_ip: str = field(default="", name="hostIP")
    protocol: str = ""
    name: Raw = UNREAD


class Toleration(Closed, frozen=True):
    key: str = ""
    operator: str = ""
    value: str = ""
    effect: str = ""
    toleration_seconds: Raw = UNREAD


class ResourceRequirements(ApiStruct, frozen=True):
    requests: Quantities | None = None
    limits: Quantities | None = None


class ContainerClaim(Closed, frozen=True):
    name: str = ""
    request: Raw = UNREAD


class ContainerClaims(Closed, frozen=True):
    """The rest of `resources`, whose amounts are converted as `ResourceRequirements`."""

    claims: tuple[ContainerClaim, ...] = ()
    requests: Raw = ABSENT
    limits: Raw = ABSENT


class RestartRule(ApiStruct, frozen=True):
    action: str = ""


class Probe(ApiStruct, frozen=True):
    initial_delay_seconds: int = 0
    period_seconds: int = 10
    failure_threshold: int = 3


class Container(Closed, frozen=True):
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
    env_from: Raw = UNREAD
    image_pull_policy: Raw = UNREAD
    lifecycle: Raw = UNREAD
    liveness_probe: Raw = UNREAD
    readiness_probe: Raw = UNREAD
    resize_policy: Raw = UNREAD
    stdin: Raw = UNREAD
    stdin_once: Raw = UNREAD
    termination_message_path: Raw = UNREAD
    termination_message_policy: Raw = UNREAD
    tty: Raw = UNREAD
    volume_devices: Raw = UNREAD
    volume_mounts: Raw = UNREAD
    working_dir: Raw = UNREAD


class SchedulingGate(Closed, frozen=True):
    name: str = ""


class PodClaim(Closed, frozen=True):
    name: str = ""
    resource_claim_name: str | None = None
    resource_claim_template_name: str | None = None


class WorkloadRef(Closed, frozen=True):
    """The group of a workload that a pod belongs to (Kubernetes 1.35)."""

    name: str = ""
    pod_group: str = ""
    pod_group_replica_key: str = ""


class SchedulingGroup(Closed, frozen=True):
    """The pod group that a pod belongs to (Kubernetes 1.36 and later)."""

    pod_group_name: str = ""


class PodSpec(Closed, frozen=True):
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
    unknown_fields: tuple[str, ...] = ()
    automount_service_account_token: Raw = UNREAD
    dns_config: Raw = UNREAD
    dns_policy: Raw = UNREAD
    enable_service_links: Raw = UNREAD
    ephemeral_containers: Raw = UNREAD
    eviction_responders: Raw = UNREAD
    host_aliases: Raw = UNREAD
    host_ipc: Raw = field(default=UNREAD, name="hostIPC")
    host_pid: Raw = field(default=UNREAD, name="hostPID")
    hostname: Raw = UNREAD
    hostname_override: Raw = UNREAD
    image_pull_secrets: Raw = UNREAD
    os: Raw = UNREAD
    readiness_gates: Raw = UNREAD
    restart_policy: Raw = UNREAD
    security_context: Raw = UNREAD
    service_account: Raw = UNREAD
    service_account_name: Raw = UNREAD
    set_hostname_as_fqdn: Raw = field(default=UNREAD, name="setHostnameAsFQDN")
    share_process_namespace: Raw = UNREAD
    subdomain: Raw = UNREAD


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
