"""The Node record."""

from collections.abc import Mapping

import msgspec

from springtide.base.taints import SHUTDOWN_TAINT, Taint
from springtide.model.resource_slices import ResourceSlice
from springtide.model.resources import Resources

HOSTNAME_LABEL = "kubernetes.io/hostname"


class NodeImage(msgspec.Struct, frozen=True, gc=False):
    """A container image present on a node, with all of its names."""

    names: tuple[str, ...]
    size_bytes: int


class Node(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A node; `conditions` maps each condition type to its status.

    `ready_since` is the transition time of a true Ready condition. `images` is populated only when
    decoding for scoring. `device_slices` is used for template nodes; the DRA devices of real nodes
    are in the cluster's ResourceSlices. `kubelet_minor` is 38 for Kubernetes 1.38, and 0 if unknown.
    """

    name: str
    uid: str = ""
    labels: Mapping[str, str] = {}
    annotations: Mapping[str, str] = {}
    taints: tuple[Taint, ...] = ()
    is_unschedulable: bool = False
    provider_id: str = ""
    capacity: Resources = ()
    allocatable: Resources = ()
    conditions: Mapping[str, str] = {}
    ready_since: str = ""
    created: str = ""
    declared_features: frozenset[str] = frozenset()
    device_slices: tuple[ResourceSlice, ...] = ()
    images: tuple[NodeImage, ...] = ()
    internal_ip: str = ""
    kubelet_minor: int = 0

    @property
    def is_ready(self) -> bool:
        """Return whether the node is Ready; one without conditions counts as ready."""
        return self.conditions.get("Ready", "True") == "True"

    @property
    def is_stopped(self) -> bool:
        """Return whether its machine is switched off, as in AKS's scale-down mode Deallocate."""
        return bool(self.taints) and any(taint.key == SHUTDOWN_TAINT for taint in self.taints)
