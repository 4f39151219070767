"""Computes the headroom of a pod class, vectorized where possible."""

from typing import Final

import numpy as np
from msgspec.structs import replace

from springtide.engine.headroom.exact import ExactHeadroom
from springtide.engine.headroom.rejections import current_rejections
from springtide.engine.headroom.result import ClassHeadroom
from springtide.engine.headroom.vectorized import vectorized_headroom
from springtide.engine.placement.account import Account
from springtide.engine.placement.best_fit import by_score
from springtide.engine.placement.classes import PodClass, without_quota
from springtide.engine.placement.result import Placement, holding_of
from springtide.engine.placement.tables import ClassTables
from springtide.model.overlay import Overlay

PODS_MAX: Final = 1_000

__all__ = ["ClassHeadroom", "compute_headroom"]


def compute_headroom(
    pod_class: PodClass, tables: ClassTables, overlay: Overlay, walks: ExactHeadroom
) -> ClassHeadroom:
    """Return the headroom of a class. `overlay` must wrap the ledger of `tables`."""
    headroom = _headroom(pod_class, tables, overlay, walks)
    if not tables.claims_devices(pod_class):
        return headroom
    # To kube-scheduler every lack of DRA devices is unresolvable, even if pods only use them.
    unallocated, refusals = tables.framework.dra_plugin.rejection, []
    for rejection, rows in headroom.refusals:
        if rejection != unallocated:
            refusals.append((rejection, rows))
            continue
        for shortfall, own in Account(tables, pod_class).shortfalls(rows).items():
            is_lasting = shortfall is not None and shortfall.is_lasting
            refusals.append(
                (replace(rejection, is_unresolvable=is_lasting), np.array(own, np.intp))
            )
    return replace(headroom, refusals=refusals)


def _headroom(
    pod_class: PodClass, tables: ClassTables, overlay: Overlay, walks: ExactHeadroom
) -> ClassHeadroom:
    if not is_node_local(pod_class, tables):
        return sequential_headroom(pod_class, tables, overlay)
    if not pod_class.quota_namespace:
        return vectorized_headroom(pod_class, tables, walks)
    headroom = vectorized_headroom(without_quota(pod_class), tables, walks)
    # Add one, because the quota may be what rejects the next pod.
    is_quota_limited = tables.may_exceed_quota([(pod_class, int(headroom.counts.sum()) + 1)])
    return sequential_headroom(pod_class, tables, overlay) if is_quota_limited else headroom


def is_node_local(pod_class: PodClass, tables: ClassTables) -> bool:
    """Return whether placing a pod of the class affects its results on that row only.

    Constraints of existing pods are constant, so only those of the class matter.
    """
    table = tables.table(pod_class)
    assert table.prepared is not None
    spec = pod_class.info.spec
    framework = tables.framework_of(pod_class)
    reads_other_nodes = spec.neighbours.may_exclude or bool(framework.config.default_spread)
    return (
        table.prepared.is_row_local
        and not (spec.volumes or tables.reads_other_nodes(pod_class))
        and not (pod_class.device_requests and tables.claims_devices(pod_class))
        and not (pod_class.allows_plain_nodes and len(pod_class.device_requests) > 1)
        and not (table.prepared.cluster_checks and reads_other_nodes)
    )


def sequential_headroom(
    pod_class: PodClass, tables: ClassTables, overlay: Overlay
) -> ClassHeadroom:
    """Place up to `PODS_MAX` pods one at a time, for inter-pod constraints and quotas.

    Each pod goes to the highest-scoring node or, without devices, to the next feasible node after
    the last match.
    """
    counts = np.zeros(tables.ledger.count, np.int64)
    last = -1
    with overlay.trial():
        for number in range(PODS_MAX):
            placement = _next_placement(pod_class, tables, last)
            if placement is None:
                refusals = list(current_rejections(pod_class, tables))
                if tables.table(pod_class).aborting != [last]:
                    return ClassHeadroom(counts=counts, refusals=refusals)
                # The pods of one row have led a selector to an error, and they might come first.
                rows = np.arange(len(counts))
                errors = [(rejection, rows) for rejection, own in refusals if last in own]
                return ClassHeadroom(counts=counts * (rows == last), refusals=errors, is_cut=True)
            overlay.hold(holding_of(f"headroom-{number}", pod_class, placement))
            last = placement.row
            counts[last] += 1
        rejections = list(current_rejections(pod_class, tables))
    return ClassHeadroom(counts=counts, refusals=rejections, is_cut=True)


def _next_placement(pod_class: PodClass, tables: ClassTables, last: int) -> Placement | None:
    rows = tables.candidates(pod_class)
    if pod_class.device_requests:
        scores = tables.table(pod_class).score[rows]
        return tables.first_fit(pod_class, by_score(rows, scores))
    order = np.argsort((rows - last - 1) % tables.ledger.count, kind="stable")
    return tables.first_fit(pod_class, rows[order].tolist())
