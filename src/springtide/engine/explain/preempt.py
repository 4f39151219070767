"""Suggests pods to evict, taking devices into account.

kube-scheduler's preemption ignores shared devices. This module runs the same victim selection with
device filters included, on a bounded number of nodes. No victim in a result can be spared.
"""

from collections.abc import Iterator, Mapping, Sequence
from heapq import merge
from itertools import accumulate, islice
from typing import Final

import numpy as np

from springtide.base.formatting import pluralize
from springtide.engine.explain.changes import ChangeKind, SuggestedChange
from springtide.engine.explain.units import join_truncated
from springtide.engine.placement.account import Account
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaleup.causes import device_holders
from springtide.engine.scheduler.framework.framework import PASSES, FilterResults
from springtide.engine.scheduler.framework.node_resources_fit import NodeResourcesFit
from springtide.engine.scheduler.preemption import EvictablePods, NodeVictims
from springtide.engine.scheduler.preemption.victims import find_victims
from springtide.model.columns import Rows
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

ROWS_MAX: Final = 100
"""Maximum nodes to try; equals kube-scheduler's minCandidateNodesAbsolute."""
DEPENDENT_ROWS_MAX: Final = 20
"""The lower limit for nodes that affect each other and must be tried one at a time."""
_REJECTS: Final = PASSES + 1


def suggest_preemption(
    pod: Pod,
    pod_class: PodClass,
    tables: ClassTables,
    *,
    overlay: Overlay,
    evictable: EvictablePods,
) -> Iterator[SuggestedChange]:
    """Yield the fewest lower-priority pods whose eviction makes the pod fit."""
    rows = _candidate_rows(pod, pod_class, tables, evictable)
    lower = [(row, evictable.residents.below(pod.spec.priority, row)) for row in rows]
    best = _fewest(lower, _DeviceAwareFilter(tables, pod_class, overlay), evictable)
    if best is not None:
        yield _change(pod, best, tables.ledger.names[best.row])


def release_devices(
    pod_class: PodClass,
    rejected: Mapping[Rejection, Sequence[int]],
    tables: ClassTables,
    *,
    overlay: Overlay,
    evictable: EvictablePods,
) -> Iterator[SuggestedChange]:
    """Yield the fewest device holders, of any priority, whose removal makes the pod fit."""
    ledger, account = tables.ledger, Account(tables, pod_class)
    by_rejection = (
        device_holders(rejection, account, rows, evictable.residents)
        for rejection, rows in rejected.items()
    )
    holders = merge(*by_rejection, key=lambda entry: ledger.names[entry[0]])
    evaluator = _DeviceAwareFilter(tables, pod_class, overlay)
    best = _fewest(list(islice(holders, DEPENDENT_ROWS_MAX)), evaluator, evictable)
    if best is not None:
        node = ledger.names[best.row]
        budgets = (
            f" (violates {pluralize(best.broken, 'disruption budget')})" if best.broken else ""
        )
        yield SuggestedChange(
            kind=ChangeKind.RELEASE_DEVICES,
            text=f"stop {join_truncated([pod.key for pod in best.pods])} to free devices{budgets}",
            subject=node,
            node=node,
            pods=best.pods,
        )


def _candidate_rows(
    pod: Pod, pod_class: PodClass, tables: ClassTables, evictable: EvictablePods
) -> list[int]:
    rows = tables.preemption_candidates(pod_class, below=tables.ledger.count)
    has_victims = evictable.residents.has_below(pod.spec.priority, rows)
    depends_on_pods = pod_class.info.spec.neighbours.may_exclude
    limit = DEPENDENT_ROWS_MAX if depends_on_pods else ROWS_MAX
    candidates: list[int] = rows[has_victims][:limit].tolist()
    return candidates


def _fewest(
    removable: list[tuple[int, list[Pod]]],
    evaluator: "_DeviceAwareFilter",
    evictable: EvictablePods,
) -> NodeVictims | None:
    """Return the cheapest victims; of equal ones, the first. The most promising rows go first."""
    bounds = sorted(
        (evaluator.least_cost(row, pods), index) for index, (row, pods) in enumerate(removable)
    )
    best, best_rank, count = None, None, 1
    while bounds:
        indexes, bounds = [index for _, index in bounds[:count]], bounds[count:]
        group = [removable[index] for index in indexes]
        results = find_victims(evaluator, group, budgets=evictable.budget_index)
        for index, victims in zip(indexes, results, strict=True):
            if isinstance(victims, NodeVictims) and victims.pods:
                rank = _cost(victims), index
                if best_rank is None or rank < best_rank:
                    best, best_rank = victims, rank
        bounds = [bound for bound in bounds if best_rank is None or bound < best_rank]
        count *= 4 if bounds and evaluator.is_by_row else 1
    return best


def _cost(victims: NodeVictims) -> tuple[int, int, int]:
    """Rank by victim count, then budget violations, then highest priority."""
    return len(victims.pods), victims.broken, max(pod.spec.priority for pod in victims.pods)


def _change(pod: Pod, victims: NodeVictims, node: str) -> SuggestedChange:
    pods = victims.pods
    priority = max(victim.spec.priority for victim in pods)
    names = join_truncated([victim.key for victim in pods])
    budgets = (
        f", violating {pluralize(victims.broken, 'disruption budget')}" if victims.broken else ""
    )
    limit = "" if len(pods) == 1 else "at most "
    return SuggestedChange(
        kind=ChangeKind.FREE_PODS,
        text=f"remove {names} from node {node} (priority {limit}{priority}, below "
        f"{pod.spec.priority}{budgets})",
        subject=node,
        node=node,
        pods=pods,
        size=float(len(pods)),
    )


class _DeviceAwareFilter:
    """A `VictimFilter` that runs all filter plugins and device checks."""

    def __init__(self, tables: ClassTables, pod_class: PodClass, overlay: Overlay) -> None:
        self.overlay = overlay
        self._tables = tables
        self._class = pod_class

    @property
    def is_by_row(self) -> bool:
        """Return whether rows can be evaluated independently."""
        table = self._tables.table(self._class)
        prepared = table.prepared
        if prepared is None or table.requests != self._class.device_requests:
            # A limiting quota depends on usage on all nodes.
            return prepared is None
        return prepared.is_row_local and not prepared.cluster_checks

    def least_cost(self, row: int, pods: Sequence[Pod]) -> tuple[int, int, int]:
        """Return a lower bound on the `_cost` of a row's victims among these pods."""
        ledger, count = self.overlay.ledger, 1
        result = self._tables.place(self._class, row)
        if isinstance(result, Rejection) and result.rule == NodeResourcesFit.name:
            requested, free = dict(self._class.amounts), ledger.resources.free(row)
            held = [dict(ledger.holdings[pod.uid].amounts) for pod in pods]
            for name in result.short_resources:
                freed = accumulate(sorted((each.get(name, 0) for each in held), reverse=True))
                shortage = requested[name] - free.get(name, 0)
                count = max(count, 1 + sum(amount < shortage for amount in freed))
        return count, 0, min((pod.spec.priority for pod in pods), default=0)

    def filter_rows(self, rows: Rows) -> FilterResults:
        fits = [self._tables.fit(self._class, row) for row in rows.tolist()]
        rejected = np.array([placement is None for placement in fits], np.bool_)
        return FilterResults(
            rule=np.where(rejected, _REJECTS, PASSES).astype(np.uint8),
            detail=rows.astype(np.uint64),
            unresolvable=np.zeros(len(rows), np.bool_),
        )

    def rejection_at(self, results: FilterResults, index: int) -> Rejection | None:
        """Return the rejection at `index`, or None if the row passes."""
        if results.rule[index] == PASSES:
            return None
        return self._tables.rejection(self._class, int(results.detail[index]))
