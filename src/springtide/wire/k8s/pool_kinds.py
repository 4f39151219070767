"""Recognizes the objects that define node pools.

Their readers in `wire.pools` are imported only when an input has any.
"""

from collections.abc import Mapping
from typing import Any, Final

from springtide.wire.k8s.kinds import API_KINDS
from springtide.wire.origin import Origin

STATUS_CONFIG_MAP: Final = "cluster-autoscaler-status"
COMPANION_STATUS_CONFIG_MAP: Final = "springtide-autoscaler-status"
STATUS_CONFIG_MAPS: Final = (COMPANION_STATUS_CONFIG_MAP, STATUS_CONFIG_MAP)
POOL_KINDS: Final = {kind.key for kind in API_KINDS if kind.field == "pool_objects"}

PoolObject = tuple[str, Mapping[str, Any], Origin]
"""The kind, content and location of an object that has not been validated yet."""


def is_pool_kind(group: str, kind: str) -> bool:
    """Return whether objects of this API group and kind describe node pools."""
    is_template = group == "infrastructure.cluster.x-k8s.io" and kind.endswith("MachineTemplate")
    return is_template or (group, kind) in POOL_KINDS


def is_autoscaler_status(config_map: Mapping[str, object]) -> bool:
    metadata = config_map.get("metadata")
    return isinstance(metadata, dict) and metadata.get("name") in STATUS_CONFIG_MAPS
