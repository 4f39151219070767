"""Reads a GKE ComputeClass, each of whose priority rules describes nodes that GKE may create."""

from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.model.node_labels import GKE_COMPUTE_CLASS, ZONE
from springtide.wire import catalog, strict
from springtide.wire.config.nodegroups import TemplateEntry
from springtide.wire.origin import Origin
from springtide.wire.pools import gke
from springtide.wire.pools.spec import (
    Feature,
    ForeignTaint,
    Metadata,
    PoolSpec,
    Schema,
    Size,
    allowing,
)

_ATTACHED_CPUS_MAX: Final = {
    "nvidia-tesla-t4": {1: 48, 2: 48, 4: 96},
    "nvidia-tesla-p4": {1: 24, 2: 48, 4: 96},
    "nvidia-tesla-p100": {1: 16, 2: 32, 4: 64},
    "nvidia-tesla-v100": {1: 12, 2: 24, 4: 48, 8: 96},
}
"""The largest N1 machine to which each number of these GPUs can be attached."""


class _Sharing(Schema, frozen=True):
    sharing_strategy: str = ""
    clients: Size = msgspec.field(default=0, name="maxSharedClientsPerGPU")
    gpu_partition_size: str = ""


class _Gpu(Schema, frozen=True):
    type: str = ""
    count: Size = 0
    gpu_sharing: _Sharing = _Sharing()


class _Tpu(Schema, frozen=True):
    type: str = ""
    count: Size = 0
    topology: gke.Topology = ""


class _Storage(Schema, frozen=True):
    boot_disk_size: Size = 0


class _Location(Schema, frozen=True):
    zones: tuple[str, ...] = ()


class _NodeConfig(Schema, frozen=True):
    node_labels: dict[str, str] = msgspec.field(default_factory=dict)
    taints: tuple[ForeignTaint, ...] = ()
    taint_config: gke.TaintConfig = gke.TaintConfig()
    location: _Location = _Location()


class _Rule(_NodeConfig, frozen=True):
    nodepools: tuple[str, ...] = ()
    machine_family: str = ""
    machine_type: str = ""
    min_cores: Size = 0
    min_memory_gb: Size = 0
    gpu: _Gpu = _Gpu()
    tpu: _Tpu = _Tpu()
    spot: bool = False
    flex_start: Feature = Feature()
    storage: _Storage = _Storage()
    max_pods_per_node: Size = 0
    priority_score: Size = 0


class _Spec(Schema, frozen=True):
    node_pool_auto_creation: Feature = Feature()
    autopilot: Feature = Feature()
    priorities: tuple[_Rule, ...] = ()
    priority_defaults: _NodeConfig = _NodeConfig()
    node_pool_config: _NodeConfig = _NodeConfig()
    when_unsatisfiable: str = ""


class _ComputeClass(Schema, frozen=True):
    metadata: Metadata
    spec: _Spec = _Spec()


def read_compute_class(value: object, origin: Origin) -> PoolSpec | None:
    """Return the pool for the nodes that GKE creates, or None if the class uses existing pools.

    Raises InvalidDocumentError.
    """
    compute_class = strict.read(value, _ComputeClass, origin=origin)
    name, spec = compute_class.metadata.name, compute_class.spec
    if not (spec.node_pool_auto_creation.enabled or spec.autopilot.enabled):
        return None
    config = spec.node_pool_config
    is_deleted = compute_class.metadata.deletion_timestamp
    pool = PoolSpec(
        name=name,
        source="ComputeClasses",
        label=(GKE_COMPUTE_CLASS, name),
        template=TemplateEntry(
            labels={**config.node_labels, GKE_COMPUTE_CLASS: name}, taints=config.taints
        ),
        # The nodes of the cluster's default class are for pods that select none.
        automatic_taints=(
            *config.taint_config.automatic_taints(),
            *(() if name == "default" else (GKE_COMPUTE_CLASS,)),
        ),
        chooses_type=True,
        blocked_by=f"ComputeClass {name} is being deleted" if is_deleted else "",
    )
    best = max((rule.priority_score for rule in spec.priorities), default=0)
    # The first rule ranks like the pools that exist, whose priority is 0.
    rules = [
        replace(_rule(pool, rule, spec), priority=rule.priority_score - best if best else -index)
        for index, rule in enumerate(spec.priorities)
        if not rule.nodepools
    ]
    if spec.when_unsatisfiable == "ScaleUpAnyway" or not spec.priorities:
        rules.append(pool)  # GKE falls back to the cluster's default machines.
    return replace(pool, rules=tuple(rules)) if rules else None


def gpu_rules(
    pool: PoolSpec, card: str, *, zones: tuple[str, ...], disk_gib: int
) -> list[PoolSpec]:
    """Return a rule for each number of these GPUs that a known machine type has."""
    common = _Rule(location=_Location(zones), storage=_Storage(disk_gib))
    rules = (replace(common, gpu=_Gpu(type=card, count=count)) for count in (1, 2, 4, 8, 16))
    return [spec for rule in rules if (spec := _rule(pool, rule, _Spec())).cloud]


def _rule(pool: PoolSpec, rule: _Rule, spec: _Spec) -> PoolSpec:
    machine = catalog.instance_type(rule.machine_type)
    gpus, sharing = None, rule.gpu.gpu_sharing
    if rule.gpu != _Gpu():
        gpus = gke.Gpus(
            type=rule.gpu.type or (machine.gke_accelerator if machine else ""),
            count=rule.gpu.count or (machine.gpus if machine else 0) or 1,
            partition_size=sharing.gpu_partition_size,
            sharing_strategy=sharing.sharing_strategy,
            clients_per_gpu=sharing.clients,
        )
    labels = pool.template.labels | rule.node_labels
    if count := gpus.count if gpus else rule.tpu.count:
        labels[f"{gke.PREFIX}accelerator-count"] = str(count)
    if rule.flex_start.enabled:
        labels[f"{gke.PREFIX}flex-start"] = "true"
    types = _machine_types(rule, gpus)
    return replace(
        pool,
        template=gke.node_template(
            labels,
            (*pool.template.taints, *rule.taints),
            provisioning="spot" if rule.spot else "standard",
            gpus=gpus,
            topology=rule.tpu.topology,
            disk_gib=rule.storage.boot_disk_size,
            max_pods=rule.max_pods_per_node,
        ),
        requirements=allowing({ZONE: rule.location.zones or spec.priority_defaults.location.zones}),
        candidate_types=types,
        cloud=catalog.GCP if types else "",
    )


def _machine_types(rule: _Rule, gpus: gke.Gpus | None) -> tuple[str, ...]:
    """Return the types that meet a rule; none if the catalog lacks them or the rule names none."""
    if gpus and not (gpus.type and gpus.advertised()):
        return ()
    if rule.machine_type:
        machines = list(filter(None, [catalog.instance_type(rule.machine_type)]))
    elif rule.machine_family or gpus or rule.tpu.type:
        machines = list(catalog.instance_types(catalog.GCP).values())
    else:
        return ()
    return tuple(
        machine.name
        for machine in machines
        if rule.machine_family in {"", machine.family}
        and machine.cpus >= rule.min_cores
        and machine.memory_mib >= rule.min_memory_gb * 1024
        and (gpus is None or _takes_gpus(machine, gpus))
        and (_has_tpus(machine, rule.tpu) if rule.tpu != _Tpu() else not machine.tpus)
    )


def _takes_gpus(machine: catalog.InstanceType, gpus: gke.Gpus) -> bool:
    if gpus.type in _ATTACHED_CPUS_MAX:
        cpus_max = _ATTACHED_CPUS_MAX[gpus.type].get(gpus.count, 0)
        return machine.family == "n1" and machine.cpus <= cpus_max
    return (machine.gke_accelerator, machine.gpus) == (gpus.type, gpus.count)


def _has_tpus(machine: catalog.InstanceType, tpu: _Tpu) -> bool:
    return (
        bool(machine.tpus and tpu.topology)
        and tpu.type in {"", machine.gke_accelerator}
        and tpu.count in {0, machine.tpus}
    )
