"""The fields of storage objects that scheduling uses."""

from typing import TypeAlias

from springtide.base.selectors import LabelSelectorRequirement
from springtide.wire.k8s.schema import ApiStruct, Metadata, Quantities, RequiredNodeAffinity


class LabelSelector(ApiStruct, frozen=True):
    match_labels: dict[str, str] | None = None
    match_expressions: tuple[LabelSelectorRequirement, ...] = ()


class ClaimRequests(ApiStruct, frozen=True):
    requests: Quantities | None = None


class VolumeClaimSpec(ApiStruct, frozen=True):
    access_modes: tuple[str, ...] = ()
    resources: ClaimRequests = ClaimRequests()
    selector: LabelSelector | None = None
    storage_class_name: str | None = None
    volume_attributes_class_name: str | None = None
    volume_mode: str = ""
    volume_name: str = ""


class PhaseStatus(ApiStruct, frozen=True):
    phase: str = ""


class PersistentVolumeClaim(ApiStruct, frozen=True, tag="PersistentVolumeClaim", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: VolumeClaimSpec = VolumeClaimSpec()
    status: PhaseStatus = PhaseStatus()


class ClaimReference(ApiStruct, frozen=True):
    namespace: str = ""
    name: str = ""
    uid: str = ""


class VolumeNodeAffinity(ApiStruct, frozen=True):
    required: RequiredNodeAffinity | None = None


class CsiSource(ApiStruct, frozen=True):
    driver: str = ""
    volume_handle: str = ""


class VolumeSpec(ApiStruct, frozen=True):
    capacity: Quantities | None = None
    access_modes: tuple[str, ...] = ()
    claim_ref: ClaimReference | None = None
    storage_class_name: str | None = None
    volume_attributes_class_name: str | None = None
    volume_mode: str = ""
    node_affinity: VolumeNodeAffinity | None = None
    csi: CsiSource | None = None


class PersistentVolume(ApiStruct, frozen=True, tag="PersistentVolume", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: VolumeSpec = VolumeSpec()
    status: PhaseStatus = PhaseStatus()


class TopologyExpression(ApiStruct, frozen=True):
    key: str = ""
    values: tuple[str, ...] = ()


class TopologyTerm(ApiStruct, frozen=True):
    match_label_expressions: tuple[TopologyExpression, ...] = ()


class DiskParameters(ApiStruct, frozen=True):
    type: str = ""


class StorageClass(ApiStruct, frozen=True, tag="StorageClass", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    provisioner: str = ""
    volume_binding_mode: str | None = None
    allowed_topologies: tuple[TopologyTerm, ...] = ()
    parameters: DiskParameters | None = None


class VolumeLimit(ApiStruct, frozen=True):
    count: int | None = None


class NodeDriver(ApiStruct, frozen=True):
    name: str = ""
    allocatable: VolumeLimit | None = None


class CSINodeSpec(ApiStruct, frozen=True):
    drivers: tuple[NodeDriver, ...] | None = None


class CSINode(ApiStruct, frozen=True, tag="CSINode", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: CSINodeSpec = CSINodeSpec()


class CSIDriverSpec(ApiStruct, frozen=True):
    storage_capacity: bool | None = None
    prevent_pod_scheduling_if_missing: bool | None = None


class CSIDriver(ApiStruct, frozen=True, tag="CSIDriver", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: CSIDriverSpec = CSIDriverSpec()


class CSIStorageCapacity(ApiStruct, frozen=True, tag="CSIStorageCapacity", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    storage_class_name: str = ""
    capacity: str | int | float | None = None
    maximum_volume_size: str | int | float | None = None
    node_topology: LabelSelector | None = None


class AttachmentSource(ApiStruct, frozen=True):
    persistent_volume_name: str | None = None


class AttachmentSpec(ApiStruct, frozen=True):
    node_name: str = ""
    source: AttachmentSource = AttachmentSource()


class VolumeAttachment(ApiStruct, frozen=True, tag="VolumeAttachment", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: AttachmentSpec = AttachmentSpec()


StorageObject: TypeAlias = (
    PersistentVolumeClaim
    | PersistentVolume
    | StorageClass
    | CSINode
    | CSIDriver
    | CSIStorageCapacity
    | VolumeAttachment
)
