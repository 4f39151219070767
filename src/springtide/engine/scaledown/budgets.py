"""Limits how many nodes are deleted and drained at once."""

from collections import defaultdict
from collections.abc import Container, Sequence

from springtide.engine.scaledown.inputs import ScaleDownOptions
from springtide.engine.scaledown.results import NodeRemoval


def within_budgets(
    removals: Sequence[NodeRemoval],
    in_progress: Sequence[NodeRemoval],
    atomic_groups: Container[str],
    options: ScaleDownOptions,
) -> list[NodeRemoval]:
    """Return the removals that may start: whole atomic groups, then empty nodes, then drains.

    The first atomic group may exceed the budgets, or a large one could never be removed. An ordered
    drain runs alone, because the pods of another would get in between.
    """
    total = options.parallelism_max - len(in_progress)
    drains = options.drain_parallelism_max - _drain_count(in_progress)
    atomic, single = defaultdict(list), []
    for removal in sorted(removals, key=lambda removal: bool(removal.pods)):
        if removal.group in atomic_groups:
            atomic[removal.group].append(removal)
        else:
            single.append([removal])
    chosen: list[NodeRemoval] = []
    if any(removal.is_ordered and removal.pods for removal in in_progress):
        drains = 0
    for batch in (*atomic.values(), *single):
        needed = _drain_count(batch)
        if batch[0].is_ordered and drains < options.drain_parallelism_max:
            continue
        has_budget = total > 0 and (drains > 0 or not needed)
        fits = len(batch) <= total and needed <= max(drains, 0)
        if fits or (has_budget and not chosen):
            chosen += batch
            total -= len(batch)
            drains = 0 if batch[0].is_ordered else drains - needed
    return chosen


def _drain_count(removals: Sequence[NodeRemoval]) -> int:
    return sum(bool(removal.pods) for removal in removals)
