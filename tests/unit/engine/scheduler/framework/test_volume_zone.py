"""VolumeZone by the labels of volumes and nodes."""

import pytest

from springtide.engine.scheduler.framework.interface import PreFilterReject
from springtide.engine.scheduler.framework.pod_info import build_pod_info
from springtide.engine.scheduler.framework.volume_zone import VolumeZone
from springtide.model.node import Node
from springtide.model.storage import StorageClass
from tests.support.builders.storage import (
    CLASS,
    bound_claim,
    delayed_binding_class,
    pod_using,
    storage_of,
    unbound_claim,
    volume,
)
from tests.support.harness.filter_plugins import filter_nodes, large_node, ledger_of, unresolvable

ZONE = "topology.kubernetes.io/zone"
BETA_ZONE = "failure-domain.beta.kubernetes.io/zone"
REGION = "topology.kubernetes.io/region"


@pytest.mark.parametrize(
    ("volume_labels", "node_labels", "fits"),
    [
        ({ZONE: "a"}, {ZONE: "a"}, True),
        ({ZONE: "a"}, {ZONE: "b"}, False),
        ({ZONE: "a__b"}, {ZONE: "b"}, True),
        ({ZONE: "a"}, {}, True),
        ({ZONE: "a"}, {REGION: "r"}, False),
        ({ZONE: ""}, {ZONE: "b"}, True),
        ({ZONE: "a__"}, {ZONE: "b"}, True),
        ({BETA_ZONE: "a"}, {ZONE: "a"}, True),
        ({BETA_ZONE: "a"}, {ZONE: "b"}, False),
        ({BETA_ZONE: "a"}, {BETA_ZONE: "b", ZONE: "a"}, False),
        ({ZONE: "a"}, {BETA_ZONE: "a"}, False),
        ({ZONE: "a", REGION: "r"}, {ZONE: "a", REGION: "s"}, False),
    ],
)
def test_a_volume_is_used_in_its_zone(
    volume_labels: dict[str, str], node_labels: dict[str, str], *, fits: bool
) -> None:
    storage = storage_of(bound_claim("data", "pv"), volume("pv", labels=volume_labels))
    node: Node = large_node(labels=node_labels)

    (rejection,) = filter_nodes(pod_using("data"), [node], storage=storage)

    expected = unresolvable("VolumeZone", "node(s) had no available volume zone")
    assert rejection == (None if fits else expected)


def test_unbound_claim_has_no_zone() -> None:
    storage = storage_of(unbound_claim("data"), delayed_binding_class())

    assert filter_nodes(pod_using("data"), [large_node(labels={ZONE: "a"})], storage=storage) == [
        None
    ]


def test_class_without_binding_mode_is_an_error() -> None:
    storage = storage_of(unbound_claim("data"), StorageClass(name=CLASS))

    (rejection,) = filter_nodes(pod_using("data"), [large_node()], storage=storage)

    assert rejection == unresolvable(
        "",
        'running PreFilter plugin "VolumeBinding": '
        'VolumeBindingMode not set for StorageClass "fast"',
    )


def test_volume_zone_itself_rejects_a_class_without_binding_mode() -> None:
    storage = storage_of(unbound_claim("data"), StorageClass(name=CLASS))
    info = build_pod_info(pod_using("data"))

    prepared = VolumeZone(storage).prepare(info, ledger_of([large_node()]))

    assert prepared == PreFilterReject(
        unresolvable("VolumeZone", f'VolumeBindingMode not set for StorageClass "{CLASS}"')
    )
