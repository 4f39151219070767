"""What is followed and read in a cluster: kinds of objects, and what becomes of their bytes."""

from collections.abc import Callable
from typing import Final, Generic, TypeVar

import msgspec

from springtide.wire.k8s.api_resources import RESOURCES, SPRINGTIDE_GROUP, ApiResource
from springtide.wire.k8s.config_maps import decode_config_map
from springtide.wire.k8s.leases import decode_lease

T = TypeVar("T")

Decode = Callable[[msgspec.Raw], T]
"""Makes a record of one object, or raises MalformedObject or an error of msgspec.

It keeps what it needs and nothing of the bytes: what it returns is what a process holds for each object.
"""


class TypedResource(msgspec.Struct, Generic[T], frozen=True):
    """A kind of object as the caller wants to see it."""

    resource: ApiResource
    decode: Decode[T]


class WatchScope(msgspec.Struct, frozen=True, kw_only=True):
    """Which objects of a kind: of one namespace or all, and those that selectors choose."""

    namespace: str = ""
    labels: str = ""
    fields: str = ""


ALL_OBJECTS: Final = WatchScope()


class ObjectRef(msgspec.Struct, frozen=True, kw_only=True):
    """One object that something is to be done to.

    With `uid` nothing is done to another object of the same name, with `version` nothing to one that
    has changed since: both end in Conflict.
    """

    resource: ApiResource
    name: str
    namespace: str = ""
    uid: str = ""
    version: str = ""

    def __str__(self) -> str:
        key = f"{self.namespace}/{self.name}" if self.namespace else self.name
        return f"{self.resource.kind} {key}"


def raw(data: msgspec.Raw) -> bytes:
    """Return the object as the server wrote it."""
    return bytes(data)


def _find_resource(kind: str, group: str = "") -> ApiResource:
    return next(each for each in RESOURCES if (each.kind, each.group) == (kind, group))


NODES: Final = _find_resource("Node")
PODS: Final = _find_resource("Pod")
PROFILES: Final = _find_resource("DeviceProfile", SPRINGTIDE_GROUP)
QUOTAS: Final = _find_resource("ResourceQuota")
BUDGETS: Final = _find_resource("PodDisruptionBudget", "policy")
LEASES: Final = ApiResource(kind="Lease", plural="leases", group="coordination.k8s.io")
EVENTS: Final = ApiResource(kind="Event", plural="events")
CONFIG_MAPS: Final = ApiResource(kind="ConfigMap", plural="configmaps")
DEPLOYMENTS: Final = ApiResource(kind="Deployment", plural="deployments", group="apps")
STATEFUL_SETS: Final = _find_resource("StatefulSet", "apps")

LEASE: Final = TypedResource(LEASES, decode_lease)
CONFIG_MAP: Final = TypedResource(CONFIG_MAPS, decode_config_map)


def node_ref(name: str, *, uid: str = "", version: str = "") -> ObjectRef:
    """Return a node to do something to."""
    return ObjectRef(resource=NODES, name=name, uid=uid, version=version)


def pod_ref(namespace: str, name: str, *, uid: str = "", version: str = "") -> ObjectRef:
    """Return a pod to do something to."""
    return ObjectRef(resource=PODS, namespace=namespace, name=name, uid=uid, version=version)
