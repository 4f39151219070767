"""The storage objects that kube-scheduler's volume plugins use.

`StorageObjects` is a snapshot of the API objects. Usage by pods is in the ledger.
"""

from collections.abc import Mapping

import msgspec

from springtide.base.quantity import Quantity
from springtide.base.selectors import (
    LabelSelector,
    MalformedSelectorError,
    NodeSelectorRequirement,
    NodeSelectorTerm,
    compile_selector,
)
from springtide.model.pod import Owner

READ_WRITE_ONCE_POD = "ReadWriteOncePod"
WAIT_FOR_FIRST_CONSUMER = "WaitForFirstConsumer"
NO_PROVISIONER = "kubernetes.io/no-provisioner"
FILESYSTEM = "Filesystem"
AVAILABLE = "Available"


class VolumeClaim(msgspec.Struct, frozen=True, kw_only=True):
    """A PersistentVolumeClaim; `is_bound` means that binding is complete.

    `volume` is its volumeName, if any. `selected_node` is the node chosen for provisioning, if any.
    A claim that `is_manifest` has not been created yet.
    """

    namespace: str
    name: str
    uid: str = ""
    class_name: str = ""
    volume: str = ""
    is_bound: bool = False
    selected_node: str | None = None
    access_modes: tuple[str, ...] = ()
    mode: str = ""
    requested: Quantity | None = None
    selector: LabelSelector | None = None
    attributes_class: str = ""
    phase: str = ""
    is_terminating: bool = False
    owner: Owner | None = None
    is_manifest: bool = False
    uses_default_class: bool = False
    created: str = ""

    @property
    def is_single_node(self) -> bool:
        """Return whether several pods may use the claim, but only on one node."""
        return set(self.access_modes) == {"ReadWriteOnce"}

    @property
    def key(self) -> str:
        """Return `namespace/name`."""
        return f"{self.namespace}/{self.name}"

    @property
    def provisioned_name(self) -> str:
        """Return the name of the volume that a new claim is assumed to get at once."""
        return f"new volume of {self.key}"


class ClaimReference(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A volume's claimRef; without a UID it matches any claim of that name."""

    namespace: str
    name: str
    uid: str = ""


class PersistentVolume(msgspec.Struct, frozen=True, kw_only=True):
    """A PersistentVolume; `node_terms` is None if all nodes can access it.

    `driver` and `handle` are set only for CSI volumes.
    """

    name: str
    labels: Mapping[str, str] = {}
    class_name: str = ""
    capacity: Quantity | None = None
    access_modes: tuple[str, ...] = ()
    mode: str = ""
    attributes_class: str = ""
    phase: str = ""
    is_terminating: bool = False
    claim: ClaimReference | None = None
    node_terms: tuple[NodeSelectorTerm, ...] | None = None
    driver: str = ""
    handle: str = ""
    created: str = ""

    def fits(self, claim: VolumeClaim) -> bool:
        """Return whether the volume can serve the claim, if it is reserved for it."""
        capacity, requested = (
            size.nano if size else 0 for size in (self.capacity, claim.requested)
        )
        return (
            capacity >= requested
            and (self.mode or FILESYSTEM) == (claim.mode or FILESYSTEM)
            and self.attributes_class == claim.attributes_class
            and not self.is_terminating
        )

    def matches(self, claim: VolumeClaim) -> bool:
        """Return whether the volume has the claim's access modes and matches its selector."""
        if not set(claim.access_modes) <= set(self.access_modes):
            return False
        try:
            return claim.selector is None or compile_selector(claim.selector).matches(self.labels)
        except MalformedSelectorError:
            return False


class StorageClass(msgspec.Struct, frozen=True, kw_only=True):
    """A StorageClass; `topologies` are ORed terms of allowed values by label key."""

    name: str
    provisioner: str = ""
    binding_mode: str | None = None
    topologies: tuple[tuple[tuple[str, tuple[str, ...]], ...], ...] = ()
    is_default: bool = False
    created: str = ""
    disk_type: str = ""

    @property
    def can_provision(self) -> bool:
        return self.provisioner not in {"", NO_PROVISIONER}

    def provision(self, claim: VolumeClaim) -> PersistentVolume:
        """Return the volume that the class is assumed to create for a claim."""
        name = claim.provisioned_name
        return PersistentVolume(
            name=name,
            class_name=self.name,
            capacity=claim.requested,
            access_modes=claim.access_modes,
            node_terms=self.node_terms or None,
            driver=self.provisioner,
            handle=name,
        )

    @property
    def node_terms(self) -> tuple[NodeSelectorTerm, ...]:
        """Return the allowed topologies as node selector terms."""
        return tuple(
            NodeSelectorTerm(
                expressions=tuple(
                    NodeSelectorRequirement(key=key, operator="In", values=values)
                    for key, values in topology
                )
            )
            for topology in self.topologies
        )


class CsiNode(msgspec.Struct, frozen=True):
    """A node's CSI drivers with their attach limits; None means unlimited."""

    name: str
    drivers: tuple[tuple[str, int | None], ...] = ()


class CsiDriver(msgspec.Struct, frozen=True, kw_only=True):
    """A CSIDriver; `must_be_installed` is its preventPodSchedulingIfMissing."""

    name: str
    reports_capacity: bool = False
    must_be_installed: bool = False


class StorageCapacity(msgspec.Struct, frozen=True, kw_only=True):
    """A CSIStorageCapacity: the capacity of a class on the selected `nodes`."""

    namespace: str = ""
    name: str
    class_name: str = ""
    capacity: Quantity | None = None
    volume_max: Quantity | None = None
    nodes: LabelSelector | None = None


class Attachment(msgspec.Struct, frozen=True):
    """A VolumeAttachment: a volume that is attached to a node, or being attached."""

    name: str
    node: str
    volume: str


class StorageObjects(msgspec.Struct, frozen=True, kw_only=True):
    """All storage objects, by name; claims by `namespace/name`, attached volumes by node.

    `new_claims` are the keys of the claims that would be created together with new pods.
    """

    claims: Mapping[str, VolumeClaim] = {}
    volumes: Mapping[str, PersistentVolume] = {}
    classes: Mapping[str, StorageClass] = {}
    csi_nodes: Mapping[str, CsiNode] = {}
    drivers: Mapping[str, CsiDriver] = {}
    capacities: tuple[StorageCapacity, ...] = ()
    attached: Mapping[str, tuple[str, ...]] = {}
    new_claims: frozenset[str] = frozenset()

    def with_manifests(self, other: StorageObjects) -> StorageObjects:
        """Return these objects, and the claims, volumes and classes of `other` that are new."""
        return msgspec.structs.replace(
            self,
            claims={**other.claims, **self.claims},
            volumes={**other.volumes, **self.volumes},
            classes={**other.classes, **self.classes},
            new_claims=self.new_claims | other.new_claims.difference(self.claims),
        )
