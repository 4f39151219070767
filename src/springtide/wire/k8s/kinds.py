"""The table of API kinds, and the decoders, scopes and display names that follow from it."""

import re
from collections.abc import Callable
from functools import cache, partial, reduce
from operator import or_
from types import GenericAlias
from typing import TYPE_CHECKING, Any, Final, Literal, Protocol

import msgspec

from springtide.base import kueue_keys
from springtide.model.capacity_request import GROUP as AUTOSCALING
from springtide.model.gang import GangApi
from springtide.wire.k8s import capacity_requests as capacity
from springtide.wire.k8s import dra_schema, hyper_nodes, node_claims, schema, storage_schema
from springtide.wire.k8s.controllers.table import TABLE
from springtide.wire.k8s.decode_cache import DecodeCache
from springtide.wire.k8s.disruption import PodDisruptionBudget, to_budget
from springtide.wire.k8s.limit_ranges import LimitRange
from springtide.wire.k8s.metadata import DEFAULT_NAMESPACE
from springtide.wire.k8s.nodes import to_node
from springtide.wire.k8s.pod_groups import PodGroup, Workload
from springtide.wire.k8s.queues import Queue, to_queue
from springtide.wire.k8s.resource_quotas import ResourceQuota, to_quota
from springtide.wire.k8s.workloads import kind_of, namespace_of

SPRINGTIDE_GROUP: Final = "springtide.io"
STORAGE: Final = "storage.k8s.io"
CLAIMS: Final = "resource.k8s.io"
CLAIM_VERSIONS: Final = ("v1", "v1beta2", "v1beta1")


class ApiKind(msgspec.Struct, frozen=True):
    """One row of the table.

    - `field`: the field of `DecodedInput` that the objects go to.
    - `schema`: the struct to decode them with; without one, the field's reader gets their JSON.
    - `convert`: makes the record of one object; without it, the field has a collector of its own.
    - `versions`: in order of preference.
    - `listing`: whether a live cluster is asked for them. There is no result without an `essential`
      kind, a `queued` one can wait for capacity without having any pod, and only the reports read a
      `report` one.
    - `is_gated`: the kind is built in, but behind a feature gate.
    - `plural`: the name of the resource, if it is not the regular plural.
    """

    group: str
    name: str
    field: str
    schema: type[msgspec.Struct] | None = None
    convert: Callable[[Any, DecodeCache], object] | None = None
    versions: tuple[str, ...] = ("v1",)
    is_namespaced: bool = True
    listing: Literal["essential", "always", "queued", "report", "never"] = "always"
    is_gated: bool = False
    plural: str = ""

    @property
    def key(self) -> tuple[str, str]:
        return self.group, self.name


_cluster: Final = partial(ApiKind, is_namespaced=False)
_dra: Final = partial(ApiKind, versions=CLAIM_VERSIONS)
_report: Final = partial(ApiKind, listing="report")
_BETA: Final = ("v1beta2", "v1beta1")
_kueue: Final = partial(_report, kueue_keys.GROUP, field="kueue", versions=_BETA)
_V1_OR_BETA: Final = ("v1", "v1beta1")
_ALPHA: Final = ("v1alpha1",)
_CUSTOM: Final = schema.CustomResource

# Generated RBAC rules follow this order.
# fmt: off
API_KINDS: Final = (
    _cluster("", "Node", "nodes", schema.Node, to_node, listing="essential"),
    ApiKind("", "Pod", "pods", schema.Pod, listing="essential"),
    _cluster("", "Namespace", "admission", schema.Namespace),
    ApiKind("", "ResourceQuota", "quotas", ResourceQuota, to_quota),
    ApiKind("", "Service", "pod_selectors", schema.Service),
    ApiKind("", "ReplicationController", "workloads", schema.ReplicationController),
    # In a live cluster, its ReplicaSets represent a Deployment, unless it is named or updated.
    ApiKind("apps", "Deployment", "workloads", schema.Deployment, listing="never"),
    ApiKind("apps", "ReplicaSet", "workloads", schema.ReplicaSet),
    ApiKind("apps", "StatefulSet", "workloads", schema.StatefulSet),
    ApiKind("apps", "DaemonSet", "daemon_sets", schema.DaemonSet),
    *(ApiKind(row.group, row.kind, "workloads", _CUSTOM, versions=row.versions, listing=row.listing)
      for row in TABLE),
    ApiKind("batch", "Job", "workloads", schema.Job, listing="queued"),
    *dict.fromkeys(
        ApiKind(row.group, name, "workloads", _CUSTOM, versions=row.runtime_versions,
                is_namespaced=index == 0, listing="always" if row.listing == "queued" else row.listing)
        for row in TABLE for index, name in enumerate(row.runtimes)),
    _cluster("scheduling.k8s.io", "PriorityClass", "admission", schema.PriorityClass),
    _cluster("node.k8s.io", "RuntimeClass", "admission", schema.RuntimeClass),
    ApiKind("policy", "PodDisruptionBudget", "budgets", PodDisruptionBudget,
            lambda budget, _: to_budget(budget)),

    ApiKind("", "PersistentVolumeClaim", "storage", storage_schema.PersistentVolumeClaim),
    _cluster("", "PersistentVolume", "storage", storage_schema.PersistentVolume),
    _cluster(STORAGE, "StorageClass", "storage", storage_schema.StorageClass),
    _cluster(STORAGE, "CSINode", "storage", storage_schema.CSINode),
    _cluster(STORAGE, "CSIDriver", "storage", storage_schema.CSIDriver),
    ApiKind(STORAGE, "CSIStorageCapacity", "storage", storage_schema.CSIStorageCapacity,
            plural="csistoragecapacities"),
    _cluster(STORAGE, "VolumeAttachment", "storage", storage_schema.VolumeAttachment),

    _dra(CLAIMS, "ResourceClaim", "device_objects", dra_schema.ResourceClaim),
    _dra(CLAIMS, "ResourceClaimTemplate", "device_objects", dra_schema.ResourceClaimTemplate),
    _dra(CLAIMS, "ResourceSlice", "device_objects", dra_schema.ResourceSlice, is_namespaced=False),
    _dra(CLAIMS, "DeviceClass", "device_objects", dra_schema.DeviceClass, is_namespaced=False),

    _report("scheduling.run.ai", "Queue", "custom_objects", versions=("v2",), is_namespaced=False),
    _report("scheduling.run.ai", "PodGroup", "custom_objects", versions=("v2alpha2",)),
    ApiKind(GangApi.WORKLOAD.value, "Workload", "pod_groups", Workload,
            versions=_ALPHA, is_gated=True),
    ApiKind(GangApi.WORKLOAD.value, "PodGroup", "pod_groups", PodGroup,
            versions=("v1beta1", "v1alpha3", "v1alpha2", "v1alpha1"), is_gated=True),
    ApiKind(GangApi.COSCHEDULING.value, "PodGroup", "pod_groups", PodGroup, versions=_ALPHA),
    ApiKind(GangApi.VOLCANO.value, "PodGroup", "pod_groups", PodGroup, versions=("v1beta1",)),
    _cluster(GangApi.VOLCANO.value, "Queue", "queues", Queue, to_queue, versions=("v1beta1",)),
    _cluster(hyper_nodes.GROUP, "HyperNode", "hyper_nodes", hyper_nodes.HyperNode,
             hyper_nodes.to_hyper_node, versions=_ALPHA),

    _cluster(CLAIMS, "DeviceTaintRule", "device_objects", dra_schema.DeviceTaintRule,
             versions=("v1", "v1beta2", "v1alpha3"), is_gated=True),
    ApiKind("", "ConfigMap", "config_maps"),
    _report("", "LimitRange", "admission", LimitRange),
    _report("", "ServiceAccount", "admission"),

    _kueue("LocalQueue"),
    _kueue("Workload"),
    *(_kueue(name, is_namespaced=False) for name in (
        "ClusterQueue", "ResourceFlavor", "WorkloadPriorityClass", "AdmissionCheck")),
    _kueue("Cohort", versions=(*_BETA, *_ALPHA), is_namespaced=False),
    _kueue("Topology", versions=(*_BETA, *_ALPHA), is_namespaced=False, plural="topologies"),
    _report("", "PodTemplate", "pod_templates", capacity.PodTemplate, capacity.to_pod_template),
    _report(AUTOSCALING, "ProvisioningRequest", "provisioning_requests",
            capacity.ProvisioningRequest, capacity.to_request, versions=_V1_OR_BETA),
    _report(AUTOSCALING, "CapacityBuffer", "capacity_buffers",
            capacity.CapacityBuffer, capacity.to_buffer, versions=("v1beta1", "v1alpha1")),

    _report("machine.openshift.io", "MachineSet", "pool_objects", versions=("v1beta1",)),
    _report("cloud.google.com", "ComputeClass", "pool_objects", is_namespaced=False),
    _report("karpenter.k8s.aws", "EC2NodeClass", "pool_objects",
            versions=_V1_OR_BETA, is_namespaced=False),
    _report("karpenter.azure.com", "AKSNodeClass", "pool_objects",
            versions=("v1beta1", "v1alpha2"), is_namespaced=False),
    _report("karpenter.k8s.gcp", "GCENodeClass", "pool_objects", versions=_ALPHA, is_namespaced=False),
    _report("karpenter.sh", "NodeOverlay", "pool_objects", versions=_ALPHA, is_namespaced=False),
    _cluster("karpenter.sh", "NodePool", "pool_objects", versions=_V1_OR_BETA),
    _report("karpenter.sh", "NodeClaim", "node_claims", node_claims.NodeClaim,
            lambda claim, _: node_claims.to_node_claim(claim),
            versions=_V1_OR_BETA, is_namespaced=False),
    ApiKind("cluster.x-k8s.io", "MachineDeployment", "pool_objects", versions=_BETA),
    ApiKind("cluster.x-k8s.io", "MachinePool", "pool_objects", versions=_BETA),
    _cluster("eksctl.io", "ClusterConfig", "pool_objects", versions=("v1alpha5",), listing="never"),

    _cluster(SPRINGTIDE_GROUP, "NodeGroups", "groups", versions=_ALPHA, plural="nodegroups"),
    _cluster(SPRINGTIDE_GROUP, "DeviceProfile", "profiles", versions=_ALPHA),
)
# fmt: on

KINDS_BY_SCHEMA: Final = {kind.schema: kind for kind in API_KINDS if kind.schema is not None}
"""Kinds that share a schema also share their field and converter."""

if TYPE_CHECKING:

    class Object(Protocol):
        """What all schemas have in common. At run time, this is their tagged union."""

        @property
        def api_version(self) -> str: ...
        @property
        def metadata(self) -> schema.Metadata: ...

else:
    Object = reduce(or_, (struct for struct in KINDS_BY_SCHEMA if struct is not _CUSTOM))

CUSTOM_DECODER: Final = msgspec.json.Decoder(schema.CustomResource)
CUSTOM_KINDS: Final = frozenset(kind.key for kind in API_KINDS if kind.schema is _CUSTOM)
DECODERS: Final[dict[tuple[str, str], msgspec.json.Decoder[Any]]] = {
    kind.key: msgspec.json.Decoder(kind.schema)
    for kind in API_KINDS
    if kind.schema is not None and kind.schema is not _CUSTOM
}
_CLUSTER_WIDE: Final = frozenset(kind.name for kind in API_KINDS if not kind.is_namespaced)


class ObjectList(schema.ApiStruct, frozen=True):
    """A list that contains only supported kinds."""

    items: tuple[Object, ...]
    kind: str = ""


LIST_DECODER: Final = msgspec.json.Decoder(ObjectList)
_SERVED_LIST: Final = re.compile(rb'\{"kind":"(\w+)List","apiVersion":"(?:([\w.]+)/)?\w+",')


def list_decoder(data: bytes) -> msgspec.json.Decoder[ObjectList]:
    """Return the decoder for what may be a list. In an API server's list, items have no kind."""
    # Most lists are empty, and a decoder takes longer to build than they take to decode.
    served = None if data.endswith(b'"items":[]}\n') else _SERVED_LIST.match(data)
    key = ((served[2] or b"").decode(), served[1].decode()) if served else None
    # Only its apiVersion tells to which of several APIs a PodGroup belongs.
    if key is None or key not in DECODERS or DECODERS[key].type is PodGroup:
        return LIST_DECODER
    return _typed_list_decoder(key)


@cache
def _typed_list_decoder(key: tuple[str, str]) -> msgspec.json.Decoder[Any]:
    fields = [("items", GenericAlias(tuple, (DECODERS[key].type, ...)))]
    return msgspec.json.Decoder(msgspec.defstruct("TypedList", fields, bases=(ObjectList,)))


def is_supported_kind(group: str, kind: str) -> bool:
    return (group, kind) in DECODERS or (group, kind) in CUSTOM_KINDS


def supported_kinds() -> frozenset[tuple[str, str]]:
    """Return all supported (group, kind) pairs."""
    return CUSTOM_KINDS.union(DECODERS)


def group_of(api_version: str) -> str:
    """Return the group of an `apiVersion`; the core group is empty."""
    return api_version.rpartition("/")[0]


def raw_object_name(kind: str, value: object, location: str) -> str:
    """Return the display name of an object that could not be decoded."""
    metadata = value.get("metadata") if isinstance(value, dict) else None
    names = metadata if isinstance(metadata, dict) else {}
    name, namespace = names.get("name") or names.get("generateName"), names.get("namespace")
    if not isinstance(name, str) or not name:
        return f"{kind} at {location}" if location else kind
    if kind in _CLUSTER_WIDE:
        return f"{kind}/{name}"
    has_namespace = isinstance(namespace, str) and namespace
    return f"{kind}/{namespace if has_namespace else DEFAULT_NAMESPACE}/{name}"


def name_of(obj: Object, location: str) -> str:
    """Return an object's display name; `location` identifies one without a name."""
    kind, metadata = kind_of(obj), obj.metadata
    if not metadata.name:
        return f"{kind} at {location}" if location else kind
    if kind in _CLUSTER_WIDE:
        return f"{kind}/{metadata.name}"
    return f"{kind}/{namespace_of(metadata)}/{metadata.name}"
