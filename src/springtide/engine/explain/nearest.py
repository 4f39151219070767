"""Finds the obstacle that decides for a pod: that of the nodes which come nearest to taking it."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Final

import msgspec
import numpy as np
from msgspec.structs import replace

from springtide.base.resource_names import is_extended_resource
from springtide.engine.devices.reasons import NODE_UNREGISTERED
from springtide.engine.devices.reducible_requests import edit_containers, without_resources
from springtide.engine.devices.rejections import HAMI_NODE, NEEDS_STOCK_PLUGIN
from springtide.engine.explain.changes import ObstacleKind
from springtide.engine.explain.tolerations import missing_tolerations, tolerating_all
from springtide.engine.explain.trial import PodTrial
from springtide.engine.placement.account import Account
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaleup.device_causes import DeviceCauses, pool_and_type
from springtide.engine.templates.sanitize import is_condition_taint
from springtide.model.accelerators import accelerator_family, is_device_count
from springtide.model.ledger import Ledger
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

if TYPE_CHECKING:
    from springtide.engine.scheduler.dra.evaluator import Shortfall

_TAINT_RULES: Final = frozenset({"TaintToleration", "NodeUnschedulable"})
_SELECTOR_RULES: Final = frozenset({"NodeAffinity", "NodeName", ""})


_RANKS: Final = {kind: rank for rank, kind in enumerate(ObstacleKind)}
UNSUITABLE: Final = frozenset(
    {
        ObstacleKind.WRONG_DEVICES,
        ObstacleKind.TOO_SMALL,
        ObstacleKind.NOT_OFFERED,
        ObstacleKind.SELECTOR,
    }
)
"""Such nodes are of the wrong kind, whatever their state."""
_LASTING: Final = UNSUITABLE | {ObstacleKind.CONSTRAINT}
"""Neither a repair nor the end of other pods removes such an obstacle."""
_ABOUT_ALL_NODES: Final = frozenset({ObstacleKind.NOT_OFFERED, ObstacleKind.SELECTOR})
"""These obstacles read "no node has", which any node can disprove."""


class RejectedRows(msgspec.Struct, frozen=True, kw_only=True):
    """Rows with the same rejection and kind of obstacle. `resources` are those that are short.

    A broken, unavailable or tainted node `is_bystander` if mending that would not be enough. It
    is filed under the obstacle that would remain. `hidden` is what a pod would meet next.
    """

    kind: ObstacleKind
    rejection: Rejection
    rows: Sequence[int]
    resources: tuple[str, ...] = ()
    is_bystander: bool = False
    hidden: RejectedRows | None = None


def rejected_rows(
    pod: Pod, trial: PodTrial, causes: DeviceCauses, *, is_complete: bool = True
) -> list[RejectedRows]:
    """Return the rows that reject a pod, the nearest first.

    Unless the list `is_complete`, it may lack rows that cannot decide.
    """
    items, tainted = [], []
    for item in _behind_faults(pod, trial, causes):
        if item.kind is ObstacleKind.TAINT:
            tainted.append(item)
        else:
            items.append(item)
    # Looking behind taints takes a second pass of all filters, and a full node is nearer anyway.
    kinds = {item.kind for item in items if item.rows}
    is_decided = ObstacleKind.IN_USE in kinds and ObstacleKind.CONFLICT not in kinds
    if tainted and (is_complete or not is_decided):
        items += _behind_taints(pod, tainted, trial, causes)
    return sorted((item for item in items if item.rows), key=lambda item: _RANKS[item.kind])


def nearest_rows(items: Sequence[RejectedRows]) -> list[RejectedRows]:
    """Return those of the `rejected_rows` that decide, which are all of one kind."""
    deciding = [item for item in items if not item.is_bystander]
    if not deciding or deciding[0].kind in _ABOUT_ALL_NODES:
        deciding = list(items)
    nearest = [item for item in deciding if item.kind is deciding[0].kind]
    # A node that takes the pod once it is mended is nearer than one that is also full.
    return [item for item in nearest if item.hidden is None] or nearest


def _behind_faults(pod: Pod, trial: PodTrial, causes: DeviceCauses) -> Iterator[RejectedRows]:
    """Classify the rows. A faulty one is judged by the filters that missing devices hide."""
    items = [item for item in _classified(pod, trial, causes) if item.rows]
    for item in items:
        if item.kind is not ObstacleKind.DEVICE_FAULT:
            yield item
        elif item.resources:
            others = _classified(_without_devices(pod, item.resources[0], trial), trial, causes)
            for rows, hidden in _split(item.rows, others):
                if hidden and hidden.kind in _LASTING:
                    yield replace(hidden, is_bystander=True)
                else:
                    yield replace(item, rows=rows, hidden=hidden)
        else:
            yield from _unregistered(item, items, trial.tables.ledger)


def _unregistered(
    item: RejectedRows, items: Sequence[RejectedRows], ledger: Ledger
) -> Iterator[RejectedRows]:
    """Judge nodes without registered devices by their peers. They have passed the other filters."""
    unsuitable = set[tuple[str, str]]()
    for other in items:
        if other.kind is ObstacleKind.WRONG_DEVICES:
            unsuitable.update(pool_and_type(ledger.nodes[row]) for row in other.rows)
    faulty = []
    for row in item.rows:
        key = pool_and_type(ledger.nodes[row])
        if any(key) and key in unsuitable:
            yield replace(item, kind=ObstacleKind.WRONG_DEVICES, rows=[row], is_bystander=True)
        else:
            faulty.append(row)
    yield replace(item, rows=faulty)


def _behind_taints(
    pod: Pod, tainted: Sequence[RejectedRows], trial: PodTrial, causes: DeviceCauses
) -> Iterator[RejectedRows]:
    """Judge tainted rows by the other filters. Taints are checked first, and hide those."""
    others = list(_behind_faults(tolerating_all(pod), trial, causes))
    for item in tainted:
        for rows, hidden in _split(item.rows, others):
            if hidden and hidden.kind in _LASTING:
                yield replace(hidden, is_bystander=True)
            else:
                yield from _by_taints(pod, replace(item, rows=rows, hidden=hidden), trial)


def _by_taints(pod: Pod, item: RejectedRows, trial: PodTrial) -> Iterator[RejectedRows]:
    ledger, by_taints = trial.tables.ledger, defaultdict(list)
    taintsets, cordons = ledger.taintset.tolist(), ledger.unschedulable.tolist()
    for row in item.rows:
        by_taints[taintsets[row], cordons[row]].append(row)
    is_faulty = item.hidden is not None and item.hidden.kind is ObstacleKind.DEVICE_FAULT
    for rows in by_taints.values():
        missing = missing_tolerations(pod, ledger.nodes[rows[0]])
        if all(map(is_condition_taint, missing)):
            yield replace(item, kind=ObstacleKind.UNAVAILABLE, rows=rows)
        else:
            is_broken = is_faulty or any(map(is_condition_taint, missing))
            yield replace(item, rows=rows, is_bystander=is_broken)


def _split(
    rows: Sequence[int], others: Iterable[RejectedRows]
) -> Iterator[tuple[Sequence[int], RejectedRows | None]]:
    """Split rows by the item of `others` that has them. Those in none come last, with None."""
    remaining = set(rows)
    for other in others:
        if shared := sorted(remaining.intersection(other.rows)):
            remaining.difference_update(shared)
            yield shared, replace(other, rows=shared)
    yield sorted(remaining), None


def _without_devices(pod: Pod, resource: str, trial: PodTrial) -> Pod:
    """Return the pod without its request for a resource, and for shares of those devices."""
    names = {resource}
    for family in trial.tables.families.values():
        if resource in family.resource_names():
            names |= family.resource_names()
    return edit_containers(pod, lambda container: without_resources(container, *names))


def _classified(pod: Pod, trial: PodTrial, causes: DeviceCauses) -> Iterator[RejectedRows]:
    tables, pod_class = trial.tables, trial.class_of(pod)
    account, unallocated = Account(tables, pod_class), tables.framework.dra_plugin.rejection
    for rejection, rows in trial.rejections(pod).items():
        is_short = rejection.rule == "NodeResourcesFit" and rejection.short_resources
        if rejection == pod_class.rejection or not (is_short or rejection == unallocated):
            kind = _kind(rejection, rows, pod_class, tables, causes)
            yield RejectedRows(kind=kind, rejection=rejection, rows=rows)
            continue
        # Claims are filtered last, so a node that is short of CPU may lack DRA devices too.
        for shortfall, own in account.shortfalls(rows).items():
            item = RejectedRows(kind=ObstacleKind.CONSTRAINT, rejection=rejection, rows=own)
            if shortfall and shortfall.has_none:
                missing = tuple({shortfall.resource}.intersection(account.requested))
                item = replace(item, rejection=unallocated, resources=missing)
                yield from _without_published_devices(item, causes)
            elif shortfall and shortfall.resource in account.requested:
                yield from _shortages(account, item, causes, shortfall.resource)
            elif shortfall and (shortfall.is_lasting or not is_short):
                yield replace(item, kind=_shortfall_kind(shortfall), rejection=unallocated)
            elif is_short:
                yield from _shortages(account, item, causes)
            else:
                yield item


def _kind(
    rejection: Rejection,
    rows: Sequence[int],
    pod_class: PodClass,
    tables: ClassTables,
    causes: DeviceCauses,
) -> ObstacleKind:
    if rejection == pod_class.rejection:
        return ObstacleKind.INVALID
    if rejection.rule in _TAINT_RULES:
        return ObstacleKind.TAINT
    if rejection.rule in _SELECTOR_RULES:
        return ObstacleKind.SELECTOR
    if NODE_UNREGISTERED in rejection.text:
        has_fault = causes.describe(rejection, rows)
        return ObstacleKind.DEVICE_FAULT if has_fault else ObstacleKind.NOT_OFFERED
    device_rules = {*tables.families, HAMI_NODE.rule, NEEDS_STOCK_PLUGIN.rule}
    if rejection.rule in device_rules and rejection.is_unresolvable:
        return ObstacleKind.WRONG_DEVICES
    return ObstacleKind.CONSTRAINT if rejection.is_unresolvable else ObstacleKind.CONFLICT


def _shortfall_kind(shortfall: Shortfall) -> ObstacleKind:
    if not shortfall.is_lasting:
        return ObstacleKind.CONFLICT
    return ObstacleKind.DEVICE_FAULT if shortfall.is_tainted else ObstacleKind.WRONG_DEVICES


def _without_published_devices(item: RejectedRows, causes: DeviceCauses) -> Iterator[RejectedRows]:
    """Tell the nodes whose DRA driver is down from those that have no such devices."""
    faulty = [row for row in item.rows if row in causes.unpublished]
    others = [row for row in item.rows if row not in causes.unpublished]
    yield replace(item, kind=ObstacleKind.DEVICE_FAULT, rows=faulty, resources=())
    yield replace(item, kind=ObstacleKind.NOT_OFFERED, rows=others)


def _shortages(
    account: Account, rejected: RejectedRows, causes: DeviceCauses, from_dra: str = ""
) -> Iterator[RejectedRows]:
    """File each row under the shortage that is hardest to mend. All lack the resource `from_dra`."""
    requested, rows = account.requested, rejected.rows
    resources = sorted({*rejected.rejection.short_resources, from_dra} - {""}, key=devices_first)
    # 1. Find what each node would offer in good repair.
    all_rows, offered, repaired = np.array(rows, np.intp), {}, {}
    for name in resources:
        offered[name] = account.allocatable(name, all_rows)
        repaired[name] = offered[name].copy()
        faults = causes.faults(name) if accelerator_family(name) and name != from_dra else {}
        for index in np.flatnonzero(np.isin(all_rows, list(faults))).tolist():
            # Devices of an unknown number may be enough.
            repaired[name][index] = causes.repaired_size(rows[index], name) or requested[name]
    is_faulty = np.any([offered[name] < repaired[name] for name in resources], axis=0)
    # 2. Test the kinds from the farthest to the nearest.
    needed = {name: requested.get(name, 1) for name in resources}
    tests = [(ObstacleKind.NOT_OFFERED, name, repaired[name] == 0) for name in resources]
    tests += [(ObstacleKind.TOO_SMALL, name, repaired[name] < needed[name]) for name in resources]
    tests += [(ObstacleKind.DEVICE_FAULT, name, offered[name] < needed[name]) for name in resources]
    remains = np.ones(len(rows), np.bool_)
    for kind, name, is_short in tests:
        short = remains & is_short
        if not short.any():
            continue
        remains &= ~short
        item = replace(rejected, kind=kind, resources=(name,))
        is_bystander = is_faulty & (kind is not ObstacleKind.DEVICE_FAULT)
        yield replace(item, rows=all_rows[short & ~is_bystander].tolist())
        yield replace(item, rows=all_rows[short & is_bystander].tolist(), is_bystander=True)
    in_use = all_rows[remains].tolist()
    yield replace(rejected, kind=ObstacleKind.IN_USE, rows=in_use, resources=tuple(resources))


def devices_first(resource: str) -> tuple[bool, bool, str]:
    """Return a sort key: accelerators, then other devices, then CPU and memory."""
    return not is_device_count(resource), not is_extended_resource(resource), resource
