"""Chooses and words the few changes that are worth offering for a pod."""

from collections.abc import Iterator
from typing import Final

from springtide.apps.why.report import Advice, ChangeReport, PodWhy
from springtide.base.formatting import pluralize
from springtide.engine.explain.changes import ChangeKind, ObstacleKind

ADVICE_MAX: Final = 3
OTHER: Final = "Other"
ADD_NODES: Final = "AddNodes"
_OF_POOLS: Final = {ChangeKind.ADD_NODE, ChangeKind.RAISE_MAX_SIZE}
_ON_ONE_NODE: Final = {
    ChangeKind.RESTORE_NODE,
    ChangeKind.MOVE_PODS,
    ChangeKind.FREE_PODS,
    ChangeKind.RELEASE_DEVICES,
}


def pod_advice(entry: PodWhy, *, is_partial: bool = False) -> Iterator[Advice]:
    """Yield the first change of each kind. A `remedy` is needed whatever else changes.

    A change to one node `is_partial` help for a job with more pods to place.
    """
    if entry.remedy:
        yield Advice(kind=OTHER, text=entry.remedy)
        return
    if (obstacle := entry.obstacle) and _OF_POOLS.isdisjoint(item.kind for item in entry.changes):
        if obstacle.limit and not entry.changes:
            yield Advice(kind=OTHER, text=f"Remove what keeps {obstacle.group} from growing.")
        elif obstacle.kind is ObstacleKind.TOO_SMALL:
            yield Advice(
                kind=ADD_NODES, text=f"Add a pool whose nodes have more {obstacle.resource}."
            )
        elif obstacle.kind is ObstacleKind.NOT_OFFERED and obstacle.resource and not entry.changes:
            text = f"Make the nodes advertise {obstacle.resource}, or remove that request."
            yield Advice(kind=OTHER, text=text)
        elif obstacle.kind is ObstacleKind.SELECTOR:
            yield Advice(
                kind=ADD_NODES, text="Correct the selector, or add a pool that matches it."
            )
    seen = set()
    for change in entry.changes:
        if change.kind not in seen:
            seen.add(change.kind)
            text = _describe(change)
            if is_partial and change.kind in _ON_ONE_NODE:
                text = f"for one pod, {text}"
            yield Advice(kind=change.kind.value, text=sentence(text), command=change.command)


def _describe(change: ChangeReport) -> str:
    if change.kind is ChangeKind.MOVE_PODS:
        pods = change.pods[0] if len(change.pods) == 1 else pluralize(len(change.pods), "pod")
        return f"move {pods}"
    return "uncordon a node" if change.command else change.text


def sentence(clause: str) -> str:
    """Return a clause as a sentence. A name at its start keeps its case."""
    word = clause.partition(" ")[0].rstrip(",")
    text = clause[0].upper() + clause[1:] if word.isalpha() else clause
    return f"{text.rstrip('.')}."
