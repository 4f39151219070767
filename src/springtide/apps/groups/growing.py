"""Cuts an input down to the node groups that are growing, because all templates take long to build."""

from collections.abc import Collection
from operator import attrgetter
from typing import Final

from msgspec.structs import replace

from springtide.engine.autoscaler.readiness import is_initialized
from springtide.engine.templates.builder import group_nodes
from springtide.model.accelerators import accelerator_family
from springtide.model.node import Node
from springtide.wire.documents import DecodedInput

SAMPLE_NODES: Final = 5
"""This many usable nodes of a group show which devices a new one must get."""


def growing_excerpt(decoded: DecodedInput, kept: Collection[str] = ()) -> DecodedInput | None:
    """Return the growing groups with few of their nodes, and the `kept` nodes; or None without any."""
    groups = []
    nodes: dict[str, Node] = {}
    for group in decoded.groups:
        status = decoded.scale_ups.get(group.name)
        if status is None or not (status.requested or status.young or status.stalled):
            continue
        groups.append(group)
        new, others = {*status.young, *dict(status.stalled)}, []
        for node in group_nodes(group, decoded.nodes):
            if node.name in new and not _seems_usable(node, group.ignored_taints):
                nodes[node.name] = node
            else:
                others.append(node)
        others.sort(key=attrgetter("is_ready", "created"))
        nodes.update((node.name, node) for node in others[-SAMPLE_NODES:])
    if not groups:
        return None
    nodes.update((node.name, node) for node in decoded.nodes if node.name in kept)
    return DecodedInput(
        groups=tuple(replace(group, min_size=0) for group in groups),
        scale_ups=decoded.scale_ups,
        nodes=tuple(nodes.values()),
        pods=tuple(pod for pod in decoded.pods if pod.node_name in nodes),
        profiles=decoded.profiles,
        device_objects=decoded.device_objects,
    )


def _seems_usable(node: Node, startup_taints: Collection[str]) -> bool:
    for name, amount in node.allocatable:
        if "/" in name and amount.nano and accelerator_family(name):
            return is_initialized(node, startup_taints)
    return False
