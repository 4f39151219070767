"""Descriptions of clusters, workloads and cases, and their Kubernetes objects."""

import json
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml

from tools.controlplane.build import KUBERNETES
from tools.verification.api import Object, new_object

GPU = "nvidia.com/gpu"
MIG = "nvidia.com/mig-1g.10gb"
ZONE = "topology.kubernetes.io/zone"
HOSTNAME = "kubernetes.io/hostname"
GPU_MODEL = "nvidia.com/gpu.product"
DISK_DRIVER = "disk.csi.example.com"
DEVICE_DRIVER = "gpu.nvidia.com"
CLAIM_COUNT = "count/resourceclaims.resource.k8s.io"
NEVER_READY = "example.com/never-ready"
ENDS_AT_ONCE = "example.com/ends-at-once"
PRIORITIES = {"batch": -10, "serving": 1000}


@dataclass(kw_only=True)
class Pool:
    """A node group in one zone. Its GPUs are an extended resource, or DRA devices."""

    name: str
    labels: dict[str, str]
    taints: list[Object]
    cpus: int
    memory_gib: int
    gpus: int
    has_dra: bool
    max_pods: int
    max_volumes: int
    size: int
    min_size: int
    max_size: int
    price: float
    has_template: bool
    provider_prefix: str
    gpu_resource: str = GPU

    def resources(self) -> Object:
        gpus = {self.gpu_resource: str(self.gpus)} if self.gpus and not self.has_dra else {}
        common = {"pods": str(self.max_pods), **gpus}
        return {
            "capacity": {
                "cpu": str(self.cpus),
                "memory": f"{self.memory_gib}Gi",
                "ephemeral-storage": "100Gi",
                **common,
            },
            "allocatable": {
                "cpu": f"{self.cpus * 990 - 50}m",
                "memory": f"{self.memory_gib * 940 - 600}Mi",
                "ephemeral-storage": "88Gi",
                **common,
            },
        }

    def node_objects(self, name: str) -> list[Object]:
        """Return what a node registers when it joins, the Node last."""
        driver = {
            "name": DISK_DRIVER,
            "nodeID": name,
            "topologyKeys": [ZONE],
            "allocatable": {"count": self.max_volumes},
        }
        node = new_object(
            "Node",
            name,
            labels={**self.labels, HOSTNAME: name},
            spec={"providerID": self.provider_prefix + name, "taints": list(self.taints)},
            status={
                **self.resources(),
                "conditions": [{"type": "Ready", "status": "True"}],
                "nodeInfo": {"kubeletVersion": f"v{KUBERNETES}"},
            },
        )
        return [new_object("CSINode", name, spec={"drivers": [driver]}), *self.slices(name), node]

    def slices(self, node: str) -> list[Object]:
        if not self.has_dra:
            return []
        device = {
            "attributes": {"productName": {"string": self.labels[GPU_MODEL]}},
            "capacity": {"memory": {"value": "80Gi"}},
        }
        spec = {
            "driver": DEVICE_DRIVER,
            "nodeName": node,
            "pool": {"name": node, "generation": 1, "resourceSliceCount": 1},
            "devices": [{"name": f"gpu-{index}", **device} for index in range(self.gpus)],
        }
        return [new_object("ResourceSlice", node, spec=spec)]

    def node_group(self, *, is_empty: bool) -> Object:
        group = {
            "name": self.name,
            "nodeSelector": {"matchLabels": {"pool": self.name}},
            "minSize": self.min_size,
            "maxSize": self.max_size,
            "price": self.price,
        }
        if self.has_template or is_empty:
            group["template"] = {"labels": self.labels, "taints": self.taints, **self.resources()}
        return group


@dataclass(kw_only=True)
class Workload:
    """A pod or controller, with the objects that are applied along with it.

    Its pods have the label `app: NAME`. The name has no hyphen, so that it can be read from theirs.
    """

    kind: str
    name: str
    namespace: str
    replicas: int
    spec: Object
    annotations: dict[str, str] = field(default_factory=dict)
    controller_spec: Object = field(default_factory=dict)
    companions: list[Object] = field(default_factory=list)
    features: list[str] = field(default_factory=list)

    @property
    def labels(self) -> dict[str, str]:
        return {"app": self.name}

    @property
    def container(self) -> Object:
        return self.spec["containers"][0]

    def companion(self, kind: str, suffix: str, **fields: Any) -> str:
        """Add an object of the same namespace and return its name."""
        name = f"{self.name}-{suffix}"
        self.companions.append(new_object(kind, name, self.namespace, **fields))
        return name

    def pod(self) -> Object:
        pod = new_object("Pod", self.name, self.namespace, labels=self.labels, spec=self.spec)
        if self.annotations:
            pod["metadata"]["annotations"] = self.annotations
        return pod

    def objects(self) -> list[Object]:
        if self.kind == "Pod":
            return [*self.companions, self.pod()]
        metadata = {"labels": self.labels, "annotations": self.annotations}
        spec = {"template": {"metadata": metadata, "spec": self.spec}, **self.controller_spec}
        if self.kind == "Job":
            spec |= {"parallelism": self.replicas, "completions": self.replicas}
        else:
            spec |= {"replicas": self.replicas, "selector": {"matchLabels": self.labels}}
        return [*self.companions, new_object(self.kind, self.name, self.namespace, spec=spec)]


@dataclass(kw_only=True)
class Cluster:
    """A cluster, in the order in which it is built.

    Workloads that do not run in full are deleted again, and so are idle nodes if `is_scaled_down`.
    `late_objects` and `node_patches` follow the workloads, so running pods may violate them.
    """

    name: str
    pools: list[Pool]
    namespaces: dict[str, str | None]
    """The Pod Security level that each enforces."""
    objects: list[Object] = field(default_factory=list)
    workloads: list[Workload] = field(default_factory=list)
    is_scaled_down: bool = False
    late_objects: list[Object] = field(default_factory=list)
    node_patches: dict[str, Object] = field(default_factory=dict)

    def nodes(self) -> dict[str, Pool]:
        return {f"{pool.name}-{index}": pool for pool in self.pools for index in range(pool.size)}

    def node_groups(self, nodes: dict[str, Pool]) -> list[Object]:
        """Return the documents of the file for `--groups`, while the cluster has these nodes."""
        empty = [pool for pool in self.pools if pool not in nodes.values()]
        groups = [pool.node_group(is_empty=pool in empty) for pool in self.pools]
        return [
            {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": groups},
            *(item for pool in empty for item in pool.slices(f"template-{pool.name}")),
        ]


@dataclass(kw_only=True)
class Case:
    """One run of the executable. `is_applied` workloads are in the dump instead of a manifest."""

    name: str
    command: str
    flags: list[str] = field(default_factory=list)
    workloads: list[Workload] = field(default_factory=list)
    is_applied: bool = False


def write_yaml(path: Path, documents: list[Object]) -> None:
    # The copy shares no values, so the file has no aliases.
    path.write_text(yaml.safe_dump_all(json.loads(json.dumps(documents)), sort_keys=False))


def workload_name(pod_name: str) -> str:
    """Return the workload of a real or predicted pod, with or without its namespace."""
    return pod_name.rpartition("/")[2].partition("-")[0]
