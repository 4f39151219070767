"""The Kubernetes object fields in use, as msgspec structs.

Other fields are ignored, except in the `Closed` structs, which list all that Kubernetes has.

Fragments that many objects share (resources, tolerations, affinity) stay `Raw` and are converted
once by `decode_cache`. The structs cannot form cycles and use `gc=False`; with half a million
objects, garbage collection would otherwise dominate decoding.
"""

from springtide.wire.k8s.schema.affinity import (
    Affinity,
    LabelSelector,
    NodeAffinity,
    PodAffinity,
    PodAffinityTerm,
    PreferredNodeTerm,
    RequiredNodeAffinity,
    TopologySpreadConstraint,
    WeightedPodAffinityTerm,
)
from springtide.wire.k8s.schema.classes import PriorityClass, RuntimeClass
from springtide.wire.k8s.schema.meta import (
    ABSENT,
    UNREAD,
    ApiStruct,
    Closed,
    Condition,
    Metadata,
    OwnerReference,
    Quantities,
)
from springtide.wire.k8s.schema.nodes import ContainerImage, Namespace, Node, NodeCondition
from springtide.wire.k8s.schema.pods import (
    Container,
    ContainerClaims,
    ContainerPort,
    ContainerStatus,
    Pod,
    PodClaim,
    PodSpec,
    PodStatus,
    ResourceRequirements,
    Toleration,
    Volume,
)
from springtide.wire.k8s.schema.workloads import (
    CustomResource,
    DaemonSet,
    Deployment,
    Job,
    PodTemplate,
    ReplicaSet,
    ReplicaStatus,
    ReplicationController,
    Service,
    StatefulSet,
)

__all__ = [
    "ABSENT",
    "UNREAD",
    "Affinity",
    "ApiStruct",
    "Closed",
    "Condition",
    "Container",
    "ContainerClaims",
    "ContainerImage",
    "ContainerPort",
    "ContainerStatus",
    "CustomResource",
    "DaemonSet",
    "Deployment",
    "Job",
    "LabelSelector",
    "Metadata",
    "Namespace",
    "Node",
    "NodeAffinity",
    "NodeCondition",
    "OwnerReference",
    "Pod",
    "PodAffinity",
    "PodAffinityTerm",
    "PodClaim",
    "PodSpec",
    "PodStatus",
    "PodTemplate",
    "PreferredNodeTerm",
    "PriorityClass",
    "Quantities",
    "ReplicaSet",
    "ReplicaStatus",
    "ReplicationController",
    "RequiredNodeAffinity",
    "ResourceRequirements",
    "RuntimeClass",
    "Service",
    "StatefulSet",
    "Toleration",
    "TopologySpreadConstraint",
    "Volume",
    "WeightedPodAffinityTerm",
]
