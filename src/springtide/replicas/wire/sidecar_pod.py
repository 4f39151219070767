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
    name: str = ""
    ready: bool = False


class _Probe(msgspec.Struct, frozen=True):
    pass


class _ContainerSpec(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    name: str = ""
    command: tuple[str, ...] = ()
    args: tuple[str, ...] = ()
    readiness_probe: _Probe | None = None
    startup_probe: _Probe | None = None

    @property
    def is_sidecar(self) -> bool:
        return "replicas run" in " ".join((*self.command, *self.args))


class _Spec(msgspec.Struct, frozen=True):
    containers: tuple[_ContainerSpec, ...] = ()


class _Status(msgspec.Struct, frozen=True, rename="camel"):
    container_statuses: tuple[_Container, ...] = ()


class SidecarPod(msgspec.Struct, frozen=True, kw_only=True):
    metadata: _Metadata
    spec: _Spec = _Spec()
    status: _Status = _Status()

    def as_deleted(self) -> SidecarPod:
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

    @property
    def is_application_ready(self) -> bool:
        """This ignores the sidecar, which in the full mode is not ready before its first count."""
        ready = {status.name for status in self.status.container_statuses if status.ready}
        return all(spec.is_sidecar or spec.name in ready for spec in self.spec.containers)

    @property
    def is_application_probed(self) -> bool:
        """Any container but the sidecar may be the server, so each needs a probe."""
        return all(
            spec.is_sidecar or spec.readiness_probe or spec.startup_probe
            for spec in self.spec.containers
        )
