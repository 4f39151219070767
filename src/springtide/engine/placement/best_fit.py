"""Chooses the highest-scoring node on which exact placement succeeds.

Ties go to the first row, or to the first by name. Vectorized results may be optimistic, so rows are
tried in descending score.
"""

from collections.abc import Iterator

import numpy as np

from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.result import Placement
from springtide.engine.placement.tables import ClassTables
from springtide.model.columns import Float32, Int64, Rows


def best_fit(pod_class: PodClass, tables: ClassTables) -> Placement | None:
    """Return the placement on the best feasible row, or None."""
    count = tables.ledger.count
    if not count:
        return None
    scores = tables.scores(pod_class)[:count]
    row = int(scores.argmax())
    if scores[row] == -np.inf:
        return None
    placement = tables.place(pod_class, row)
    if isinstance(placement, Placement):
        return placement
    feasible = np.flatnonzero(scores > -np.inf)
    return tables.first_fit(pod_class, by_score(feasible, scores[feasible]))


def best_among(
    pod_class: PodClass, tables: ClassTables, rows: Rows, *, order: Int64
) -> Placement | None:
    """Return the placement on the best of these rows, or None.

    `order` ranks all ledger rows; the lowest rank wins ties.
    """
    while len(rows):
        scores = tables.table(pod_class).score.take(rows)
        best = scores.max()
        if best == -np.inf:
            return None
        tied = rows[scores == best]
        row = int(tied[order.take(tied).argmin()])
        placement = tables.place(pod_class, row)
        if isinstance(placement, Placement):
            return placement
    return None


def by_score(rows: Rows, scores: Float32 | Int64) -> Iterator[int]:
    """Yield the rows by score, highest first; equal scores keep the order of the nodes."""
    if not len(rows):
        return
    best = int(np.argmax(scores))
    yield int(rows[best])
    # Sort lazily, because the best row almost always fits.
    for index in np.argsort(-scores, kind="stable").tolist():
        if index != best:
            yield int(rows[index])
