"""Suggests tolerations, or nodes to restore.

Taints that reflect node conditions should not be tolerated, so for those the suggestion is to fix
or uncordon the node.
"""

from collections.abc import Iterable, Iterator
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.taints import (
    SCHEDULER_TAINT,
    Taint,
    Toleration,
    format_taint,
)
from springtide.engine.explain.changes import ChangeKind, SuggestedChange
from springtide.engine.explain.trial import PodTrial
from springtide.engine.scaleup.causes import untolerated
from springtide.engine.scheduler.framework.node_unschedulable import UNSCHEDULABLE
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.engine.templates.sanitize import is_condition_taint
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.resources import lookup

_ALL: Final = Toleration(operator="Exists")

Missing = frozenset[Taint]
_CONDITIONS: Final = {
    UNSCHEDULABLE.key: "cordoned",
    "node.kubernetes.io/not-ready": "not ready",
    "node.kubernetes.io/unreachable": "unreachable",
    "node.kubernetes.io/disk-pressure": "short of disk space (DiskPressure)",
    "node.kubernetes.io/memory-pressure": "short of memory (MemoryPressure)",
}


class _TaintGroup(msgspec.Struct, frozen=True):
    """Rows that share the same untolerated taints."""

    missing: Missing
    rows: list[int]


def suggest_tolerations(pod: Pod, trial: PodTrial) -> Iterator[SuggestedChange]:
    """Yield the smallest set of tolerations that helps, and the easiest node to restore."""
    groups = _taint_groups(pod, trial)
    for is_condition in (False, True):
        changes = (
            _change(pod, group, trial)
            for group in groups
            if _has_condition_taint(group.missing) is is_condition
        )
        change = next((item for item in changes if item is not None), None)
        if change is not None:
            yield change


def _taint_groups(pod: Pod, trial: PodTrial) -> list[_TaintGroup]:
    """Group otherwise feasible rows by untolerated taints, fewest first."""
    by_taints: dict[Missing, list[int]] = {}
    ledger = trial.tables.ledger
    rows = trial.candidates(tolerating_all(pod))
    kinds = zip(ledger.taintset[rows].tolist(), ledger.unschedulable[rows].tolist(), strict=True)
    known: dict[tuple[int, bool], Missing] = {}
    for row, kind in zip(rows.tolist(), kinds, strict=True):
        if kind not in known:
            known[kind] = missing_tolerations(pod, ledger.nodes[row])
        by_taints.setdefault(known[kind], []).append(row)
    groups = [_TaintGroup(missing, rows) for missing, rows in by_taints.items() if missing]
    return sorted(groups, key=lambda group: (_is_mixed(group.missing), len(group.missing)))


def missing_tolerations(pod: Pod, node: Node) -> Missing:
    """Return the taints that keep a pod off a node; a cordon counts as one."""
    cordon = replace(node, taints=(UNSCHEDULABLE,)) if node.is_unschedulable else None
    tolerations = pod.spec.tolerations
    missing = untolerated(node, tolerations)
    return frozenset((*missing, *(untolerated(cordon, tolerations) if cordon else ())))


def _has_condition_taint(missing: Missing) -> bool:
    return any(map(is_condition_taint, missing))


def _is_mixed(missing: Missing) -> bool:
    """Return whether a restored node would still have a taint that the pod does not tolerate."""
    return _has_condition_taint(missing) and not all(map(is_condition_taint, missing))


def tolerating_all(pod: Pod) -> Pod:
    return _with_tolerations(pod, (_ALL,))


def _with_tolerations(pod: Pod, more: tuple[Toleration, ...]) -> Pod:
    spec = replace(pod.spec, tolerations=(*pod.spec.tolerations, *more))
    return replace(pod, spec=spec)


def _change(pod: Pod, group: _TaintGroup, trial: PodTrial) -> SuggestedChange | None:
    taints = sorted(group.missing, key=lambda taint: (taint.key, taint.value, taint.effect))
    changed = _with_tolerations(pod, tuple(map(_toleration, taints)))
    names = " and ".join(map(format_taint, taints))
    text = f"tolerate the taint {names}"
    owner = next((taint.value for taint in taints if taint.key == SCHEDULER_TAINT), "")
    if owner not in {"", pod.spec.scheduler_name}:
        text += f", and set schedulerName to {owner}"
    row = next((row for row in group.rows if trial.fits_row(changed, row)), None)
    if row is None:
        return None
    is_condition = _has_condition_taint(group.missing)
    node = trial.name(row)
    return SuggestedChange(
        kind=ChangeKind.RESTORE_NODE if is_condition else ChangeKind.ADD_TOLERATION,
        text=_restore_message(node, taints) if is_condition else text,
        subject=node if is_condition else names,
        node=node,
        pod=changed,
        size=float(len(taints)),
        is_intended=_is_meant_for(pod, trial.tables.ledger.nodes[row]),
        is_compound=_is_mixed(group.missing),
        command=("kubectl", "uncordon", node) if _is_cordon(taints) else (),
    )


def _is_meant_for(pod: Pod, node: Node) -> bool:
    """Return whether a pod selects its nodes, or requests the devices that this one has."""
    spec = pod.spec
    if spec.node_selector or spec.required_node_terms or spec.device_claims:
        return True
    return any("/" in name and lookup(node.allocatable, name) for name in pod_requests(spec))


def _is_cordon(taints: list[Taint]) -> bool:
    return all(taint.key == UNSCHEDULABLE.key for taint in taints)


def _restore_message(node: str, taints: list[Taint]) -> str:
    if _is_cordon(taints):
        return f"uncordon node {node}"
    return f"restore node {node}, which is {describe_condition(taints)}"


def describe_condition(taints: Iterable[Taint]) -> str:
    """Return what taints say about a node's state, such as `unreachable`."""
    states = {_CONDITIONS.get(taint.key) or f"tainted {format_taint(taint)}" for taint in taints}
    return " and ".join(sorted(states))


def _toleration(taint: Taint) -> Toleration:
    return Toleration(key=taint.key, operator="Equal", value=taint.value, effect=taint.effect)
