"""Finds the autoscaler that manages each node, and with it the rules of its removal."""

from collections.abc import Mapping
from math import inf
from typing import Any, Final

from msgspec.structs import asdict, replace

from springtide.engine.scaledown.inputs import Manager, ScaleDownOptions
from springtide.model.node import Node
from springtide.model.node_labels import (
    GKE_POOL,
    KARPENTER_INITIALIZED,
    KARPENTER_POOL,
    KARPENTER_REGISTERED,
)
from springtide.wire.documents import DecodedInput

Overrides = Mapping[str, Any]
"""The fields of `ScaleDownOptions` that the user has set, for the nodes of every manager."""

_KARPENTER: Final = ScaleDownOptions(
    manager=Manager.KARPENTER,
    utilization_threshold=inf,
    gpu_utilization_threshold=inf,
    skips_system_pods=False,
    skips_local_storage=False,
    skips_custom_controllers=False,
)
_GKE: Final = ScaleDownOptions(skips_local_storage=False)
"""GKE runs Cluster Autoscaler without that rule, since 1.22."""


def is_uninitialized(node: Node) -> bool:
    """Return whether Karpenter still waits for a node, and so neither removes nor relies on it."""
    return KARPENTER_REGISTERED in node.labels and KARPENTER_INITIALIZED not in node.labels


def node_options(
    decoded: DecodedInput, group_of: Mapping[str, str], overrides: Overrides
) -> dict[str, ScaleDownOptions]:
    """Return the rules of the nodes to which Cluster Autoscaler's defaults do not apply."""
    karpenter, gke = replace(_KARPENTER, **overrides), replace(_GKE, **overrides)
    published = {
        group: ScaleDownOptions(manager=Manager.SPRINGTIDE, **{**asdict(settings), **overrides})
        for group, settings in decoded.scale_down_settings.items()
    }
    options = {}
    for node in decoded.nodes:
        if (group := group_of.get(node.name, "")) in published:
            options[node.name] = published[group]
        elif KARPENTER_POOL in node.labels:
            options[node.name] = karpenter
        elif GKE_POOL in node.labels:
            options[node.name] = gke
    return options
