"""Filters, scores and reserves when kube-scheduler chooses the node.

Scores are the ones that `NodePicker` uses, so both modes prefer the same node. Inexact vectorized
results are confirmed for a bounded number of the best nodes. On other nodes the bind detects a
mismatch, and the next request sees it.
"""

from collections.abc import Sequence
from typing import Final

import numpy as np

from springtide.engine.devices.reasons import NODE_UNREGISTERED
from springtide.engine.extender.node_selection import NodePicker
from springtide.engine.extender.reservations import PodTracker
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.result import Placement
from springtide.model.columns import Float32, Int64, Rows
from springtide.model.placement_hint import active_hint
from springtide.model.pod import Pod

EXACT_CHECKS_MAX: Final = 64
"""Nodes confirmed per batch, at tens of microseconds each."""


class NodeCandidates:
    """Evaluates nodes for pods that request devices and hold none."""

    def __init__(self, choosing: NodePicker, tracking: PodTracker) -> None:
        self._selector = choosing
        self._reservations = tracking

    def taking(self, pod_class: PodClass, names: Sequence[str]) -> tuple[str, ...]:
        """Return the feasible nodes, in request order."""
        self._selector.consider(pod_class)
        tables, rows = self._selector.tables, self._selector.rows_of(names)
        table = tables.table(pod_class)
        rows = rows[table.rank.take(rows) > -np.inf]
        while len(rows):
            unconfirmed = rows[~table.proved.take(rows)]
            tables.prove(pod_class, _best(unconfirmed, table.rank.take(unconfirmed)))
            rows = rows[table.rank.take(rows) > -np.inf]
            if table.proved.take(rows).any():
                break
        node_names = self._selector.ledger.names
        return tuple(node_names[row] for row in rows.tolist())

    def scores(self, pod_class: PodClass, names: Sequence[str], *, most: int) -> dict[str, int]:
        """Score the nodes from 0 to `most`, which only the best nodes get."""
        ledger, rows = self._selector.ledger, self._selector.rows_of(names)
        rank = self._selector.tables.table(pod_class).rank.take(rows)
        fits = rank > -np.inf
        scores = np.zeros(ledger.count + 1, np.int64)
        scores[rows[fits]] = _scale(rank[fits], most)
        places = self._selector.places_of(names)
        return dict(zip(names, scores[places].tolist(), strict=True))

    def reserve(self, pod: Pod, pod_class: PodClass, node: str, *, now_s: float) -> str:
        """Reserve devices for the bind to write; return an error if they do not fit."""
        self._reservations.release(pod, now_s=now_s)
        row = self._selector.ledger.rows.get(node)
        hint, tables = active_hint(pod, now_s), self._selector.tables
        devices = hint.devices if hint and hint.node == node else ()
        placed = None if row is None else tables.place_preferring(pod_class, row, devices)
        if isinstance(placed, Placement):
            self._reservations.reserve(pod, node, placed.allocations, now_s=now_s)
            return ""
        reason = NODE_UNREGISTERED if placed is None else placed.text
        return f"node {node} cannot fit pod {pod.key} ({reason}); it will be rescheduled"


def _best(rows: Rows, rank: Float32) -> Rows:
    return rows[np.argsort(-rank, kind="stable")[:EXACT_CHECKS_MAX]]


def _scale(rank: Float32, most: int) -> Int64:
    """Scale ranks to integers, without rounding any lower rank up to the maximum."""
    if not len(rank):
        return np.zeros(0, np.int64)
    exact = rank.astype(np.float64)
    lowest, highest = exact.min(), exact.max()
    if lowest == highest:
        return np.full(len(rank), most)
    scores = np.floor((exact - lowest) / (highest - lowest) * most).astype(np.int64)
    return np.where(exact < highest, np.minimum(scores, most - 1), most)
