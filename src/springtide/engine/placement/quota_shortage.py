"""Determines whether only a quota blocks a pod, and by how much.

The pod is evaluated without its quota. Percentage requests cost more on larger cards, so the
feasible row with the smallest shortage is reported.
"""

from springtide.engine.placement.classes import PodClass, without_quota
from springtide.engine.placement.quota import (
    QuotaShortage,
    describe_remaining,
    is_rejected_by_quota,
    shortages,
)
from springtide.engine.placement.result import Placement
from springtide.engine.placement.tables import ClassTables
from springtide.model.rejection import Rejection
from springtide.model.resources import AmountList


def quota_shortages(pod_class: PodClass, tables: ClassTables) -> tuple[QuotaShortage, ...]:
    """Return the quota shortages for one more pod, if it would otherwise fit."""
    found = cheapest_row(pod_class, tables)
    return () if found is None else found[1]


def cheapest_row(
    pod_class: PodClass, tables: ClassTables
) -> tuple[int, tuple[QuotaShortage, ...]] | None:
    """Return the feasible row that needs the least quota, with its shortages."""
    if not tables.quotas_bind([(pod_class, 1)]):
        return None
    free = without_quota(pod_class)
    quotas, families = tables.ledger.quotas, tables.families
    best: tuple[int, tuple[QuotaShortage, ...]] | None = None
    known: dict[AmountList, tuple[QuotaShortage, ...]] = {}
    for row in tables.candidates(free).tolist():
        placement = tables.place(free, row)
        if not isinstance(placement, Placement):
            continue
        charges = tables.charges(placement.allocations)
        if charges not in known:
            known[charges] = shortages(pod_class.quota, charges, quotas=quotas, families=families)
            if best is None or _missing(known[charges]) < _missing(best[1]):
                best = row, known[charges]
    return best


def with_quota_detail(
    detail: str, refusal: Rejection, *, pod_class: PodClass, tables: ClassTables
) -> str:
    """Append the remaining quota to `detail` if the quota contributed to the rejection."""
    if not pod_class.quota or not is_rejected_by_quota(refusal):
        return detail
    ledger, families = tables.ledger, tables.families
    left = describe_remaining(pod_class.asks, pod_class.quota, ledger=ledger, families=families)
    return "; ".join(part for part in (detail, left) if part)


def _missing(short: tuple[QuotaShortage, ...]) -> tuple[int, int]:
    return len(short), sum(each.used + each.asked - each.limit for each in short)
