"""NodeVolumeLimits: attached volumes, new volumes and missing drivers."""

import pytest

from springtide.base.annotations import TEMPLATE_LABEL
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.framework import Framework
from springtide.model.ledger import Holding
from springtide.model.overlay import Overlay
from springtide.model.storage import CsiDriver, CsiNode
from springtide.model.volumes import DiskKind, DiskVolume
from tests.support.builders.storage import (
    DRIVER,
    bound_claim,
    delayed_binding_class,
    pod_using,
    storage_of,
    unbound_claim,
    volume,
)
from tests.support.harness.filter_plugins import (
    filter_nodes,
    large_node,
    ledger_of,
    resolvable,
    unresolvable,
)

RULE = "NodeVolumeLimits"
TOO_MANY = resolvable(RULE, "node(s) exceed max volume count")
MISSING = resolvable(RULE, f"{DRIVER} CSI driver is not installed on the node")
CLAIMS = [bound_claim(name, f"pv-{name}") for name in "abc"]
VOLUMES = [volume(f"pv-{name}") for name in "abc"]


def limit(count: int | None) -> CsiNode:
    return CsiNode("node", ((DRIVER, count),))


@pytest.mark.parametrize(
    ("requested", "used", "count", "fits"),
    [
        (["a"], [], 1, True),
        (["a"], [], 0, False),
        (["a"], ["b"], 1, False),
        (["a"], ["a"], 1, True),
        (["a", "b"], ["c"], 2, False),
        (["a", "b"], ["b", "c"], 3, True),
        (["a"], ["b", "c"], None, True),
    ],
)
def test_each_volume_counts_once(
    requested: list[str], used: list[str], count: int | None, *, fits: bool
) -> None:
    running = [pod_using(*used, name="running", on="node")]
    storage = storage_of(*CLAIMS, *VOLUMES, limit(count))

    rejections = filter_nodes(pod_using(*requested), [large_node()], running, storage=storage)

    assert rejections == [None if fits else TOO_MANY]


def test_a_volume_known_from_an_attachment_alone_counts_as_attached_and_as_new() -> None:
    attached = {"node": ("pv-a",)}
    limit_one = storage_of(*CLAIMS, *VOLUMES, limit(1), attached=attached)
    limit_two = storage_of(*CLAIMS, *VOLUMES, limit(2), attached=attached)

    rejections = [
        filter_nodes(pod_using("a"), [large_node()], storage=storage)
        for storage in (limit_one, limit_two)
    ]

    assert rejections == [[TOO_MANY], [None]]


def test_volume_to_be_provisioned_counts_for_its_driver() -> None:
    storage = storage_of(unbound_claim("new"), delayed_binding_class(), limit(0))

    assert filter_nodes(pod_using("new"), [large_node()], storage=storage) == [TOO_MANY]


def test_a_volume_without_a_driver_does_not_count() -> None:
    storage = storage_of(bound_claim("a", "pv-a"), volume("pv-a", driver=""), limit(0))

    assert filter_nodes(pod_using("a"), [large_node()], storage=storage) == [None]


def test_a_node_without_csi_node_has_no_limit() -> None:
    storage = storage_of(*CLAIMS, *VOLUMES, CsiNode("other", ((DRIVER, 0),)))

    assert filter_nodes(pod_using("a"), [large_node()], storage=storage) == [None]


def test_missing_required_driver_rejects_all_but_template_nodes() -> None:
    needed = CsiDriver(name=DRIVER, must_be_installed=True)
    storage = storage_of(*CLAIMS, *VOLUMES, needed, CsiNode("with", ((DRIVER, None),)))
    nodes = [large_node("with"), large_node("without"), large_node("new", {TEMPLATE_LABEL: "true"})]

    assert filter_nodes(pod_using("a"), nodes, storage=storage) == [None, MISSING, None]


def test_migratable_in_tree_disk_is_not_counted() -> None:
    disk = DiskVolume(kind=DiskKind.GCE, name="d")

    assert filter_nodes(pod_using(disk), [large_node()], storage=storage_of(limit(0))) == [None]


def test_missing_claim_is_reported_before_volume_binding_runs() -> None:
    (rejection,) = filter_nodes(pod_using("gone"), [large_node()], storage=storage_of())

    assert rejection == unresolvable("VolumeRestrictions", 'persistentvolumeclaim "gone" not found')


def test_placement_and_revert_update_the_volume_count_at_once() -> None:
    storage = storage_of(*CLAIMS, *VOLUMES, limit(1))
    classifier, ledger = PodClassifier({}), ledger_of([large_node()])
    tables, overlay = ClassTables(ledger, Framework(storage=storage), {}), Overlay(ledger)
    pod_class = classifier.classify(pod_using("a"))
    counts = [len(tables.candidates(pod_class))]

    with overlay.trial():
        overlay.hold(Holding(uid="other", row=0, claims=("default/b",)))
        counts.append(len(tables.candidates(pod_class)))
    counts.append(len(tables.candidates(pod_class)))

    assert counts == [1, 0, 1]
