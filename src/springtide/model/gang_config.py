"""All settings of the gang scheduler, for `gang run`, `gang volcano`, simulations and reports."""

from collections.abc import Mapping
from typing import Annotated, Final

import msgspec
from msgspec import field

from springtide.model.config_map import ConfigMap
from springtide.model.gang import GANG_CONFIG_MAP

VOLCANO_CONFIG_KEY: Final = "volcano-scheduler.conf"


class ResourceLevel(msgspec.Struct, frozen=True, gc=False):
    """One level of a network tree: the node label that names its groups."""

    label: str
    reserved_nodes: int = 0


type Seconds = float
type Bytes = int
type BytesPerSecond = int
type NetworkTrees = Mapping[str, tuple[ResourceLevel, ...]]
"""The levels of each tree, from level 1 up."""


class GangConfig(msgspec.Struct, frozen=True, kw_only=True):
    """A field's `name` is the key that users set, and its type says how the value is parsed.

    `docs/reference/gang-scheduling.md` explains each key.
    """

    preempts: bool = field(name="preempt", default=True)
    reclaims: bool = field(name="reclaim", default=True)
    enqueues: bool = field(name="enqueue", default=False)
    moves_replicas: bool = field(name="move-replicas", default=False)
    persists_cache: bool = field(name="persist-cache", default=True)
    steers_scale_in: bool = field(name="steer-scale-in", default=True)
    eviction_delay_s: Seconds = field(name="eviction-delay", default=0)
    min_run_s: Seconds = field(name="min-run-time", default=0)
    starvation_s: Seconds = field(name="starvation-timeout", default=1800)
    partial_gang_s: Seconds = field(name="partial-gang-timeout", default=60)
    pod_group_s: Seconds = field(name="pod-group-timeout", default=120)
    reservation_s: Seconds = field(name="reservation-timeout", default=300)
    bind_timeout_s: Seconds = field(name="bind-timeout", default=600)

    prefer_previous_node: bool = field(name="prefer-previous-node", default=True)
    previous_node_ttl_s: Seconds = field(name="previous-node-ttl", default=72 * 3600)
    return_wait_s: Seconds | None = field(name="return-wait", default=None)
    return_hold_s: Seconds = field(name="return-hold", default=0)
    return_tolerance_percent: Annotated[int, range(101)] = field(
        name="return-hold-tolerance", default=0
    )
    pull_bytes_per_s: BytesPerSecond = field(name="pull-bandwidth", default=50_000_000)
    image_disk_bytes: Bytes = field(name="image-disk-size", default=0)
    pre_pulls_max: Annotated[int, range(1001)] = field(name="pre-pull-limit", default=0)

    # These have the keys of MindCluster's plugin for Volcano.
    grace_s: Annotated[int, range(2, 3601)] = field(name="grace-over-time", default=900)
    super_pod_size: Annotated[int, range(1, 10**9)] = field(name="super-pod-size", default=48)
    reserve_nodes: int = field(name="reserve-nodes", default=2)
    has_static_vnpus: bool = field(name="presetVirtualDevice", default=False)
    uses_clusterd: bool = field(name="useClusterInfoManager", default=True)
    tracks_free_chips: bool = field(name="self-maintain-available-card", default=True)
    resource_levels: NetworkTrees = field(name="resource-level-config", default={})


SETTING_KEYS: Final = GangConfig.__struct_encode_fields__


def configures_gang_run(config_map: ConfigMap) -> bool:
    """Return whether a ConfigMap has the settings of `gang run`, rather than those of Volcano."""
    has_settings = not config_map.data.keys().isdisjoint(SETTING_KEYS)
    return has_settings or config_map.name == GANG_CONFIG_MAP
