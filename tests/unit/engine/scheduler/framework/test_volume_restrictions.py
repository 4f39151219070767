"""VolumeRestrictions by the table of disks, and claims that one pod may use."""

import numpy as np
import pytest

from springtide.engine.placement.classes import PodClassifier
from springtide.engine.placement.result import Placement, holding_of
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scheduler.framework.framework import Framework
from springtide.model.overlay import Overlay
from springtide.model.rejection import Rejection
from springtide.model.volumes import DiskKind, DiskVolume
from tests.support.builders.storage import bound_claim, pod_using, storage_of, volume
from tests.support.harness.filter_plugins import (
    filter_nodes,
    large_node,
    ledger_of,
    resolvable,
    unresolvable,
)

RULE = "VolumeRestrictions"
NO_DISK = resolvable(RULE, "node(s) had no available disk")
IN_USE = resolvable(
    RULE,
    "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode "
    "already in-use by another pod",
)
ONCE = storage_of(bound_claim("data", "pv", modes=["ReadWriteOncePod"]), volume("pv"))
SHARED = storage_of(bound_claim("data", "pv", modes=["ReadWriteMany"]), volume("pv"))


def disk(kind: DiskKind, name: str = "d", *, read_only: bool = False) -> DiskVolume:
    return DiskVolume(kind=kind, name=name, is_read_only=read_only)


def rbd(*monitors: str, pool: str = "rbd", read_only: bool = False) -> DiskVolume:
    return DiskVolume(
        kind=DiskKind.RBD, name="image", pool=pool, monitors=monitors, is_read_only=read_only
    )


@pytest.mark.parametrize(
    ("requested", "used", "expected"),
    [
        (disk(DiskKind.GCE), disk(DiskKind.GCE), NO_DISK),
        (disk(DiskKind.GCE), disk(DiskKind.GCE, "other"), None),
        (disk(DiskKind.GCE), disk(DiskKind.GCE, read_only=True), NO_DISK),
        (disk(DiskKind.GCE, read_only=True), disk(DiskKind.GCE, read_only=True), None),
        (disk(DiskKind.AWS, read_only=True), disk(DiskKind.AWS, read_only=True), NO_DISK),
        (disk(DiskKind.ISCSI), disk(DiskKind.ISCSI), NO_DISK),
        (disk(DiskKind.ISCSI, read_only=True), disk(DiskKind.ISCSI, read_only=True), None),
        (disk(DiskKind.AZURE), disk(DiskKind.AZURE), None),
        (disk(DiskKind.GCE), disk(DiskKind.AWS), None),
        (rbd("a", "b"), rbd("b", "c"), NO_DISK),
        (rbd("a"), rbd("b"), None),
        (rbd("a"), rbd("a", pool="other"), None),
        (rbd("a", read_only=True), rbd("a", read_only=True), None),
    ],
)
def test_a_disk_has_one_writer_on_a_node(
    requested: DiskVolume, used: DiskVolume, expected: Rejection | None
) -> None:
    running = pod_using(used, name="running", on="node")

    assert filter_nodes(pod_using(requested), [large_node()], [running]) == [expected]


def test_another_node_is_free_to_use_the_disk() -> None:
    running = pod_using(disk(DiskKind.GCE), name="running", on="a")

    rejections = filter_nodes(
        pod_using(disk(DiskKind.GCE)), [large_node("a"), large_node("b")], [running]
    )

    assert rejections == [NO_DISK, None]


def test_read_write_once_pod_claim_in_use_rejects_every_node() -> None:
    running = pod_using("data", name="running", on="a")

    rejections = filter_nodes(
        pod_using("data"), [large_node("a"), large_node("b")], [running], storage=ONCE
    )

    assert rejections == [IN_USE, IN_USE]


def test_any_other_claim_may_be_shared() -> None:
    running = pod_using("data", name="running", on="node")

    assert filter_nodes(pod_using("data"), [large_node()], [running], storage=SHARED) == [None]


def test_a_claim_that_is_missing_rejects_the_pod() -> None:
    missing = unresolvable(RULE, 'persistentvolumeclaim "data" not found')

    assert filter_nodes(pod_using("data"), [large_node()], storage=storage_of()) == [missing]


def test_claims_are_skipped_without_storage_objects() -> None:
    assert filter_nodes(pod_using("data"), [large_node()]) == [None]


def test_a_placement_takes_the_claim_everywhere_until_it_is_reverted() -> None:
    classifier, ledger = PodClassifier({}), ledger_of([large_node("a"), large_node("b")])
    tables, overlay = ClassTables(ledger, Framework(storage=ONCE), {}), Overlay(ledger)
    pod_class = classifier.classify(pod_using("data"))
    before = tables.candidates(pod_class)

    with overlay.trial():
        placement = tables.place(pod_class, 0)
        assert isinstance(placement, Placement)
        overlay.hold(holding_of("first", pod_class, placement))
        within = tables.candidates(pod_class)
        ledger.check()

    assert np.array_equal(before, [0, 1])
    assert not len(within)
    assert np.array_equal(tables.candidates(pod_class), [0, 1])
    ledger.check()
