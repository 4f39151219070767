"""Reads a GKE node pool as `gcloud container` prints it, and describes the nodes that GKE creates."""

import re
from collections.abc import Mapping
from typing import Annotated, Final

import msgspec

from springtide.base.resource_names import PODS
from springtide.model import node_labels
from springtide.model.node_group import TPU, TPU_TOPOLOGY_PATTERN, tpu_slice_hosts
from springtide.wire import catalog
from springtide.wire.config.nodegroups import TaintEntry, TemplateEntry
from springtide.wire.origin import Origin
from springtide.wire.pools.spec import (
    AUTOSCALING_OFF,
    CloudTaint,
    Feature,
    Name,
    PoolSpec,
    Schema,
    Size,
    allowing,
    with_cause,
)
from springtide.wire.validation import FieldPath

PREFIX: Final = "cloud.google.com/gke-"
_LOCAL_SSD_GIB: Final = 368
"""What the file system leaves of 375 GiB."""
_SINGLE_HOST_TOPOLOGIES: Final = {1: "1x1", 4: "2x2", 8: "2x4"}
_THREE_DIMENSIONAL_TPUS: Final = frozenset({"tpu-v4-podslice", "tpu-v5p-slice", "tpu7x"})
_DRIVER_VERSIONS: Final = {"DEFAULT": "default", "LATEST": "latest"}
_MIG_PROFILE: Final = re.compile(r"([1-7])g\.([1-9][0-9]{0,3})gb")
_MIG_SLICES: Final = 7
_FAILED: Final = frozenset({"ERROR", "STOPPING"})

Topology = Annotated[str, msgspec.Meta(pattern=f"^({TPU_TOPOLOGY_PATTERN})?$")]
_Int64 = Size | str
"""Google's APIs print 64-bit integers as strings."""


class Gpus(msgspec.Struct, frozen=True, kw_only=True):
    """The GPUs of a node, and how GKE's device plugin divides them."""

    type: str
    count: int
    partition_size: str = ""
    sharing_strategy: str = ""
    clients_per_gpu: int = 0
    driver_version: str = ""

    def labels(self) -> dict[str, str]:
        values = {
            "gpu": "true",
            "accelerator": self.type,
            "gpu-driver-version": self.driver_version,
            "gpu-partition-size": self.partition_size,
            "gpu-sharing-strategy": self.sharing_strategy.lower().replace("_", "-"),
            "max-shared-clients-per-gpu": self.clients_per_gpu,
        }
        return {PREFIX + key: str(value) for key, value in values.items() if value}

    def advertised(self) -> int:
        """Return the node's amount of `nvidia.com/gpu`, or 0 if it is unknown."""
        partitions = 1
        if self.partition_size:
            profile, card = _MIG_PROFILE.fullmatch(self.partition_size), catalog.gke_gpu(self.type)
            if profile is None or card is None:
                return 0
            slices, memory_gib = map(int, profile.groups())
            partitions = min(_MIG_SLICES // slices, round(card[1] / 1024 / memory_gib))
        return self.count * partitions * (self.clients_per_gpu or 1)


def node_template(
    labels: Mapping[str, str],
    taints: tuple[TaintEntry, ...],
    *,
    provisioning: str,
    gpus: Gpus | None,
    topology: str,
    disk_gib: int,
    max_pods: int,
    local_ssds: int = 0,
) -> TemplateEntry:
    """Return what GKE sets on a node, apart from what follows from its machine type."""
    own = {node_labels.GKE_PROVISIONING: provisioning, **(gpus.labels() if gpus else {})}
    if provisioning != "standard":
        own[PREFIX + provisioning] = "true"
    if topology:
        own[node_labels.GKE_TPU_TOPOLOGY] = topology
    capacity: dict[str, str | int | float] = {
        PODS: max_pods,
        catalog.GPU: gpus.advertised() if gpus else 0,
        catalog.STORAGE: disk_gib and catalog.allocatable_storage(disk_gib, catalog.GCP),
    }
    if local_ssds:
        reserved_gib = min(25 + 25 * local_ssds, 100)
        capacity[catalog.STORAGE] = f"{round(local_ssds * _LOCAL_SSD_GIB * 0.9) - reserved_gib}Gi"
    return TemplateEntry(
        labels={**labels, **own},
        taints=taints,
        capacity={name: amount for name, amount in capacity.items() if amount},
    )


class TaintConfig(Schema, frozen=True):
    architecture_taint_behavior: str = ""

    def automatic_taints(self) -> tuple[str, ...]:
        """Return the keys of the taints that GKE puts on nodes with such hardware."""
        arch = () if self.architecture_taint_behavior == "NONE" else (node_labels.ARCH,)
        return (catalog.GPU, TPU, *arch)


class _Sharing(Schema, frozen=True):
    gpu_sharing_strategy: str = ""
    max_shared_clients_per_gpu: _Int64 = 0


class _Driver(Schema, frozen=True):
    gpu_driver_version: str = ""


class _Accelerator(Schema, frozen=True):
    accelerator_type: Name
    accelerator_count: _Int64
    gpu_partition_size: str = ""
    gpu_sharing_config: _Sharing = _Sharing()
    gpu_driver_installation_config: _Driver = _Driver()


class _LocalSsds(Schema, frozen=True):
    local_ssd_count: Size = 0


class _BootDisk(Schema, frozen=True):
    size_gb: _Int64 = 0


class _Sandbox(Schema, frozen=True):
    type: str = ""


class _Reservation(Schema, frozen=True):
    consume_reservation_type: str = ""
    values: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        """Return the name of the only reservation that the pool uses, or ''."""
        if self.consume_reservation_type != "SPECIFIC_RESERVATION" or len(self.values) != 1:
            return ""
        return self.values[0].rpartition("/reservations/")[2].partition("/")[0]


class _Config(Schema, frozen=True):
    machine_type: Name
    accelerators: Annotated[tuple[_Accelerator, ...], msgspec.Meta(max_length=1)] = ()
    labels: dict[str, str] = msgspec.field(default_factory=dict)
    taints: tuple[CloudTaint, ...] = ()
    taint_config: TaintConfig = TaintConfig()
    spot: bool = False
    preemptible: bool = False
    flex_start: bool = False
    image_type: str = ""
    disk_size_gb: Size = 0
    boot_disk: _BootDisk = _BootDisk()
    ephemeral_storage_local_ssd_config: _LocalSsds = _LocalSsds()
    sandbox_config: _Sandbox = _Sandbox()
    reservation_affinity: _Reservation = _Reservation()


class _Autoscaling(Feature, frozen=True):
    min_node_count: Size = 0
    max_node_count: Size = 0
    total_min_node_count: Size = 0
    total_max_node_count: Size = 0


class _MaxPods(Schema, frozen=True):
    max_pods_per_node: _Int64 = 0


class _Placement(Schema, frozen=True):
    tpu_topology: Topology = ""
    policy_name: str = ""


class NodePool(Schema, frozen=True):
    """A NodePool of the Kubernetes Engine API, which omits zeros."""

    name: Name
    config: _Config
    locations: tuple[str, ...] = ()
    autoscaling: _Autoscaling = _Autoscaling()
    max_pods_constraint: _MaxPods = _MaxPods()
    placement_policy: _Placement = _Placement()
    queued_provisioning: Feature = Feature()
    instance_group_urls: tuple[str, ...] = ()
    status: str = ""
    status_message: str = ""


class _ResourceLimit(Schema, frozen=True):
    resource_type: str = ""
    maximum: _Int64 = 0


class _PoolDefaults(Schema, frozen=True):
    disk_size_gb: Size = 0


class _ClusterAutoscaling(Schema, frozen=True):
    enable_node_autoprovisioning: bool = False
    resource_limits: tuple[_ResourceLimit, ...] = ()
    autoprovisioning_locations: tuple[str, ...] = ()
    autoprovisioning_node_pool_defaults: _PoolDefaults = _PoolDefaults()


class Cluster(Schema, frozen=True):
    """What a Cluster says about pools that do not exist yet."""

    current_master_version: str
    autoscaling: _ClusterAutoscaling = _ClusterAutoscaling()
    autopilot: Feature = Feature()
    locations: tuple[str, ...] = ()

    def limits(self, origin: Origin) -> dict[str, int]:
        """Return the cluster's maximum of `cpu`, `memory` in GB, and each type of accelerator."""
        path = ("autoscaling", "resourceLimits")
        return {
            limit.resource_type: _count(limit.maximum, origin, (*path, index, "maximum"))
            for index, limit in enumerate(self.autoscaling.resource_limits)
        }


def to_pool(pool: NodePool, origin: Origin) -> PoolSpec:
    """Return the pool, or raise InvalidDocumentError."""
    config, scaling = pool.config, pool.autoscaling
    zones = pool.locations or tuple(
        re.findall(r"/zones/([^/]+)/", "".join(pool.instance_group_urls))
    )
    gpus = _gpus(config, origin)
    instance = catalog.instance_type(config.machine_type)
    topology = pool.placement_policy.tpu_topology
    is_unknown = bool(gpus and not gpus.advertised())
    if instance and instance.tpus and not topology:
        # A placement policy can also hold the topology, and the pool then shows only its name.
        if pool.placement_policy.policy_name:
            is_unknown = True
        else:
            topology = _SINGLE_HOST_TOPOLOGIES[instance.tpus]
            topology += "x1" if instance.gke_accelerator in _THREE_DIMENSIONAL_TPUS else ""
    hosts = tpu_slice_hosts(topology, instance.tpus if instance else 0)
    zone_sizes = None
    if hosts > 1:
        min_size = hosts if scaling.min_node_count or scaling.total_min_node_count else 0
        max_size: int | None = hosts
    elif not scaling.enabled:
        min_size, max_size = 0, None
    elif scaling.total_max_node_count:
        min_size, max_size = scaling.total_min_node_count, scaling.total_max_node_count
    elif zones:
        zone_sizes = scaling.min_node_count, scaling.max_node_count
        min_size, max_size = (size * len(zones) for size in zone_sizes)
    else:
        reason = "the sizes are per zone, but no zone is listed; print the node pool with all its fields."
        raise origin.error(("locations",), reason)
    blocked_by = "" if scaling.enabled else AUTOSCALING_OFF
    if pool.status in _FAILED:
        blocked_by = with_cause(
            f"node pool {pool.name} has the status {pool.status}", "", pool.status_message
        )
    return PoolSpec(
        name=pool.name,
        source="GKE node pools",
        label=(node_labels.GKE_POOL, pool.name),
        scaling_groups=frozenset(url.rpartition("/")[2] for url in pool.instance_group_urls),
        min_size=min_size,
        max_size=max_size,
        is_zonal=bool(zones),
        zone_sizes=zone_sizes,
        template=_template(pool, gpus, topology, origin),
        automatic_taints=config.taint_config.automatic_taints(),
        requirements=allowing(
            {node_labels.INSTANCE_TYPE: (config.machine_type,), node_labels.ZONE: zones}
        ),
        cloud="" if is_unknown else catalog.GCP,
        blocked_by=blocked_by,
    )


def _template(pool: NodePool, gpus: Gpus | None, topology: str, origin: Origin) -> TemplateEntry:
    config = pool.config
    # GKE puts each of these on a node as both a label and a taint.
    marks = {node_labels.GKE_QUEUED: "true"} if pool.queued_provisioning.enabled else {}
    if config.sandbox_config.type == "GVISOR":
        marks["sandbox.gke.io/runtime"] = "gvisor"
    labels = {**config.labels, **marks, node_labels.GKE_POOL: pool.name}
    system = config.image_type.lower().partition("_")[0]
    optional = {
        f"{PREFIX}flex-start": "true" if config.flex_start else "",
        f"{PREFIX}os-distribution": system if system in {"cos", "ubuntu"} else "",
        "cloud.google.com/reservation-name": config.reservation_affinity.name,
        "cloud.google.com/placement-policy-name": pool.placement_policy.policy_name,
    }
    labels |= {key: value for key, value in optional.items() if value}
    if system == "windows":
        labels[node_labels.OS] = marks[node_labels.GKE_OS_TAINT] = system
    taints = (
        *(taint.to_entry() for taint in config.taints),
        *(TaintEntry(key=key, value=value, effect="NoSchedule") for key, value in marks.items()),
    )
    pods_path = ("maxPodsConstraint", "maxPodsPerNode")
    return node_template(
        labels,
        tuple(dict.fromkeys(taints)),
        provisioning="spot" if config.spot else "preemptible" if config.preemptible else "standard",
        gpus=gpus,
        topology=topology,
        local_ssds=config.ephemeral_storage_local_ssd_config.local_ssd_count,
        disk_gib=config.disk_size_gb
        or _count(config.boot_disk.size_gb, origin, ("config", "bootDisk", "sizeGb")),
        max_pods=_count(pool.max_pods_constraint.max_pods_per_node, origin, pods_path),
    )


def _gpus(config: _Config, origin: Origin) -> Gpus | None:
    if not config.accelerators:
        return None
    (entry,), path = config.accelerators, ("config", "accelerators", 0)
    clients = entry.gpu_sharing_config.max_shared_clients_per_gpu
    return Gpus(
        type=entry.accelerator_type,
        count=_count(entry.accelerator_count, origin, (*path, "acceleratorCount")),
        driver_version=_DRIVER_VERSIONS.get(
            entry.gpu_driver_installation_config.gpu_driver_version, ""
        ),
        partition_size=entry.gpu_partition_size,
        sharing_strategy=entry.gpu_sharing_config.gpu_sharing_strategy,
        clients_per_gpu=_count(
            clients, origin, (*path, "gpuSharingConfig", "maxSharedClientsPerGpu")
        ),
    )


def _count(value: int | str, origin: Origin, path: FieldPath) -> int:
    if not re.fullmatch(r"[0-9]{1,18}", str(value)):
        raise origin.error(path, f'"{value}" is not a count; use an integer of 0 or more.')
    return int(value)
