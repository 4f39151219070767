"""Recognizes the objects that define node pools.

Their readers in `wire.pools` are imported only when an input has any.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from msgspec.structs import replace

from springtide.wire.k8s.kinds import API_KINDS
from springtide.wire.origin import Origin

STATUS_CONFIG_MAP: Final = "cluster-autoscaler-status"
COMPANION_STATUS_CONFIG_MAP: Final = "springtide-autoscaler-status"
STATUS_CONFIG_MAPS: Final = (COMPANION_STATUS_CONFIG_MAP, STATUS_CONFIG_MAP)
POOL_KINDS: Final = {kind.key for kind in API_KINDS if kind.field == "pool_objects"}

GKE_CLUSTER: Final = "GKECluster"
GKE_NODE_POOL: Final = "GKENodePool"
AKS_NODE_POOL: Final = "AKSNodePool"
EKS_NODE_GROUP: Final = "EKSNodegroup"
CLOUD_KINDS: Final = frozenset({GKE_CLUSTER, GKE_NODE_POOL, AKS_NODE_POOL, EKS_NODE_GROUP})
"""Our names for what `gcloud`, `az` and `aws` print, which has no kind."""

PoolObject = tuple[str, Mapping[str, Any], Origin]
"""The kind, content and location of an object that has not been validated yet."""


def is_pool_kind(group: str, kind: str) -> bool:
    """Return whether objects of this API group and kind describe node pools."""
    is_template = group == "infrastructure.cluster.x-k8s.io" and kind.endswith("MachineTemplate")
    return is_template or (group, kind) in POOL_KINDS


def only_annotates(kind: str) -> bool:
    """Return whether a pool object only adds sizes, prices or settings to a pool of another object."""
    return kind in {"ConfigMap", "NodeOverlay"} or kind.endswith(("NodeClass", "MachineTemplate"))


def cloud_objects(value: object, origin: Origin) -> Iterator[PoolObject]:
    """Yield the pools in a value without a kind, if a cloud's command line tool printed it.

    Either of two traits is enough, so that a pool that lacks a field is rejected, not skipped.
    """
    if not isinstance(value, dict):
        return
    config = value.get("config")
    if isinstance(group := value.get("nodegroup"), dict) and _is_nodegroup(group):
        yield EKS_NODE_GROUP, group, replace(origin, path=(*origin.path, "nodegroup"))
    elif _is_nodegroup(value):
        yield EKS_NODE_GROUP, value, origin
    elif "currentMasterVersion" in value:
        yield GKE_CLUSTER, value, origin
        pools = value.get("nodePools") or []
        if not isinstance(pools, list) or not all(isinstance(pool, dict) for pool in pools):
            raise origin.error(("nodePools",), "expected a list of node pools; correct it.")
        for index, pool in enumerate(pools):
            yield GKE_NODE_POOL, pool, replace(origin, path=(*origin.path, "nodePools", index))
    elif "/nodePools/" in str(value.get("selfLink")) or (
        isinstance(config, dict)
        and "machineType" in config
        and value.keys() & {"name", "locations"}
    ):
        yield GKE_NODE_POOL, value, origin
    elif ("provisioningState" in value and value.keys() & {"vmSize", "enableAutoScaling"}) or (
        "/agentpools/" in str(value.get("id")).lower()
    ):
        yield AKS_NODE_POOL, value, origin


def _is_nodegroup(value: Mapping[str, object]) -> bool:
    return "nodegroupArn" in value or {"nodegroupName", "scalingConfig"} <= value.keys()


def is_own_status(item: PoolObject) -> bool:
    """Return whether this is the status of Springtide's autoscaler, which also lists `groups`."""
    kind, value, _ = item
    data = value.get("data")
    return kind == "ConfigMap" and isinstance(data, dict) and "groups" in data


def is_autoscaler_status(config_map: Mapping[str, object]) -> bool:
    metadata = config_map.get("metadata")
    return isinstance(metadata, dict) and metadata.get("name") in STATUS_CONFIG_MAPS
