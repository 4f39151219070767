"""DefaultPreemption: finds a node where evicting lower-priority pods makes a pod fit.

Nodes with resolvable rejections are tried from an offset (random in kube-scheduler) until there are
enough candidates. This is a dry run that restores the overlay. Extenders' preempt verbs are not
called.
"""

from collections import Counter
from collections.abc import Sequence
from functools import cached_property
from typing import Final

import msgspec
import numpy as np

from springtide.engine.scheduler.framework.fit_error import fit_error
from springtide.engine.scheduler.framework.framework import PASSES
from springtide.engine.scheduler.framework.nominated import FilterRunner
from springtide.engine.scheduler.preemption.budgets import EvictionBudgets
from springtide.engine.scheduler.preemption.node_selection import best_candidate
from springtide.engine.scheduler.preemption.pods_by_node import PodsByNode
from springtide.engine.scheduler.preemption.victims import NodeVictims, find_victims
from springtide.model.columns import Bool, Rows
from springtide.model.disruption import DisruptionBudget
from springtide.model.plugin_arguments import DefaultPreemptionArgs
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

NAME: Final = "DefaultPreemption"
POLICY_NEVER: Final = "not eligible due to preemptionPolicy=Never."
VICTIMS_TERMINATING: Final = "not eligible due to a terminating pod on the nominated node."
NO_VICTIMS: Final = Rejection(
    rule=NAME, reasons=("No preemption victims found for incoming pod",), is_unresolvable=True
)
NOT_HELPFUL: Final = Rejection(
    rule=NAME, reasons=("Preemption is not helpful for scheduling",), is_unresolvable=True
)


class EvictablePods(msgspec.Struct, frozen=True, kw_only=True, dict=True):
    """Potential victims and their disruption budgets."""

    residents: PodsByNode
    budgets: tuple[DisruptionBudget, ...] = ()

    @cached_property
    def budget_index(self) -> EvictionBudgets:
        return EvictionBudgets(self.budgets)


class PreemptionResult(msgspec.Struct, frozen=True, kw_only=True):
    """The PostFilter message, and the victims if preemption would help."""

    message: str
    victims: NodeVictims | None = None
    is_error: bool = False


def preempt(
    pod: Pod,
    judge: FilterRunner,
    *,
    promising: Rows,
    evictable: EvictablePods,
    offset: int = 0,
    below: int | None = None,
) -> PreemptionResult:
    """Simulate preemption for an unschedulable pod.

    `promising` has the rows with resolvable rejections. Rows from `below` on are not counted as
    nodes.
    """
    ledger = judge.overlay.ledger
    if not pod.spec.may_preempt:
        return PreemptionResult(message=f"preemption: {POLICY_NEVER}")
    if _has_terminating_victims(
        pod, ledger.rows.get(pod.nominated_node), judge, evictable.residents
    ):
        return PreemptionResult(message=f"preemption: {VICTIMS_TERMINATING}")
    dry_run = _DryRun(pod, judge, evictable)
    candidates_min = _candidate_count(judge.framework.config.preemption, len(promising))
    dry_run.run(np.roll(promising, -offset), candidates_min)
    if dry_run.candidates:
        return _success(best_candidate(dry_run.candidates), ledger.names)
    if dry_run.errors:
        return PreemptionResult(
            message=f"preemption: {_join_errors(dry_run.errors)}", is_error=True
        )
    return PreemptionResult(
        message=f"preemption: {dry_run.message(ledger.count if below is None else below)}"
    )


def _candidate_count(args: DefaultPreemptionArgs, nodes: int) -> int:
    """Return how many candidates to find among this many nodes."""
    by_percentage = nodes * (args.min_candidate_nodes_percentage or 0) // 100
    return min(nodes, max(by_percentage, args.min_candidate_nodes_absolute or 0))


def _has_terminating_victims(
    pod: Pod, nominated: int | None, runner: FilterRunner, pods_by_node: PodsByNode
) -> bool:
    """Return whether earlier victims are still terminating on the nominated node."""
    if nominated is None:
        return False
    results = runner.filter_rows(np.array([nominated], np.intp))
    if results.rule[0] != PASSES and results.unresolvable[0]:
        return False
    return any(victim.is_preempted for victim in pods_by_node.below(pod.spec.priority, nominated))


class _DryRun:
    """Collects candidates, rejections and errors across nodes."""

    def __init__(self, pod: Pod, runner: FilterRunner, evictable: EvictablePods) -> None:
        self.candidates: list[NodeVictims] = []
        self.errors: list[str] = []
        self._rejections: Counter[Rejection] = Counter()
        self._priority = pod.spec.priority
        self._runner = runner
        self._evictable = evictable

    def run(self, rows: Rows, candidates_min: int) -> None:
        """Try rows until there are enough candidates and one violates no budget."""
        has_victims = self._evictable.residents.has_below(self._priority, rows)
        self._rejections[NO_VICTIMS] += int(np.count_nonzero(~has_victims))
        remaining = self._drop_feasible(rows[has_victims])
        while len(remaining) and not self._has_enough(candidates_min):
            count = (
                max(1, candidates_min - len(self.candidates)) if self._runner.is_row_local else 1
            )
            self._try_rows(remaining[:count].tolist())
            remaining = remaining[count:]

    def _has_enough(self, candidates_min: int) -> bool:
        is_enough = len(self.candidates) >= candidates_min
        return is_enough and not all(victims.broken for victims in self.candidates)

    def _drop_feasible(self, rows: Rows) -> Rows:
        """Drop the rows that pass all plugins, and record an error for each.

        Only an extender rejected them, so every victim would be reprieved.
        """
        if not self._runner.is_row_local:
            return rows
        fits: Bool = self._runner.filter_rows(rows).rule == PASSES
        for row in rows[fits].tolist():
            self._record_error(row)
        infeasible: Rows = rows[~fits]
        return infeasible

    def message(self, total: int) -> str:
        """Return the FitError message for a cluster of `total` nodes."""
        untried = total - self._rejections.total()
        rejections = +(self._rejections + Counter({NOT_HELPFUL: untried}))
        return fit_error(total, rejections.items())

    def _try_rows(self, rows: Sequence[int]) -> None:
        lower = [(row, self._evictable.residents.below(self._priority, row)) for row in rows]
        overlay = self._runner.overlay
        with overlay.trial():
            # kube-scheduler's dry run removes the victims, but does not deallocate their claims.
            holdings = overlay.ledger.holdings
            overlay.keep_claims_of([holdings[pod.uid] for _, pods in lower for pod in pods])
            results = find_victims(self._runner, lower, budgets=self._evictable.budget_index)
        for row, result in zip(rows, results, strict=True):
            if isinstance(result, Rejection):
                self._rejections[result] += 1
            elif result.pods:
                self.candidates.append(result)
            else:
                self._record_error(row)

    def _record_error(self, row: int) -> None:
        name = self._runner.overlay.ledger.names[row]
        self.errors.append(f'expected at least one victim pod on node "{name}"')


def _success(chosen: NodeVictims, names: Sequence[str]) -> PreemptionResult:
    node, count = names[chosen.row], len(chosen.pods)
    message = f"found a potential placement for pod on node {node}, preempting {count} victims"
    return PreemptionResult(message=f"preemption: {message}", victims=chosen)


def _join_errors(errors: Sequence[str]) -> str:
    return errors[0] if len(errors) == 1 else f"[{', '.join(errors)}]"
