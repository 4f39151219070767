"""What a sidecar reads of its own pod."""

import msgspec
from msgspec.structs import replace


class _Owner(msgspec.Struct, frozen=True):
    kind: str = ""
    controller: bool = False


class _Metadata(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    uid: str
    resource_version: str
    deletion_timestamp: str = ""
    annotations: dict[str, str] = {}
    owner_references: tuple[_Owner, ...] = ()


class _Container(msgspec.Struct, frozen=True):
    ready: bool = False


class _Status(msgspec.Struct, frozen=True, rename="camel"):
    container_statuses: tuple[_Container, ...] = ()


class SidecarPod(msgspec.Struct, frozen=True):
    metadata: _Metadata
    status: _Status = _Status()

    def as_deleted(self) -> "SidecarPod":
        return replace(self, metadata=replace(self.metadata, deletion_timestamp="unknown"))

    @property
    def is_terminating(self) -> bool:
        return bool(self.metadata.deletion_timestamp)

    @property
    def is_in_replica_set(self) -> bool:
        return _Owner("ReplicaSet", controller=True) in self.metadata.owner_references

    @property
    def are_containers_ready(self) -> bool:
        """Unlike the condition Ready, this ignores readiness gates and the node."""
        containers = self.status.container_statuses
        return bool(containers) and all(container.ready for container in containers)
