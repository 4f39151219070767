"""DefaultPreemption: finds a node where evicting lower-priority pods makes a pod fit.

Nodes with resolvable rejections are tried from an offset (random in kube-scheduler) until there are
enough candidates. This is a dry run that restores the overlay. Extenders' preempt verbs are not
called.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Final

import msgspec
import numpy as np

from springtide.engine.scheduler.framework.fit_error import fit_error
from springtide.engine.scheduler.framework.framework import PASSES
from springtide.engine.scheduler.framework.nominated import FilterRunner
from springtide.engine.scheduler.preemption.node_selection import best_candidate
from springtide.engine.scheduler.preemption.pods_by_node import PodsByNode
from springtide.engine.scheduler.preemption.victims import NodeVictims, find_victims
from springtide.model.columns import Bool, Rows
from springtide.model.disruption import DisruptionBudget
from springtide.model.plugin_arguments import DefaultPreemptionArgs
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

NAME: Final = "DefaultPreemption"
NEVER: Final = "not eligible due to preemptionPolicy=Never."
WAITS: Final = "not eligible due to a terminating pod on the nominated node."
NO_VICTIMS: Final = Rejection(
    rule=NAME, reasons=("No preemption victims found for incoming pod",), is_unresolvable=True
)
NO_HELP: Final = Rejection(
    rule=NAME, reasons=("Preemption is not helpful for scheduling",), is_unresolvable=True
)


class EvictablePods(msgspec.Struct, frozen=True, kw_only=True):
    """Potential victims and their disruption budgets."""

    residents: PodsByNode
    budgets: tuple[DisruptionBudget, ...] = ()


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
        return PreemptionResult(message=f"preemption: {NEVER}")
    if _has_terminating_victims(
        pod, ledger.rows.get(pod.nominated_node), judge, evictable.residents
    ):
        return PreemptionResult(message=f"preemption: {WAITS}")
    dry_run = _DryRun(pod, judge, evictable)
    enough = _candidate_count(judge.framework.config.preemption, len(promising))
    dry_run.run(np.roll(promising, -offset), enough)
    if dry_run.candidates:
        return _found(best_candidate(dry_run.candidates), ledger.names)
    if dry_run.faults:
        return PreemptionResult(
            message=f"preemption: {_join_errors(dry_run.faults)}", is_error=True
        )
    return PreemptionResult(
        message=f"preemption: {dry_run.text(ledger.count if below is None else below)}"
    )


def _candidate_count(args: DefaultPreemptionArgs, nodes: int) -> int:
    """Return how many candidates to find among this many nodes."""
    part = nodes * (args.min_candidate_nodes_percentage or 0) // 100
    return min(nodes, max(part, args.min_candidate_nodes_absolute or 0))


def _has_terminating_victims(
    pod: Pod, nominated: int | None, judge: FilterRunner, residents: PodsByNode
) -> bool:
    """Return whether earlier victims are still terminating on the nominated node."""
    if nominated is None:
        return False
    verdicts = judge.verdicts_now(np.array([nominated], np.intp))
    if verdicts.rule[0] != PASSES and verdicts.unresolvable[0]:
        return False
    return any(each.is_preempted for each in residents.below(pod.spec.priority, nominated))


class _DryRun:
    """Collects candidates, rejections and errors across nodes."""

    def __init__(self, pod: Pod, judge: FilterRunner, evictable: EvictablePods) -> None:
        self.candidates: list[NodeVictims] = []
        self.faults: list[str] = []
        self._rejections: Counter[Rejection] = Counter()
        self._priority = pod.spec.priority
        self._evaluator = judge
        self._evictable = evictable

    def run(self, rows: Rows, enough: int) -> None:
        """Try rows until there are enough candidates and one violates no budget."""
        has_victims = self._evictable.residents.has_below(self._priority, rows)
        self._rejections[NO_VICTIMS] += int(np.count_nonzero(~has_victims))
        left = self._without_idle(rows[has_victims])
        while len(left) and not self._has(enough):
            count = max(1, enough - len(self.candidates)) if self._evaluator.is_by_row else 1
            self._try(left[:count].tolist())
            left = left[count:]

    def _has(self, enough: int) -> bool:
        is_enough = len(self.candidates) >= enough
        return is_enough and not all(each.broken for each in self.candidates)

    def _without_idle(self, rows: Rows) -> Rows:
        """Drop the rows that pass all plugins, and record an error for each.

        Only an extender rejected them, so every victim would be reprieved.
        """
        if not self._evaluator.is_by_row:
            return rows
        fits: Bool = self._evaluator.verdicts_now(rows).rule == PASSES
        for row in rows[fits].tolist():
            self._record_error(row)
        left: Rows = rows[~fits]
        return left

    def text(self, total: int) -> str:
        """Return the FitError message for a cluster of `total` nodes."""
        untried = total - self._rejections.total()
        rejections = +(self._rejections + Counter({NO_HELP: untried}))
        return fit_error(total, rejections.items())

    def _try(self, rows: Sequence[int]) -> None:
        lower = [(row, self._evictable.residents.below(self._priority, row)) for row in rows]
        results = find_victims(self._evaluator, lower, budgets=self._evictable.budgets)
        for row, result in zip(rows, results, strict=True):
            if isinstance(result, Rejection):
                self._rejections[result] += 1
            elif result.pods:
                self.candidates.append(result)
            else:
                self._record_error(row)

    def _record_error(self, row: int) -> None:
        name = self._evaluator.overlay.ledger.names[row]
        self.faults.append(f'expected at least one victim pod on node "{name}"')


def _found(chosen: NodeVictims, names: Sequence[str]) -> PreemptionResult:
    node, count = names[chosen.row], len(chosen.pods)
    message = f"found a potential placement for pod on node {node}, preempting {count} victims"
    return PreemptionResult(message=f"preemption: {message}", victims=chosen)


def _join_errors(errors: Sequence[str]) -> str:
    return errors[0] if len(errors) == 1 else f"[{', '.join(errors)}]"
