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
    cheapest = cheapest_row(pod_class, tables)
    return () if cheapest is None else cheapest[1]


def cheapest_row(
    pod_class: PodClass, tables: ClassTables
) -> tuple[int, tuple[QuotaShortage, ...]] | None:
    """Return the feasible row that needs the least quota, with its shortages."""
    if not tables.may_exceed_quota([(pod_class, 1)]):
        return None
    unlimited = without_quota(pod_class)
    quotas, families = tables.ledger.quotas, tables.families
    best: tuple[int, tuple[QuotaShortage, ...]] | None = None
    by_charges: dict[AmountList, tuple[QuotaShortage, ...]] = {}
    for row in tables.candidates(unlimited).tolist():
        placement = tables.place(unlimited, row)
        if not isinstance(placement, Placement):
            continue
        charges = tables.charges(placement.allocations)
        if charges not in by_charges:
            by_charges[charges] = shortages(
                pod_class.quota_namespace, charges, quotas=quotas, families=families
            )
            if best is None or _missing(by_charges[charges]) < _missing(best[1]):
                best = row, by_charges[charges]
    return best


def with_quota_detail(
    detail: str, rejection: Rejection, *, pod_class: PodClass, tables: ClassTables
) -> str:
    """Append the remaining quota to `detail` if the quota contributed to the rejection."""
    if not pod_class.quota_namespace or not is_rejected_by_quota(rejection):
        return detail
    ledger, families = tables.ledger, tables.families
    remaining = describe_remaining(
        pod_class.device_requests, pod_class.quota_namespace, ledger=ledger, families=families
    )
    return "; ".join(part for part in (detail, remaining) if part)


def _missing(exceeded: tuple[QuotaShortage, ...]) -> tuple[int, int]:
    return len(exceeded), sum(
        shortage.used + shortage.requested - shortage.limit for shortage in exceeded
    )
