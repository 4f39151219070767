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
    late_class,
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
    ("of_volume", "of_node", "fits"),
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
    of_volume: dict[str, str], of_node: dict[str, str], *, fits: bool
) -> None:
    storage = storage_of(bound_claim("data", "pv"), volume("pv", labels=of_volume))
    node: Node = large_node(labels=of_node)

    (refusal,) = filter_nodes(pod_using("data"), [node], storage=storage)

    expected = unresolvable("VolumeZone", "node(s) had no available volume zone")
    assert refusal == (None if fits else expected)


def test_a_claim_that_waits_has_no_zone() -> None:
    storage = storage_of(unbound_claim("data"), late_class())

    assert filter_nodes(pod_using("data"), [large_node(labels={ZONE: "a"})], storage=storage) == [
        None
    ]


def test_a_class_without_a_mode_is_complained_about() -> None:
    storage = storage_of(unbound_claim("data"), StorageClass(name=CLASS))

    (refusal,) = filter_nodes(pod_using("data"), [large_node()], storage=storage)

    assert refusal == unresolvable(
        "",
        'running PreFilter plugin "VolumeBinding": '
        'VolumeBindingMode not set for StorageClass "fast"',
    )


def test_the_rule_alone_complains_about_a_class_without_a_mode_as_well() -> None:
    storage = storage_of(unbound_claim("data"), StorageClass(name=CLASS))
    ask = build_pod_info(pod_using("data"))

    prepared = VolumeZone(storage).prepare(ask, ledger_of([large_node()]))

    assert prepared == PreFilterReject(
        unresolvable("VolumeZone", f'VolumeBindingMode not set for StorageClass "{CLASS}"')
    )
