"""Describes the GPU pools that GKE's node auto-provisioning and Autopilot may create."""

from typing import Final

from msgspec.structs import replace

from springtide.base.resource_names import CPU, MEMORY
from springtide.model.node_labels import GKE_ACCELERATOR
from springtide.wire import catalog, strict
from springtide.wire.config.nodegroups import LimitEntry, TemplateEntry
from springtide.wire.config.selector import NodeSelectorEntry, SelectorExpression
from springtide.wire.origin import Origin
from springtide.wire.pools import gke
from springtide.wire.pools.compute_class import gpu_rules
from springtide.wire.pools.spec import PoolSpec

_REAL_NODES: Final = NodeSelectorEntry(
    match_expressions=(
        SelectorExpression(key="type", operator="NotIn", values=("virtual-kubelet",)),
    )
)


def read_auto_provisioning(
    value: object, origin: Origin
) -> tuple[list[PoolSpec], list[LimitEntry]]:
    """Return a pool for each type of GPU that a cluster may get, and the cluster's limits.

    Raises InvalidDocumentError.
    """
    cluster = strict.read(value, gke.Cluster, origin=origin)
    if not cluster.autoscaling.enable_node_autoprovisioning:
        return [], []
    limits = cluster.limits(origin)
    # Outside Autopilot, GKE creates no pool for a GPU that has no limit.
    cards = {name for name in limits if name.startswith("nvidia-")}
    if cluster.autopilot.enabled:
        cards.update(catalog.gke_gpu_names())
    totals: dict[str, str | int | float] = {
        name: f"{limits[name]}{unit}"
        for name, unit in ((CPU, ""), (MEMORY, "Gi"))
        if name in limits
    }
    shared = LimitEntry(name="auto-provisioning", node_selector=_REAL_NODES, resources=totals)
    return [_pool(cluster, card, limits) for card in sorted(cards)], [shared] if totals else []


def _pool(cluster: gke.Cluster, card: str, limits: dict[str, int]) -> PoolSpec:
    scaling = cluster.autoscaling
    pool = PoolSpec(
        name=f"auto-{card}",
        source="GKE's auto-provisioning",
        label=(GKE_ACCELERATOR, card),
        limits={catalog.GPU: limits[card]} if card in limits else {},
        # GKE prefers the pools that exist.
        priority=-1,
        template=TemplateEntry(labels={GKE_ACCELERATOR: card}),
        automatic_taints=gke.TaintConfig().automatic_taints(),
        chooses_type=True,
    )
    rules = gpu_rules(
        pool,
        card,
        zones=scaling.autoprovisioning_locations or cluster.locations,
        disk_gib=scaling.autoprovisioning_node_pool_defaults.disk_size_gb,
    )
    return replace(pool, rules=tuple(rules))
