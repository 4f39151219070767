"""Storage objects as model records."""

from typing import Any

import pytest

from springtide.base import quantity
from springtide.base.selectors import label_selector
from springtide.model.pod import Owner
from springtide.model.storage import (
    ClaimReference,
    CsiDriver,
    CsiNode,
    PersistentVolume,
    StorageCapacity,
    StorageClass,
    StorageObjects,
    VolumeClaim,
)
from tests.support.builders.decoded import read
from tests.support.builders.records import term

VERSIONS = {"PersistentVolumeClaim": "v1", "PersistentVolume": "v1"}


def storage_object(kind: str, name: str = "x", **fields: Any) -> dict[str, Any]:
    metadata = {"name": name, **fields.pop("metadata", {})}
    version = VERSIONS.get(kind, "storage.k8s.io/v1")
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}


def storage(*objects: dict[str, Any]) -> StorageObjects:
    decoded = read(*objects)
    assert decoded.problems == ()
    return decoded.storage


def test_a_bound_claim_is_read() -> None:
    claim = storage_object(
        "PersistentVolumeClaim",
        metadata={
            "namespace": "team",
            "uid": "u",
            "annotations": {"pv.kubernetes.io/bind-completed": "yes"},
            "ownerReferences": [{"kind": "Pod", "name": "p", "uid": "pu", "controller": True}],
        },
        spec={
            "accessModes": ["ReadWriteOncePod"],
            "resources": {"requests": {"storage": "5Gi"}},
            "selector": {"matchLabels": {"tier": "gold"}},
            "storageClassName": "fast",
            "volumeMode": "Block",
            "volumeName": "pv",
        },
        status={"phase": "Bound"},
    )

    assert storage(claim).claims == {
        "team/x": VolumeClaim(
            namespace="team",
            name="x",
            uid="u",
            class_name="fast",
            volume="pv",
            is_bound=True,
            access_modes=("ReadWriteOncePod",),
            mode="Block",
            requested=quantity.parse("5Gi"),
            selector=label_selector({"tier": "gold"}),
            phase="Bound",
            owner=Owner(kind="Pod", name="p", uid="pu"),
        )
    }


def test_an_annotation_may_name_the_class_and_the_node() -> None:
    annotations = {
        "volume.beta.kubernetes.io/storage-class": "old",
        "volume.kubernetes.io/selected-node": "n1",
    }

    claim = storage(
        storage_object("PersistentVolumeClaim", metadata={"annotations": annotations})
    ).claims["default/x"]

    assert (claim.class_name, claim.selected_node, claim.is_bound) == ("old", "n1", False)


def test_a_volume_is_read() -> None:
    expression = {"key": "zone", "operator": "In", "values": ["a"]}
    terms = {"nodeSelectorTerms": [{"matchExpressions": [expression]}]}
    volume = storage_object(
        "PersistentVolume",
        metadata={"labels": {"tier": "gold"}, "deletionTimestamp": "2026-11-30T00:00:00Z"},
        spec={
            "accessModes": ["ReadWriteOnce"],
            "capacity": {"storage": "10Gi"},
            "claimRef": {"namespace": "team", "name": "c", "uid": "u"},
            "csi": {"driver": "d", "volumeHandle": "h"},
            "nodeAffinity": {"required": terms},
            "storageClassName": "fast",
        },
        status={"phase": "Released"},
    )

    assert storage(volume).volumes == {
        "x": PersistentVolume(
            name="x",
            labels={"tier": "gold"},
            class_name="fast",
            capacity=quantity.parse("10Gi"),
            access_modes=("ReadWriteOnce",),
            phase="Released",
            is_terminating=True,
            claim=ClaimReference(namespace="team", name="c", uid="u"),
            node_terms=(term("zone", "In", "a"),),
            driver="d",
            handle="h",
        )
    }


def test_classes_and_drivers_are_read() -> None:
    zones = [{"matchLabelExpressions": [{"key": "zone", "values": ["a", "b"]}]}]
    objects = storage(
        storage_object(
            "StorageClass",
            provisioner="d",
            volumeBindingMode="WaitForFirstConsumer",
            allowedTopologies=zones,
        ),
        storage_object(
            "CSIDriver", spec={"storageCapacity": True, "preventPodSchedulingIfMissing": True}
        ),
        storage_object("CSINode", spec={"drivers": [{"name": "d", "allocatable": {"count": 3}}]}),
        storage_object("CSINode", "empty", spec={"drivers": None}),
    )

    assert objects.classes["x"] == StorageClass(
        name="x",
        provisioner="d",
        binding_mode="WaitForFirstConsumer",
        topologies=((("zone", ("a", "b")),),),
    )
    assert objects.drivers["x"] == CsiDriver(
        name="x", reports_capacity=True, must_be_installed=True
    )
    assert objects.csi_nodes == {"x": CsiNode("x", (("d", 3),)), "empty": CsiNode("empty")}


def test_capacities_and_attachments_are_read() -> None:
    objects = storage(
        storage_object(
            "CSIStorageCapacity",
            storageClassName="fast",
            capacity="10Gi",
            maximumVolumeSize="2Gi",
            nodeTopology={"matchLabels": {"zone": "a"}},
        ),
        storage_object(
            "VolumeAttachment", spec={"nodeName": "n", "source": {"persistentVolumeName": "pv"}}
        ),
        storage_object("VolumeAttachment", "inline", spec={"nodeName": "n", "source": {}}),
    )

    assert objects.capacities == (
        StorageCapacity(
            namespace="default",
            name="x",
            class_name="fast",
            capacity=quantity.parse("10Gi"),
            volume_max=quantity.parse("2Gi"),
            nodes=label_selector({"zone": "a"}),
        ),
    )
    assert objects.attached == {"n": ("pv",)}


@pytest.mark.parametrize(
    ("broken", "name", "field"),
    [
        (
            storage_object("PersistentVolume", spec={"capacity": {"storage": "many"}}),
            "PersistentVolume/x",
            'spec.capacity["storage"]',
        ),
        (
            storage_object("CSIStorageCapacity", capacity="many"),
            "CSIStorageCapacity/default/x",
            "capacity",
        ),
        (storage_object("StorageClass", ""), "StorageClass at items[0]", "metadata.name"),
    ],
)
def test_malformed_object_is_skipped_and_reported(
    broken: dict[str, Any], name: str, field: str
) -> None:
    decoded = read(broken)

    assert [(problem.object, problem.field) for problem in decoded.problems] == [(name, field)]
    assert decoded.storage == StorageObjects()


def test_the_first_of_two_objects_of_one_name_counts() -> None:
    decoded = read(
        storage_object("StorageClass", provisioner="a"),
        storage_object("StorageClass", provisioner="b"),
    )

    assert decoded.storage.classes["x"].provisioner == "a"
    assert [problem.object for problem in decoded.problems] == ["StorageClass/x"]
