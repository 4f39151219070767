"""Selects preemption victims by a dry run on an overlay.

All lower-priority pods are removed; if the pod still does not fit, the node is rejected. They are
then reprieved one by one while the pod fits: budget-protected pods first, then by importance. The
rest are victims. Independent rows are processed in lockstep.
"""

from collections.abc import Iterator, Sequence

import msgspec
import numpy as np

from springtide.engine.scheduler.framework.framework import PASSES, FilterResults
from springtide.engine.scheduler.framework.nominated import FilterRunner
from springtide.engine.scheduler.preemption.budgets import EvictionBudgets, split_by_violation
from springtide.model.ledger import Holding
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

# Sorts after any RFC 3339 timestamp.
_NOT_STARTED = "~"


class NodeVictims(msgspec.Struct, frozen=True, kw_only=True):
    """A row's victims, most important first. `broken` counts budget violations."""

    row: int
    pods: tuple[Pod, ...]
    broken: int


def start_time(pod: Pod) -> str:
    """Return a sortable start time; pods that have not started come last."""
    return pod.started or _NOT_STARTED


def importance(pod: Pod) -> tuple[int, str]:
    """Return a sort key: highest priority first, then longest running."""
    return -pod.spec.priority, start_time(pod)


def find_victims(
    runner: FilterRunner,
    lower: Sequence[tuple[int, Sequence[Pod]]],
    *,
    budgets: EvictionBudgets,
) -> list[NodeVictims | Rejection]:
    """Return each row's victims among its `lower` pods, or why eviction does not help.

    Pass several rows only if they can be evaluated independently.
    """
    with runner.overlay.trial():
        trials = [_NodeDryRun(row, pods, runner.overlay) for row, pods in lower]
        results = _evaluate(runner, trials)
        rejections = [runner.rejection_at(results, index) for index in range(len(trials))]
        candidates = [
            trial for trial, rejection in zip(trials, rejections, strict=True) if rejection is None
        ]
        for trial in candidates:
            trial.order_reprieves(budgets)
        while candidates:
            candidates = [trial for trial in candidates if trial.reprieve_next()]
            fits = _evaluate(runner, candidates).rule == PASSES
            for trial, is_reprieved in zip(candidates, fits.tolist(), strict=True):
                if not is_reprieved:
                    trial.evict_last()
    return [
        trial.victims() if rejection is None else rejection
        for trial, rejection in zip(trials, rejections, strict=True)
    ]


def _evaluate(runner: FilterRunner, trials: Sequence[_NodeDryRun]) -> FilterResults:
    return runner.filter_rows(np.array([trial.row for trial in trials], np.intp))


class _NodeDryRun:
    """One row whose potential victims are removed, then reprieved one at a time."""

    def __init__(self, row: int, lower: Sequence[Pod], overlay: Overlay) -> None:
        self.row = row
        self._overlay = overlay
        self._lower = lower
        self._released: dict[str, Holding] = {pod.uid: overlay.release(pod.uid) for pod in lower}
        self._queue: Iterator[Pod] = iter(())
        self._last: Pod | None = None
        self._protected: frozenset[str] = frozenset()
        self._victims: list[Pod] = []

    def order_reprieves(self, budgets: EvictionBudgets) -> None:
        """Set the reprieve order."""
        pods, minor = sorted(self._lower, key=importance), self._overlay.ledger.kubernetes_minor
        protected, others = split_by_violation(pods, budgets, kubernetes_minor=minor)
        self._protected = frozenset(pod.uid for pod in protected)
        self._queue = iter((*protected, *others))

    def reprieve_next(self) -> bool:
        """Add the next pod back, and return whether there was one."""
        self._last = next(self._queue, None)
        if self._last is None:
            return False
        self._overlay.hold(self._released[self._last.uid])
        return True

    def evict_last(self) -> None:
        """Remove the last added pod again and make it a victim."""
        assert self._last is not None
        self._overlay.release(self._last.uid)
        self._victims.append(self._last)

    def victims(self) -> NodeVictims:
        """Return the pods that could not be reprieved."""
        return NodeVictims(
            row=self.row,
            pods=tuple(sorted(self._victims, key=importance)),
            broken=sum(pod.uid in self._protected for pod in self._victims),
        )
