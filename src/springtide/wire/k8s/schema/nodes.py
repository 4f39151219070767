"""Node and Namespace fields."""

from msgspec import Raw

from springtide.base.taints import Taint
from springtide.wire.k8s.schema.meta import ABSENT, ApiStruct, Metadata


class NodeCondition(ApiStruct, frozen=True):
    type: str = ""
    status: str = ""
    last_transition_time: str | None = None
    last_heartbeat_time: str | None = None


class NodeSpec(ApiStruct, frozen=True, rename={"provider_id": "providerID"}):
    provider_id: str = ""
    unschedulable: bool = False
    taints: tuple[Taint, ...] = ()


class NodeAddress(ApiStruct, frozen=True):
    """An address of a node."""

    type: str = ""
    address: str = ""


class NodeInfo(ApiStruct, frozen=True):
    kubelet_version: str = ""


class NodeStatus(ApiStruct, frozen=True):
    capacity: Raw = ABSENT
    allocatable: Raw = ABSENT
    conditions: tuple[NodeCondition, ...] = ()
    declared_features: tuple[str, ...] = ()
    images: Raw = ABSENT
    addresses: tuple[NodeAddress, ...] = ()
    node_info: NodeInfo = NodeInfo()

    @property
    def last_heartbeat(self) -> str:
        """The kubelet renews it at least every five minutes, and lists its Ready condition last."""
        return (self.conditions[-1].last_heartbeat_time or "") if self.conditions else ""


class ContainerImage(ApiStruct, frozen=True):
    names: tuple[str, ...] = ()
    size_bytes: int = 0


class Node(ApiStruct, frozen=True, tag="Node", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: NodeSpec = NodeSpec()
    status: NodeStatus = NodeStatus()


class Namespace(ApiStruct, frozen=True, tag="Namespace", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
