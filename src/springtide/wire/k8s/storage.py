"""Converts and collects the storage objects of an input.

An annotation marks a completed binding, and the legacy storage class annotation overrides the
field. Invalid objects raise MalformedObjectError.
"""

from collections.abc import Iterable, Mapping
from typing import Final, assert_never

import msgspec

from springtide.base.quantity import Quantity
from springtide.base.selectors import LabelSelector, NodeSelectorTerm, label_selector
from springtide.model.storage import (
    Attachment,
    ClaimReference,
    CsiDriver,
    CsiNode,
    PersistentVolume,
    StorageCapacity,
    StorageClass,
    StorageObjects,
    VolumeClaim,
)
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema, storage_schema
from springtide.wire.k8s.decode_cache import decode_typed, parse_resources
from springtide.wire.k8s.metadata import DEFAULT_NAMESPACE, to_owner
from springtide.wire.k8s.resource_slices import to_amount

STORAGE: Final = "storage"
BIND_COMPLETED: Final = "pv.kubernetes.io/bind-completed"
SELECTED_NODE: Final = "volume.kubernetes.io/selected-node"
CLASS_ANNOTATION: Final = "volume.beta.kubernetes.io/storage-class"
_DEFAULT_CLASS_ANNOTATIONS: Final = (
    "storageclass.kubernetes.io/is-default-class",
    "storageclass.beta.kubernetes.io/is-default-class",
)
_CLAIM: Final = msgspec.json.Decoder(storage_schema.PersistentVolumeClaim)


class StorageCollector:
    """Adds to the `rejections` by label if a manifest cannot be applied to its stored claim."""

    def __init__(self, rejections: dict[str, str] | None = None) -> None:
        self._rejections = {} if rejections is None else rejections
        self._claims: dict[str, VolumeClaim] = {}
        self._volumes: dict[str, PersistentVolume] = {}
        self._classes: dict[str, StorageClass] = {}
        self._csi_nodes: dict[str, CsiNode] = {}
        self._drivers: dict[str, CsiDriver] = {}
        self._capacities: dict[str, StorageCapacity] = {}
        self._attachments: dict[str, Attachment] = {}
        self._stored: set[tuple[type, str]] = set()
        self._manifests: set[tuple[type, str]] = set()

    def add(self, obj: storage_schema.StorageObject) -> bool:
        """Add an object and return False for a duplicate.

        A stored object takes precedence over its manifest, which cannot change its binding.
        """
        metadata = obj.metadata
        if not metadata.name:
            raise MalformedObjectError("metadata.name", "the object has no name; set one.")
        namespaced = f"{metadata.namespace or DEFAULT_NAMESPACE}/{metadata.name}"
        key = type(obj), namespaced
        is_update = key in (self._manifests if metadata.uid else self._stored)
        if is_update and isinstance(obj, storage_schema.PersistentVolumeClaim):
            known, given = self._claims[namespaced], to_claim(obj)
            if (
                error := _update_error(given, known)
                if metadata.uid
                else _update_error(known, given)
            ):
                self._rejections[f"PersistentVolumeClaim/{namespaced}"] = error
        if key in self._stored or (key in self._manifests and not metadata.uid):
            return key in self._stored and not metadata.uid
        self._convert(obj, namespaced)
        (self._stored if metadata.uid else self._manifests).add(key)
        return True

    def _convert(self, obj: storage_schema.StorageObject, namespaced: str) -> None:
        name = obj.metadata.name
        match obj:
            case storage_schema.PersistentVolumeClaim():
                self._claims[namespaced] = to_claim(obj)
            case storage_schema.PersistentVolume():
                self._volumes[name] = to_volume(obj)
            case storage_schema.StorageClass():
                self._classes[name] = to_class(obj)
            case storage_schema.CSINode():
                self._csi_nodes[name] = to_csi_node(obj)
            case storage_schema.CSIDriver():
                self._drivers[name] = to_driver(obj)
            case storage_schema.CSIStorageCapacity():
                self._capacities[namespaced] = to_capacity(obj)
            case storage_schema.VolumeAttachment():
                self._attachments[name] = to_attachment(obj)
            case _:
                assert_never(obj)

    def storage(self) -> StorageObjects:
        attached: dict[str, tuple[str, ...]] = {}
        for attachment in self._attachments.values():
            if attachment.volume:
                attached[attachment.node] = (*attached.get(attachment.node, ()), attachment.volume)
        return StorageObjects(
            claims=self._claims,
            volumes=self._volumes,
            classes=self._classes,
            csi_nodes=self._csi_nodes,
            drivers=self._drivers,
            capacities=tuple(self._capacities.values()),
            attached=attached,
        )


def _update_error(stored: VolumeClaim, manifest: VolumeClaim) -> str:
    """Return why the API server would not let a claim become its manifest, or ''."""
    fixed = "the stored claim has another value, which cannot change; keep it, or use a new claim"
    if (
        stored.class_name
        and not manifest.uses_default_class
        and manifest.class_name != stored.class_name
    ):
        return f"spec.storageClassName: {fixed}"
    if manifest.access_modes and set(manifest.access_modes) != set(stored.access_modes):
        return f"spec.accessModes: {fixed}"
    if stored.requested and manifest.requested and manifest.requested.nano < stored.requested.nano:
        return f"spec.resources.requests.storage: a claim cannot shrink; keep {stored.requested}"
    return ""


def to_claim(claim: storage_schema.PersistentVolumeClaim) -> VolumeClaim:
    metadata, spec, claim_annotations = claim.metadata, claim.spec, claim.metadata.annotations
    return VolumeClaim(
        namespace=metadata.namespace or DEFAULT_NAMESPACE,
        name=metadata.name,
        uid=metadata.uid,
        class_name=_class_name(claim_annotations, spec.storage_class_name),
        volume=spec.volume_name,
        is_bound=bool(spec.volume_name) and BIND_COMPLETED in claim_annotations,
        selected_node=claim_annotations.get(SELECTED_NODE),
        access_modes=spec.access_modes,
        mode=spec.volume_mode,
        requested=_storage(spec.resources.requests, "spec.resources.requests"),
        selector=_selector(spec.selector),
        attributes_class=spec.volume_attributes_class_name or "",
        phase=claim.status.phase,
        is_terminating=bool(metadata.deletion_timestamp),
        owner=to_owner(metadata),
        is_manifest=not (metadata.uid or claim.status.phase or BIND_COMPLETED in claim_annotations),
        uses_default_class=spec.storage_class_name is None
        and CLASS_ANNOTATION not in claim_annotations,
        created=metadata.creation_timestamp or "",
    )


def to_claim_template(raw: bytes | msgspec.Raw, path: str) -> VolumeClaim:
    """Convert the template of a claim, or raise MalformedObjectError."""
    claim = decode_typed(raw, _CLAIM, path=path)
    try:
        # The templates of a stored StatefulSet have a status.
        return msgspec.structs.replace(to_claim(claim), phase="", is_manifest=True)
    except MalformedObjectError as error:
        raise error.within(path) from error


def to_claim_templates(raws: Iterable[msgspec.Raw]) -> tuple[VolumeClaim, ...]:
    """Convert a StatefulSet's volumeClaimTemplates, or raise MalformedObjectError."""
    return tuple(
        to_claim_template(raw, f"spec.volumeClaimTemplates[{index}]")
        for index, raw in enumerate(raws)
    )


def to_volume(volume: storage_schema.PersistentVolume) -> PersistentVolume:
    metadata, spec = volume.metadata, volume.spec
    csi = spec.csi or storage_schema.CsiSource()
    return PersistentVolume(
        name=metadata.name,
        labels=metadata.labels,
        class_name=_class_name(metadata.annotations, spec.storage_class_name),
        capacity=_storage(spec.capacity, "spec.capacity"),
        access_modes=spec.access_modes,
        mode=spec.volume_mode,
        attributes_class=spec.volume_attributes_class_name or "",
        phase=volume.status.phase,
        is_terminating=bool(metadata.deletion_timestamp),
        claim=_reference(spec.claim_ref),
        node_terms=_terms(spec.node_affinity),
        driver=csi.driver,
        handle=csi.volume_handle,
        created=metadata.creation_timestamp or "",
    )


def to_class(obj: storage_schema.StorageClass) -> StorageClass:
    return StorageClass(
        name=obj.metadata.name,
        provisioner=obj.provisioner,
        binding_mode=obj.volume_binding_mode,
        topologies=tuple(
            tuple((expr.key, expr.values) for expr in term.match_label_expressions)
            for term in obj.allowed_topologies
        ),
        disk_type=obj.parameters.type if obj.parameters else "",
        is_default="true" in map(obj.metadata.annotations.get, _DEFAULT_CLASS_ANNOTATIONS),
        created=obj.metadata.creation_timestamp or "",
    )


def to_csi_node(obj: storage_schema.CSINode) -> CsiNode:
    return CsiNode(
        obj.metadata.name,
        tuple(
            (driver.name, driver.allocatable.count if driver.allocatable else None)
            for driver in obj.spec.drivers or ()
        ),
    )


def to_driver(obj: storage_schema.CSIDriver) -> CsiDriver:
    return CsiDriver(
        name=obj.metadata.name,
        reports_capacity=bool(obj.spec.storage_capacity),
        must_be_installed=bool(obj.spec.prevent_pod_scheduling_if_missing),
    )


def to_capacity(obj: storage_schema.CSIStorageCapacity) -> StorageCapacity:
    return StorageCapacity(
        namespace=obj.metadata.namespace or DEFAULT_NAMESPACE,
        name=obj.metadata.name,
        class_name=obj.storage_class_name,
        capacity=_amount(obj.capacity, "capacity"),
        volume_max=_amount(obj.maximum_volume_size, "maximumVolumeSize"),
        nodes=_selector(obj.node_topology),
    )


def to_attachment(obj: storage_schema.VolumeAttachment) -> Attachment:
    volume = obj.spec.source.persistent_volume_name or ""
    return Attachment(obj.metadata.name, obj.spec.node_name, volume)


def _class_name(annotations: Mapping[str, str], name: str | None) -> str:
    return annotations.get(CLASS_ANNOTATION, name or "")


def _storage(amounts: schema.Quantities | None, path: str) -> Quantity | None:
    if amounts is None or STORAGE not in amounts:
        return None
    return dict(parse_resources({STORAGE: amounts[STORAGE]}, path))[STORAGE]


def _amount(amount: str | float | None, path: str) -> Quantity | None:
    return None if amount is None else to_amount(amount, path)


def _selector(obj: storage_schema.LabelSelector | None) -> LabelSelector | None:
    return None if obj is None else label_selector(obj.match_labels or {}, obj.match_expressions)


def _reference(reference: storage_schema.ClaimReference | None) -> ClaimReference | None:
    if reference is None:
        return None
    return ClaimReference(namespace=reference.namespace, name=reference.name, uid=reference.uid)


def _terms(obj: storage_schema.VolumeNodeAffinity | None) -> tuple[NodeSelectorTerm, ...] | None:
    if obj is None or obj.required is None:
        return None
    return tuple(
        NodeSelectorTerm(expressions=term.match_expressions, fields=term.match_fields)
        for term in obj.required.node_selector_terms
    )
