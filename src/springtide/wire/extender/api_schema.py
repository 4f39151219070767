"""Extender body types for the OpenAPI document, limited to the main fields.

They are not used for decoding, because keys are case-insensitive and nodes are echoed verbatim; see
`arguments`.
"""

from typing import Annotated, Any, TypeAlias

from msgspec import Meta, Struct

from springtide.wire.extender.result import MetaVictims

Name: TypeAlias = Annotated[str, Meta(min_length=1)]
Quantity: TypeAlias = Annotated[
    str | int | float, Meta(description="A Kubernetes quantity, such as 500m or 2Gi.")
]


class ResourceAmounts(Struct, frozen=True):
    """A container's resource limits and requests."""

    limits: dict[str, Quantity] | None = None
    requests: dict[str, Quantity] | None = None


class PodContainer(Struct, frozen=True):
    """A container; devices are requested in its limits."""

    name: str = ""
    resources: ResourceAmounts | None = None


class PodSpec(Struct, frozen=True, rename="camel"):
    """The scheduling fields of a pod spec."""

    containers: list[PodContainer] = []
    init_containers: list[PodContainer] = []
    scheduler_name: str = ""
    node_name: str = ""


class ObjectMeta(Struct, frozen=True):
    """Standard object metadata."""

    name: Name
    namespace: str = ""
    uid: str = ""
    labels: dict[str, str] | None = None
    annotations: dict[str, str] | None = None


class Pod(Struct, frozen=True):
    """A Kubernetes Pod. Unknown fields are ignored."""

    metadata: ObjectMeta
    spec: PodSpec = PodSpec()


class NodeSent(Struct, frozen=True):
    """A Kubernetes Node, returned unchanged if it is feasible."""

    metadata: ObjectMeta
    spec: Annotated[dict[str, Any], Meta(description="Ignored.")] = {}
    status: Annotated[dict[str, Any], Meta(description="Ignored.")] = {}


class NodesSent(Struct, frozen=True):
    """Full Node objects, as sent with `nodeCacheCapable: false`."""

    items: list[NodeSent] = []


class ExtenderArgs(Struct, frozen=True, kw_only=True, rename="pascal"):
    """A pod and its candidate nodes, in either Nodes or NodeNames.

    Field names are case-insensitive.
    """

    pod: Pod
    nodes: NodesSent | None = None
    node_names: list[str] | None = None


class ExtenderBindingArgs(
    Struct,
    frozen=True,
    kw_only=True,
    rename={
        "pod_name": "PodName",
        "pod_namespace": "PodNamespace",
        "pod_uid": "PodUID",
        "node": "Node",
    },
):
    """The pod to bind and its target node.

    Field names are case-insensitive.
    """

    pod_name: Name
    pod_namespace: Name
    pod_uid: str = ""
    node: Name


class Victims(Struct, frozen=True, rename={"pods": "Pods", "violations": "NumPDBViolations"}):
    """The victims on one node, as callers with `nodeCacheCapable: false` send them."""

    pods: list[Pod] = []
    violations: int = 0


class ExtenderPreemptionArgs(Struct, frozen=True, kw_only=True, rename="pascal"):
    """A preemptor, and the victims that kube-scheduler proposes on each node."""

    pod: Pod
    node_name_to_victims: dict[str, Victims] | None = None
    node_name_to_meta_victims: dict[str, MetaVictims] | None = None
