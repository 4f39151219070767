"""Suggests pods to evict: those that kube-scheduler preempts, or else those that the extender would.

The search covers a bounded number of nodes. No victim in a result can be spared.
"""

from collections.abc import Iterator, Mapping, Sequence
from heapq import merge
from itertools import islice
from typing import Final

from msgspec.structs import replace

from springtide.base.formatting import pluralize
from springtide.engine.explain.changes import ChangeKind, SuggestedChange
from springtide.engine.explain.units import join_truncated
from springtide.engine.placement.account import Account
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.tables import ClassTables
from springtide.engine.placement.victim_search import NodeTrial, is_evictable
from springtide.engine.scaleup.causes import device_holders
from springtide.engine.scheduler.preemption import EvictablePods, NodeVictims
from springtide.engine.scheduler.preemption.budgets import EvictionBudgets
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

ROWS_MAX: Final = 100
"""Maximum nodes to try; equals kube-scheduler's minCandidateNodesAbsolute."""
DEPENDENT_ROWS_MAX: Final = 20
"""The lower limit for nodes that affect each other, whose trials cost more."""

_Removable = Sequence[tuple[int, list[Pod]]]
"""Rows, with the pods that may go."""


def suggest_preemption(
    pod: Pod,
    pod_class: PodClass,
    tables: ClassTables,
    *,
    evictable: EvictablePods,
    preempted: NodeVictims | None,
) -> Iterator[SuggestedChange]:
    """Yield lower-priority pods whose eviction makes the pod fit.

    kube-scheduler's dry run has `preempted` some pods. It sees no devices, so they may not be enough.
    """
    victims = preempted if preempted and _is_enough(preempted, pod_class, tables) else None
    if victims is None:
        rows = _candidate_rows(pod, pod_class, tables, evictable)
        lower = [(row, evictable.residents.below(pod.spec.priority, row)) for row in rows]
        victims = _fewest(lower, pod_class, tables, evictable.budget_index)
    if victims is not None:
        yield _change(pod, victims, tables.ledger.names[victims.row])


def release_devices(
    pod_class: PodClass,
    rejected: Mapping[Rejection, Sequence[int]],
    tables: ClassTables,
    *,
    evictable: EvictablePods,
) -> Iterator[SuggestedChange]:
    """Yield the fewest device holders, of any priority, whose removal makes the pod fit."""
    ledger, account = tables.ledger, Account(tables, pod_class)
    by_rejection = (
        device_holders(rejection, account, rows, evictable.residents)
        for rejection, rows in rejected.items()
    )
    holders = merge(*by_rejection, key=lambda entry: ledger.names[entry[0]])
    removable = list(islice(holders, DEPENDENT_ROWS_MAX))
    best = _fewest(removable, pod_class, tables, evictable.budget_index)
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


def _is_enough(victims: NodeVictims, pod_class: PodClass, tables: ClassTables) -> bool:
    with NodeTrial(tables, pod_class, victims.row) as trial:
        return trial.place(victims.pods) is not None


def _fewest(
    removable: _Removable, pod_class: PodClass, tables: ClassTables, budgets: EvictionBudgets
) -> NodeVictims | None:
    """Return the extender's victims. Where it finds none, a person can still stop other pods."""

    def search(candidates: _Removable, limits: EvictionBudgets) -> NodeVictims | None:
        best = None
        for row, pods in candidates:
            with NodeTrial(tables, pod_class, row) as trial:
                best = trial.smallest(pods, limits, best)
        return best

    evictable = [(row, list(filter(is_evictable, pods))) for row, pods in removable]
    victims = search(evictable, budgets)
    if victims is None:
        mixed = [(row, pods) for row, pods in removable if not all(map(is_evictable, pods))]
        victims = search(mixed, budgets)
    if victims is None:
        protected = [(row, pods) for row, pods in removable if budgets.permitted(pods) != pods]
        if victims := search(protected, EvictionBudgets()):
            return replace(victims, broken=len(victims.pods) - len(budgets.permitted(victims.pods)))
    return victims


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
