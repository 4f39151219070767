"""The supported object kinds, their decoders and their display names."""

from typing import Final, TypeAlias

import msgspec

from springtide.model.gang import GangApi
from springtide.wire.k8s import dra_schema, schema, storage_schema
from springtide.wire.k8s.controllers.table import RUNTIME_KINDS, WORKLOAD_KINDS
from springtide.wire.k8s.disruption import PodDisruptionBudget
from springtide.wire.k8s.dra_schema import DeviceObject
from springtide.wire.k8s.limit_ranges import LimitRange
from springtide.wire.k8s.pod_groups import PodGroup, Workload
from springtide.wire.k8s.pods import DEFAULT_NAMESPACE
from springtide.wire.k8s.queues import Queue
from springtide.wire.k8s.resource_quotas import ResourceQuota
from springtide.wire.k8s.storage_schema import StorageObject
from springtide.wire.k8s.workloads import kind_of, namespace_of

Object: TypeAlias = (
    schema.Object
    | StorageObject
    | DeviceObject
    | PodDisruptionBudget
    | ResourceQuota
    | LimitRange
    | PodGroup
    | Queue
    | Workload
)

AnyObject: TypeAlias = Object | schema.CustomResource

CUSTOM_DECODER: Final = msgspec.json.Decoder(schema.CustomResource)
CUSTOM_KINDS: Final = frozenset({*WORKLOAD_KINDS, *RUNTIME_KINDS})
DECODERS: Final[dict[tuple[str, str], msgspec.json.Decoder[Object]]] = {
    ("", "Node"): msgspec.json.Decoder(schema.Node),
    ("", "Pod"): msgspec.json.Decoder(schema.Pod),
    ("", "Namespace"): msgspec.json.Decoder(schema.Namespace),
    ("", "ResourceQuota"): msgspec.json.Decoder(ResourceQuota),
    ("", "LimitRange"): msgspec.json.Decoder(LimitRange),
    ("", "Service"): msgspec.json.Decoder(schema.Service),
    ("", "ReplicationController"): msgspec.json.Decoder(schema.ReplicationController),
    ("apps", "Deployment"): msgspec.json.Decoder(schema.Deployment),
    ("apps", "ReplicaSet"): msgspec.json.Decoder(schema.ReplicaSet),
    ("apps", "StatefulSet"): msgspec.json.Decoder(schema.StatefulSet),
    ("apps", "DaemonSet"): msgspec.json.Decoder(schema.DaemonSet),
    ("batch", "Job"): msgspec.json.Decoder(schema.Job),
    ("scheduling.k8s.io", "PriorityClass"): msgspec.json.Decoder(schema.PriorityClass),
    ("policy", "PodDisruptionBudget"): msgspec.json.Decoder(PodDisruptionBudget),
    ("node.k8s.io", "RuntimeClass"): msgspec.json.Decoder(schema.RuntimeClass),
    ("", "PersistentVolumeClaim"): msgspec.json.Decoder(storage_schema.PersistentVolumeClaim),
    ("", "PersistentVolume"): msgspec.json.Decoder(storage_schema.PersistentVolume),
    ("storage.k8s.io", "StorageClass"): msgspec.json.Decoder(storage_schema.StorageClass),
    ("storage.k8s.io", "CSINode"): msgspec.json.Decoder(storage_schema.CSINode),
    ("storage.k8s.io", "CSIDriver"): msgspec.json.Decoder(storage_schema.CSIDriver),
    ("storage.k8s.io", "CSIStorageCapacity"): msgspec.json.Decoder(
        storage_schema.CSIStorageCapacity
    ),
    ("storage.k8s.io", "VolumeAttachment"): msgspec.json.Decoder(storage_schema.VolumeAttachment),
    ("resource.k8s.io", "ResourceClaim"): msgspec.json.Decoder(dra_schema.ResourceClaim),
    ("resource.k8s.io", "ResourceClaimTemplate"): msgspec.json.Decoder(
        dra_schema.ResourceClaimTemplate
    ),
    ("resource.k8s.io", "DeviceClass"): msgspec.json.Decoder(dra_schema.DeviceClass),
    ("resource.k8s.io", "ResourceSlice"): msgspec.json.Decoder(dra_schema.ResourceSlice),
    ("resource.k8s.io", "DeviceTaintRule"): msgspec.json.Decoder(dra_schema.DeviceTaintRule),
    (GangApi.WORKLOAD, "Workload"): msgspec.json.Decoder(Workload),
    (GangApi.WORKLOAD, "PodGroup"): msgspec.json.Decoder(PodGroup),
    (GangApi.COSCHEDULING, "PodGroup"): msgspec.json.Decoder(PodGroup),
    (GangApi.VOLCANO, "PodGroup"): msgspec.json.Decoder(PodGroup),
    (GangApi.VOLCANO, "Queue"): msgspec.json.Decoder(Queue),
}
# Cluster-scoped kinds.
_CLUSTER_WIDE: Final = frozenset(
    {
        "Node",
        "Namespace",
        "PriorityClass",
        "Queue",
        "RuntimeClass",
        "PersistentVolume",
        "StorageClass",
        "CSINode",
        "CSIDriver",
        "VolumeAttachment",
        "DeviceClass",
        "ResourceSlice",
        "DeviceTaintRule",
        "ClusterTrainingRuntime",
        "ClusterServingRuntime",
    }
)


class ObjectList(schema.ApiStruct, frozen=True):
    """A list that contains only supported kinds."""

    items: tuple[Object, ...]
    kind: str = ""


LIST_DECODER: Final = msgspec.json.Decoder(ObjectList)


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


def name_of(obj: AnyObject, location: str) -> str:
    """Return an object's display name; `location` identifies one without a name."""
    kind, metadata = kind_of(obj), obj.metadata
    if not metadata.name:
        return f"{kind} at {location}" if location else kind
    if kind in _CLUSTER_WIDE:
        return f"{kind}/{metadata.name}"
    return f"{kind}/{namespace_of(metadata)}/{metadata.name}"
