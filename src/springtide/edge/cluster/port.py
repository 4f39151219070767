"""The operations that Springtide performs on a cluster.

Methods raise `ClusterError`. A request is repeated only if the server asks for that with `Retry-After`.
After any other error, the caller decides whether a retry still makes sense, and sets preconditions on
the `ObjectRef`. Of a resource's versions, a request uses the first that the server serves.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, Final, Never, Protocol, TypeAlias, TypeVar

import msgspec

from springtide.base.taints import Taint
from springtide.edge.cluster.changes import InformerEvent
from springtide.edge.cluster.kinds import ALL_OBJECTS, ObjectRef, TypedResource, WatchScope
from springtide.model.config_map import ConfigMap
from springtide.model.event import KubeEvent
from springtide.model.lease import Lease
from springtide.model.node import Node
from springtide.model.scale import WorkloadScale
from springtide.wire.k8s.api_resources import ApiResource

T = TypeVar("T")

EventHandler: TypeAlias = Callable[[InformerEvent[T]], Awaitable[None]]
"""Handles one event. The watch is not read until it returns, which gives backpressure."""


class MetadataPatch(msgspec.Struct, frozen=True):
    """Annotations and labels to merge; None removes a key."""

    annotations: Mapping[str, str | None] = {}
    labels: Mapping[str, str | None] = {}


NO_GRACE: Final = 0


class Cluster(Protocol):
    async def follow[T](
        self, kind: TypedResource[T], deliver: EventHandler[T], *, scope: WatchScope = ALL_OBJECTS
    ) -> Never:
        """List and watch until cancelled. Errors are delivered as events, not raised."""
        ...

    async def read[T](self, kind: TypedResource[T], name: str, *, namespace: str = "") -> T:
        """Get and decode one object."""
        ...

    async def patch(self, target: ObjectRef, change: MetadataPatch) -> str:
        """Set annotations and labels of an object, and return its new version."""
        ...

    async def patch_status(self, target: ObjectRef, status: Mapping[str, Any]) -> str:
        """Merge-patch the status subresource and return the new resource version."""
        ...

    async def taint(self, node: ObjectRef, taint: Taint) -> None:
        """Add a taint, replacing any with the same key and effect."""
        ...

    async def untaint(self, node: ObjectRef, taint: Taint) -> None:
        """Remove exactly this taint, if present.

        Like `taint`, it raises `ConflictError` if the node changes concurrently.
        """
        ...

    async def bind(self, pod: ObjectRef, node: str) -> None:
        """Bind a pod. Raises `ConflictError` if it is already bound."""
        ...

    async def evict(self, pod: ObjectRef, *, is_dry_run: bool = False) -> None:
        """Evict a pod. Raises `EvictionBlockedError` if a disruption budget forbids it."""
        ...

    async def create_node(self, node: Node) -> ObjectRef:
        """Create a node. Raises `AlreadyExistsError`."""
        ...

    async def delete(self, target: ObjectRef, *, grace_s: int | None = None) -> None:
        """Delete an object; `grace_s` overrides its grace period."""
        ...

    async def record(self, occurrence: KubeEvent) -> None:
        """Create an event. Raises `AlreadyExistsError`."""
        ...

    async def recount(self, occurrence: KubeEvent) -> None:
        """Update the count and last timestamp of an event."""
        ...

    async def read_lease(self, namespace: str, name: str) -> Lease: ...

    async def create_lease(self, lease: Lease) -> Lease:
        """Create a lease and return it with its version. Raises `AlreadyExistsError`."""
        ...

    async def replace_lease(self, lease: Lease) -> Lease:
        """Update a lease if its version is current, and return the new one."""
        ...

    async def create_config_map(self, config: ConfigMap) -> ConfigMap:
        """Create a ConfigMap and return it with its version. Raises `AlreadyExistsError`."""
        ...

    async def patch_data(self, target: ObjectRef, data: Mapping[str, str | None]) -> ConfigMap:
        """Merge keys into a ConfigMap, where None removes one, and return the result."""
        ...

    async def read_scale(self, target: ObjectRef) -> WorkloadScale: ...


class SchedulerCluster(Cluster, Protocol):
    """The additional writes of the extender and the gang scheduler."""

    async def bind(
        self,
        pod: ObjectRef,
        node: str,
        *,
        annotations: Mapping[str, str] | None = None,
        labels: Mapping[str, str] | None = None,
    ) -> None:
        """Bind a pod and set its metadata in one atomic write. Older API servers ignore `labels`."""
        ...

    async def create_custom_object(self, target: ObjectRef, spec: Mapping[str, Any]) -> None:
        """Create a custom object that has only a spec. Raises `AlreadyExistsError`."""
        ...

    async def create_pod(self, namespace: str, body: Mapping[str, Any]) -> None:
        """Create a pod. Raises `AlreadyExistsError`."""
        ...

    async def create_claim(self, namespace: str, body: Mapping[str, Any]) -> Mapping[str, Any]:
        """Create a ResourceClaim that is written for v1, and return it as served. Raises `AlreadyExistsError`."""
        ...

    async def is_allowed(self, verb: str, resource: ApiResource) -> bool:
        """Return whether this client has a permission in all namespaces."""
        ...

    async def patch_inline_status(self, target: ObjectRef, status: Mapping[str, Any]) -> None:
        """Merge-patch the status of a kind that has no status subresource."""
        ...

    async def patch_object(self, target: ObjectRef, patch: Mapping[str, Any]) -> None:
        """Merge-patch the metadata and spec of an object."""
        ...

    async def apply(self, target: ObjectRef, fields: Mapping[str, Any], *, manager: str) -> None:
        """Force a server-side apply on a custom object. `target` needs a uid, or it may be created.

        The fields that the `manager` applied before, and leaves out now, are removed.
        """
        ...

    async def set_finalizers(self, target: ObjectRef, finalizers: Sequence[str]) -> str:
        """Replace a built-in object's finalizers, and return its new version. `target` needs one."""
        ...
