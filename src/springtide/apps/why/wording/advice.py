"""Chooses and words the few changes that are worth offering for a pod."""

from collections.abc import Iterator, Sequence
from typing import Final

from springtide.apps.why.report import Advice, ChangeReport, ObstacleReport, PodWhy, WastedDevices
from springtide.base.formatting import pluralize
from springtide.engine.explain.changes import ChangeKind, ObstacleKind

ADVICE_MAX: Final = 3
CHECKED_JOBS_MAX: Final = 3
"""Up to this many jobs get advice that is checked by planning again."""
OTHER: Final = "Other"
ADD_NODES: Final = "AddNodes"
FREE_WASTED: Final = "FreeWastedDevices"
_OF_POOLS: Final = {ChangeKind.ADD_NODE, ChangeKind.RAISE_MAX_SIZE}
WAIT: Final = Advice(kind=ADD_NODES, text="Wait for other jobs to end, or add nodes that fit it.")
_STOPPING: Final = {ChangeKind.FREE_PODS, ChangeKind.RELEASE_DEVICES}
_FOR_ONE_POD: Final = {
    ChangeKind.RAISE_MAX_SIZE,
    ChangeKind.RESTORE_NODE,
    ChangeKind.MOVE_PODS,
    ChangeKind.FREE_PODS,
    ChangeKind.RELEASE_DEVICES,
    ChangeKind.SHARE_DEVICES,
}


def pod_advice(
    entry: PodWhy,
    changes: Sequence[ChangeReport] | None = None,
    *,
    is_partial: bool = False,
    is_contested: bool = False,
) -> Iterator[Advice]:
    """Yield the first of each kind of its `changes`, by default of all. A `remedy` is needed whatever else changes.

    A change to one node, or one more node, `is_partial` help for a job with more pods to place.
    Its room `is_contested` if other pending pods may want it.
    """
    # As for a job, only a step that is overdue comes before wasted devices.
    if entry.remedy and entry.overdue:
        yield Advice(kind=OTHER, text=entry.remedy)
    if entry.wasted:
        yield Advice(kind=FREE_WASTED, text=entry.wasted.text)
    if entry.remedy and not entry.overdue:
        yield Advice(kind=OTHER, text=entry.remedy)
    if entry.remedy:
        return
    if pool := _pool_advice(entry):
        yield pool
    seen = set()
    for change in entry.changes if changes is None else changes:
        # Node affinity and pod affinity share a kind.
        key = change.kind, bool(change.pool)
        if key not in seen and not repeats(change, entry.wasted):
            seen.add(key)
            text = _describe(change)
            if is_partial and change.kind in _FOR_ONE_POD:
                text = f"for one pod, {text}"
            elif is_contested and change.kind in _FOR_ONE_POD:
                text += "; another pending pod may take that room first"
                is_contested = False
            yield Advice(kind=change.kind.value, text=sentence(text), command=change.command)


def wait_for_nodes(count: int) -> str:
    nodes = "node" if count == 1 else f"{count} nodes"
    return f"Wait for the {nodes} that the autoscaler has requested."


def repeats(change: ChangeReport, wasted: WastedDevices | None) -> bool:
    """Return whether a change only stops pods that the advice on wasted devices has stopped."""
    if wasted is None or change.kind not in _STOPPING:
        return False
    return set(change.pods) <= set(wasted.pods)


def _pool_advice(entry: PodWhy) -> Advice | None:
    """Return what to do about the pools, if no known one can add a node for the pod."""
    obstacle, kinds = entry.obstacle, {item.kind for item in entry.changes}
    if obstacle is None or kinds & _OF_POOLS:
        return None
    if obstacle.limit and not kinds:
        return Advice(kind=OTHER, text=f"Remove what keeps {obstacle.group} from growing.")
    if obstacle.kind in {ObstacleKind.IN_USE, ObstacleKind.CONFLICT}:
        # To leave a pool does not end its shortage, so that is not the first advice.
        return WAIT if entry.changes and entry.changes[0].pool else None
    return _for_unsuitable_nodes(obstacle, entry.changes)


def _for_unsuitable_nodes(
    obstacle: ObstacleReport, changes: Sequence[ChangeReport]
) -> Advice | None:
    # A pod that selects its pool would not select a new one.
    if obstacle.kind is ObstacleKind.TOO_SMALL and not any(item.pool for item in changes):
        return Advice(
            kind=ADD_NODES, text=f"Add a node group whose nodes have more {obstacle.resource}."
        )
    if obstacle.kind is ObstacleKind.NOT_OFFERED and obstacle.resource and not changes:
        text = f"Make the nodes advertise {obstacle.resource}, or remove that request."
        return Advice(kind=OTHER, text=text)
    if obstacle.kind is ObstacleKind.SELECTOR:
        return Advice(
            kind=ADD_NODES, text="Correct the selector, or add a node group that matches it."
        )
    return None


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
