"""Helpers for headroom tests, including a pod-by-pod reference."""

from collections import Counter
from collections.abc import Sequence

import numpy as np

from springtide.engine.headroom import ClassHeadroom, compute_headroom
from springtide.engine.headroom.exact import ExactHeadroom
from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.placement.result import Placement, holding_of
from springtide.engine.placement.tables import ClassTables
from springtide.model.device import Device, Inventory
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from tests.support.harness.estimator import FAMILIES, NVIDIA, tables_of

CountsAndRejections = tuple[list[int], dict[int, Rejection]]


def ledger_of(
    nodes: Sequence[tuple[Node, Sequence[Device]]], running: Sequence[tuple[Pod, int]] = ()
) -> Ledger:
    """Return a ledger of these nodes with their cards; pods run on rows if they fit there."""
    ledger = Ledger()
    for index, (node, devices) in enumerate(nodes):
        inventory = Inventory(NVIDIA.name, tuple(devices))
        ledger.add_node(node, {NVIDIA.name: inventory} if devices else {}, name=f"node-{index}")
    tables = tables_of(ledger)
    for number, (pod, row) in enumerate(running):
        pod_class = class_of(pod)
        placement = tables.place(pod_class, row % ledger.count)
        if not isinstance(placement, Rejection):
            ledger.hold(holding_of(f"running-{number}", pod_class, placement))
    return ledger


def class_of(pod: Pod) -> PodClass:
    """Return a pod's class, including its `app` label."""
    keys = frozenset({"app"}) if pod.labels else None
    return PodClassifier(FAMILIES, keys=keys).classify(pod)


def headroom_of(pod: Pod, ledger: Ledger) -> ClassHeadroom:
    tables = tables_of(ledger)
    return compute_headroom(class_of(pod), tables, Overlay(ledger), ExactHeadroom(tables))


def counts_and_rejections(headroom: ClassHeadroom) -> CountsAndRejections:
    rejections: dict[int, Rejection] = {}
    for rejection, rows in headroom.refusals:
        for row in rows.tolist():
            assert row not in rejections
            rejections[row] = rejection
    return headroom.counts.tolist(), rejections


def one_by_one(pod: Pod, tables: ClassTables) -> CountsAndRejections:
    """Compute counts and rejections by placing pods until none fits."""
    pod_class, overlay = class_of(pod), Overlay(tables.ledger)
    counts: Counter[int] = Counter()
    with overlay.trial():
        while (placement := _place_anywhere(pod_class, tables)) is not None:
            overlay.hold(holding_of(f"more-{counts.total()}", pod_class, placement))
            counts[placement.row] += 1
        rows = range(tables.ledger.count)
        rejections = {row: tables.rejection(pod_class, row) for row in rows}
    return [counts[row] for row in rows], rejections


def _place_anywhere(pod_class: PodClass, tables: ClassTables) -> Placement | None:
    rows = tables.candidates(pod_class)
    scores = tables.table(pod_class).score[rows]
    return tables.first_fit(pod_class, rows[np.argsort(-scores, kind="stable")].tolist())
