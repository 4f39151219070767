"""Resources with their decoders, watch scopes and object references."""

from collections.abc import Callable
from typing import Final, TypeVar

import msgspec

from springtide.wire.k8s.api_resources import RESOURCES, ApiResource
from springtide.wire.k8s.config_maps import decode_config_map
from springtide.wire.k8s.kinds import CLAIMS, SPRINGTIDE_GROUP
from springtide.wire.k8s.leases import decode_lease

T = TypeVar("T")

Decode = Callable[[msgspec.Raw], T]
"""Decodes one object, or raises a decoding error.

The result is cached per object, so it must not retain the input bytes.
"""


class TypedResource[T](msgspec.Struct, frozen=True):
    """An API resource and the decoder for its objects."""

    resource: ApiResource
    decode: Decode[T]


class WatchScope(msgspec.Struct, frozen=True, kw_only=True):
    """A namespace, label selector and field selector; empty values match everything."""

    namespace: str = ""
    labels: str = ""
    fields: str = ""


ALL_OBJECTS: Final = WatchScope()


class ObjectRef(msgspec.Struct, frozen=True, kw_only=True):
    """A reference to an object.

    `uid` and `version` are optional preconditions; a mismatch raises `ConflictError`.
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
    """A decoder that returns a copy of the JSON."""
    return bytes(data)


def _find_resource(kind: str, group: str = "") -> ApiResource:
    return next(r for r in RESOURCES if (r.kind, r.group) == (kind, group))


NODES: Final = _find_resource("Node")
PODS: Final = _find_resource("Pod")
PROFILES: Final = _find_resource("DeviceProfile", SPRINGTIDE_GROUP)
QUOTAS: Final = _find_resource("ResourceQuota")
BUDGETS: Final = _find_resource("PodDisruptionBudget", "policy")
VOLCANO_POD_GROUPS: Final = _find_resource("PodGroup", "scheduling.volcano.sh")
VOLCANO_QUEUES: Final = _find_resource("Queue", "scheduling.volcano.sh")
VOLUMES: Final = _find_resource("PersistentVolume")
VOLUME_CLAIMS: Final = _find_resource("PersistentVolumeClaim")
RESOURCE_CLAIMS: Final = _find_resource("ResourceClaim", CLAIMS)
DEVICE_CLASSES: Final = _find_resource("DeviceClass", CLAIMS)
LEASES: Final = ApiResource(kind="Lease", plural="leases", group="coordination.k8s.io")
EVENTS: Final = ApiResource(kind="Event", plural="events")
CONFIG_MAPS: Final = ApiResource(kind="ConfigMap", plural="configmaps")
DEPLOYMENTS: Final = ApiResource(kind="Deployment", plural="deployments", group="apps")
REPLICA_SETS: Final = _find_resource("ReplicaSet", "apps")
STATEFUL_SETS: Final = _find_resource("StatefulSet", "apps")

LEASE: Final = TypedResource(LEASES, decode_lease)
CONFIG_MAP: Final = TypedResource(CONFIG_MAPS, decode_config_map)


def node_ref(name: str, *, uid: str = "", version: str = "") -> ObjectRef:
    return ObjectRef(resource=NODES, name=name, uid=uid, version=version)


def pod_ref(namespace: str, name: str, *, uid: str = "", version: str = "") -> ObjectRef:
    return ObjectRef(resource=PODS, namespace=namespace, name=name, uid=uid, version=version)
