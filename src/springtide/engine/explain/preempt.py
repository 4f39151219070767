"""Which pods would have to go: the preemption engine, with devices in sight.

kube-scheduler tries evictions by its own rules only, which know nothing of devices. Here every row
is judged by all of the filter, so the answer also holds where devices are what is short. As there,
no more rows are tried than enough; none of a row's victims could stay.
"""

from collections.abc import Iterator
from itertools import islice
from typing import Final

import numpy as np

from springtide.engine.explain.changes import ChangeKind, SuggestedChange
from springtide.engine.explain.units import format_counted, join_truncated
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaleup.causes import device_holders
from springtide.engine.scheduler.framework.framework import PASSES, FilterResults
from springtide.engine.scheduler.preemption import EvictablePods, NodeVictims
from springtide.engine.scheduler.preemption.victims import find_victims
from springtide.model.columns import Rows
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

ROWS_MAX: Final = 100
"""kube-scheduler's least number of candidates; more nodes are not tried."""
DEPENDENT_ROWS_MAX: Final = 20
"""How many are tried where they see each other, which have to be tried one by one."""
_REJECTS: Final = PASSES + 1


def suggest_preemption(
    pod: Pod,
    pod_class: PodClass,
    tables: ClassTables,
    *,
    overlay: Overlay,
    evictable: EvictablePods,
) -> Iterator[SuggestedChange]:
    """Yield the fewest pods of lower priority whose node takes the pod without them."""
    rows = _candidate_rows(pod, pod_class, tables, evictable)
    lower = [(row, evictable.residents.below(pod.spec.priority, row)) for row in rows]
    best = _fewest(lower, _DeviceAwareFilter(tables, pod_class, overlay), evictable)
    if best is not None:
        yield _change(pod, best, tables.ledger.names[best.row])


def release_devices(
    pod_class: PodClass, tables: ClassTables, *, overlay: Overlay, evictable: EvictablePods
) -> Iterator[SuggestedChange]:
    """Yield the fewest device holders, of any priority, whose node takes the pod without them."""
    ledger = tables.ledger
    refusals = sorted(
        tables.refusals(pod_class, below=ledger.count).items(), key=lambda item: item[0].text
    )
    holders = (
        each
        for refusal, rows in refusals
        for each in device_holders(refusal, ledger, rows, evictable.residents)
    )
    judge = _DeviceAwareFilter(tables, pod_class, overlay)
    best = _fewest(list(islice(holders, DEPENDENT_ROWS_MAX)), judge, evictable)
    if best is not None:
        node = ledger.names[best.row]
        budgets = f" (breaks {format_counted(best.broken, 'budget')})" if best.broken else ""
        yield SuggestedChange(
            kind=ChangeKind.RELEASE_DEVICES,
            text=f"end {join_truncated([each.key for each in best.pods])} first, to free devices{budgets}",
            subject=node,
            node=node,
            pods=best.pods,
        )


def _candidate_rows(
    pod: Pod, pod_class: PodClass, tables: ClassTables, evictable: EvictablePods
) -> list[int]:
    rows = tables.promising(pod_class, below=tables.ledger.count)
    is_worth_it = evictable.residents.has_below(pod.spec.priority, rows)
    sees_others = pod_class.framework.spec.neighbours.may_exclude
    most = DEPENDENT_ROWS_MAX if sees_others else ROWS_MAX
    worth: list[int] = rows[is_worth_it][:most].tolist()
    return worth


def _fewest(
    removable: list[tuple[int, list[Pod]]], judge: "_DeviceAwareFilter", evictable: EvictablePods
) -> NodeVictims | None:
    together = [removable] if judge.is_by_row else [[each] for each in removable]
    found = [
        victims
        for several in filter(None, together)
        for victims in find_victims(judge, several, budgets=evictable.budgets)
        if isinstance(victims, NodeVictims) and victims.pods
    ]
    return min(found, key=_cost, default=None)


def _cost(victims: NodeVictims) -> tuple[int, int, int]:
    """Return what counts: few pods, few broken budgets, low priorities."""
    return len(victims.pods), victims.broken, max(pod.spec.priority for pod in victims.pods)


def _change(pod: Pod, victims: NodeVictims, node: str) -> SuggestedChange:
    pods = victims.pods
    priority = max(each.spec.priority for each in pods)
    names = join_truncated([each.key for each in pods])
    budgets = f", and breaks {format_counted(victims.broken, 'budget')}" if victims.broken else ""
    most = "" if len(pods) == 1 else "at most "
    return SuggestedChange(
        kind=ChangeKind.FREE_PODS,
        text=f"remove {names} from node {node} (priority {most}{priority}, below "
        f"{pod.spec.priority}{budgets})",
        subject=node,
        node=node,
        pods=pods,
        size=float(len(pods)),
    )


class _DeviceAwareFilter:
    """Judges one class by all rules and devices, on an overlay that changes between two questions."""

    def __init__(self, tables: ClassTables, pod_class: PodClass, overlay: Overlay) -> None:
        self.overlay = overlay
        self._tables = tables
        self._class = pod_class

    @property
    def is_by_row(self) -> bool:
        """Return whether what is tried on one row changes nothing on any other."""
        table = self._tables.table(self._class)
        prepared = table.prepared
        if prepared is None or table.asks != self._class.asks:
            # A quota that binds counts what pods hold on all nodes.
            return prepared is None
        return prepared.lasts_by_row and not prepared.cluster_checks

    def verdicts_now(self, rows: Rows) -> FilterResults:
        """Return which of these rows take the pod as they are now."""
        answers = [self._tables.place(self._class, row) for row in rows.tolist()]
        refused = np.array([isinstance(each, Rejection) for each in answers], np.bool_)
        return FilterResults(
            rule=np.where(refused, _REJECTS, PASSES).astype(np.uint8),
            detail=rows.astype(np.uint64),
            unresolvable=np.zeros(len(rows), np.bool_),
        )

    def told(self, verdicts: FilterResults, index: int) -> Rejection | None:
        """Return the refusal that one of the verdicts stands for, None if it is none."""
        if verdicts.rule[index] == PASSES:
            return None
        return self._tables.refusal(self._class, int(verdicts.detail[index]))
