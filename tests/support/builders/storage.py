"""Builders for claims, volumes and storage classes."""

from collections.abc import Iterable, Mapping, Sequence

from springtide.base import quantity
from springtide.base.selectors import NodeSelectorTerm
from springtide.model.pod import Pod, PodSpec
from springtide.model.storage import (
    WAIT_FOR_FIRST_CONSUMER,
    ClaimReference,
    CsiDriver,
    CsiNode,
    PersistentVolume,
    StorageCapacity,
    StorageClass,
    StorageObjects,
    VolumeClaim,
)
from springtide.model.volumes import ClaimVolume, Volume
from tests.support.builders.records import term

DRIVER = "csi.example.com"
CLASS = "fast"


def pod_using(*volumes: Volume | str, name: str = "pending", on: str = "") -> Pod:
    """Return a pod with these volumes; a string is a claim name."""
    sources = tuple(
        ClaimVolume(source) if isinstance(source, str) else source for source in volumes
    )
    return Pod(
        namespace="default", name=name, uid=name, spec=PodSpec(volumes=sources), node_name=on
    )


def bound_claim(name: str, volume: str, *, modes: Sequence[str] = ()) -> VolumeClaim:
    return VolumeClaim(
        namespace="default",
        name=name,
        uid=name,
        class_name=CLASS,
        volume=volume,
        is_bound=True,
        access_modes=tuple(modes),
    )


def unbound_claim(name: str, *, size: str = "5Gi", selected_node: str | None = None) -> VolumeClaim:
    return VolumeClaim(
        namespace="default",
        name=name,
        uid=name,
        class_name=CLASS,
        requested=quantity.parse(size),
        access_modes=("ReadWriteOnce",),
        selected_node=selected_node,
    )


def volume(
    name: str,
    *,
    size: str = "10Gi",
    zone: str = "",
    labels: Mapping[str, str] | None = None,
    driver: str = DRIVER,
    reserved_for: str = "",
) -> PersistentVolume:
    """Return an available volume, in a zone if one is given."""
    terms: tuple[NodeSelectorTerm, ...] | None = (term("zone", "In", zone),) if zone else None
    return PersistentVolume(
        name=name,
        labels=labels or {},
        class_name=CLASS,
        capacity=quantity.parse(size),
        access_modes=("ReadWriteOnce",),
        phase="Available",
        node_terms=terms,
        driver=driver,
        handle=name if driver else "",
        claim=ClaimReference(namespace="default", name=reserved_for) if reserved_for else None,
    )


def delayed_binding_class(*, provisioner: str = DRIVER, zones: Sequence[str] = ()) -> StorageClass:
    """Return a class whose claims wait for their first consumer."""
    return StorageClass(
        name=CLASS,
        provisioner=provisioner,
        binding_mode=WAIT_FOR_FIRST_CONSUMER,
        topologies=((("zone", tuple(zones)),),) if zones else (),
    )


def storage_of(
    *objects: VolumeClaim | PersistentVolume | StorageClass | CsiNode | CsiDriver | StorageCapacity,
    attached: Mapping[str, tuple[str, ...]] | None = None,
) -> StorageObjects:
    return StorageObjects(
        claims={item.key: item for item in objects if isinstance(item, VolumeClaim)},
        volumes={item.name: item for item in of_kind(objects, PersistentVolume)},
        classes={item.name: item for item in of_kind(objects, StorageClass)},
        csi_nodes={item.name: item for item in of_kind(objects, CsiNode)},
        drivers={item.name: item for item in of_kind(objects, CsiDriver)},
        capacities=tuple(of_kind(objects, StorageCapacity)),
        attached=attached or {},
    )


def of_kind[RecordT](objects: Iterable[object], kind: type[RecordT]) -> list[RecordT]:
    return [item for item in objects if isinstance(item, kind)]
