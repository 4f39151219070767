"""The pod fields that affect only scoring: preferred affinity and images.

They are separate from `PodSpec`, so pods that differ only here share filter results, and decoders
can skip them.
"""

import msgspec

from springtide.base.selectors import NodeSelectorTerm
from springtide.model.pod_affinity import AffinityTerm


class PreferredNodes(msgspec.Struct, frozen=True):
    weight: int
    term: NodeSelectorTerm


class PreferredPods(msgspec.Struct, frozen=True):
    """A weighted preferred pod affinity or anti-affinity term."""

    weight: int
    term: AffinityTerm


class Preferences(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True):
    """Preferred affinity (`near`), anti-affinity (`away`), nodes and the pod's images."""

    nodes: tuple[PreferredNodes, ...] = ()
    near: tuple[PreferredPods, ...] = ()
    away: tuple[PreferredPods, ...] = ()
    images: tuple[str, ...] = ()


NO_PREFERENCES = Preferences()
"""Also used when preferences were not decoded."""
