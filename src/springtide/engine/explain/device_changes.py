"""Suggests repairing a node's devices, or requesting them under the name that nodes offer."""

from collections.abc import Iterator, Mapping, Sequence
from difflib import get_close_matches
from functools import partial
from itertools import islice
from typing import Final

from msgspec.structs import replace

from springtide.base.quantity import from_int
from springtide.base.taints import format_taint
from springtide.engine.devices.reducible_requests import edit_containers, with_quantity
from springtide.engine.explain.changes import ChangeKind, SuggestedChange
from springtide.engine.explain.tolerations import missing_tolerations, tolerating_all
from springtide.engine.explain.trial import PodTrial, swap_node
from springtide.engine.scaleup.device_causes import DeviceCauses, short_accelerators
from springtide.engine.templates.sanitize import is_condition_taint
from springtide.model.accelerators import accelerator_family
from springtide.model.overlay import Overlay
from springtide.model.pod import Container, Pod
from springtide.model.rejection import Rejection
from springtide.model.resources import Resources, lookup

REPAIRED_NODES_MAX: Final = 20
"""How many faulty nodes are tried."""
SUBSTITUTES_MAX: Final = 3
SIMILARITY_MIN: Final = 0.88
"""High, because the vendor's domain is most of a name."""


def suggest_device_changes(
    pod: Pod, trial: PodTrial, causes: DeviceCauses, overlay: Overlay
) -> Iterator[SuggestedChange]:
    """Yield one repair and the substitute resources that make the pod fit."""
    repairs = list(suggest_repairs(pod, trial, causes, overlay))
    yield from repairs or _repairs_behind_taints(pod, trial, causes, overlay)
    for resource, rows in _rows_short_of_one_resource(trial.rejections(pod)).items():
        switches = (
            _switch(pod, resource, name, trial) for name in causes.substitutes(resource, rows)
        )
        yield from islice(filter(None, switches), SUBSTITUTES_MAX)
    for names in _misspellings(pod, trial):
        if change := _switch(pod, *names, trial):
            yield replace(change, is_intended=True)


def suggest_repairs(
    pod: Pod, trial: PodTrial, causes: DeviceCauses, overlay: Overlay
) -> Iterator[SuggestedChange]:
    """Yield, for each resource, one repair that makes the pod fit."""
    for resource, rows in _rows_short_of_one_resource(trial.rejections(pod)).items():
        faults = causes.faults(resource)
        faulty = (row for row in rows if row in faults and faults[row].repair)
        repairs = (
            _repair(pod, resource, row, causes, trial=trial, overlay=overlay)
            for row in islice(faulty, REPAIRED_NODES_MAX)
        )
        yield from islice(filter(None, repairs), 1)


def _repairs_behind_taints(
    pod: Pod, trial: PodTrial, causes: DeviceCauses, overlay: Overlay
) -> Iterator[SuggestedChange]:
    """Yield one repair that makes the pod fit if it also tolerates the node's taints."""
    tolerant = tolerating_all(pod)
    for resource in filter(accelerator_family, dict(trial.class_of(pod).amounts)):
        if not causes.faults(resource):
            continue
        for change in suggest_repairs(tolerant, trial, causes, overlay):
            row = overlay.ledger.rows[change.node]
            missing = missing_tolerations(pod, overlay.ledger.nodes[row])
            if not missing or any(map(is_condition_taint, missing)):
                continue
            fault = causes.faults(resource).get(row)
            tolerate = f"tolerate the taint {' and '.join(sorted(map(format_taint, missing)))}"
            text = f"{tolerate}, and {change.text}"
            if fault and fault.repelled and missing == set(fault.repelled.taints):
                text = f"{tolerate} in the pod and in DaemonSet {fault.repelled.daemon_set}"
            yield replace(change, text=text, is_compound=True)
            return


def _misspellings(pod: Pod, trial: PodTrial) -> Iterator[tuple[str, str]]:
    """Yield each requested resource that no node has, with the vendor's resource that it resembles."""
    known = {name for family in trial.tables.families.values() for name in family.resource_names()}
    resources, amounts = trial.tables.ledger.resources, dict(trial.class_of(pod).amounts)
    for name in amounts:
        domain, slash, _ = name.partition("/")
        index = resources.find(name)
        if name in known or not slash or (index is not None and resources.allocatable[index].any()):
            continue
        unused = sorted(other for other in known - amounts.keys() if other.startswith(f"{domain}/"))
        for match in get_close_matches(name, unused, n=1, cutoff=SIMILARITY_MIN):
            yield name, match


def _rows_short_of_one_resource(
    rejections: Mapping[Rejection, Sequence[int]],
) -> dict[str, list[int]]:
    rows: dict[str, list[int]] = {}
    for rejection, rejected in rejections.items():
        for resource in short_accelerators(rejection) if len(rejection.reasons) == 1 else ():
            rows.setdefault(resource, []).extend(rejected)
    return rows


def _repair(
    pod: Pod, resource: str, row: int, causes: DeviceCauses, *, trial: PodTrial, overlay: Overlay
) -> SuggestedChange | None:
    ledger = overlay.ledger
    node, resources = ledger.nodes[row], ledger.resources
    index = resources.find(resource)
    used = 0 if index is None else int(resources.used[index, row])
    needed = used + dict(trial.class_of(pod).amounts)[resource]
    fault, capacity = causes.faults(resource)[row], causes.repaired_size(row, resource)
    if 0 < capacity < needed:
        return None
    allocatable = with_quantity(node.allocatable, resource, from_int(needed))
    with overlay.trial():
        swap_node(overlay, row, replace(node, allocatable=allocatable), ledger.inventories_at(row))
        if not trial.fits_row(pod, row):
            return None
    text = fault.repair
    if not (capacity or fault.repelled):
        text += f", so that it offers {needed} {resource}"
    return SuggestedChange(
        kind=ChangeKind.RESTORE_NODE,
        text=text,
        subject=node.name,
        node=node.name,
    )


def _switch(pod: Pod, resource: str, substitute: str, trial: PodTrial) -> SuggestedChange | None:
    changed = edit_containers(pod, partial(_renamed_in, old=resource, new=substitute))
    row = trial.row(changed)
    if row is None:
        return None
    return SuggestedChange(
        kind=ChangeKind.SWITCH_RESOURCE,
        text=f"request {substitute} instead of {resource}",
        subject=resource,
        before=resource,
        after=substitute,
        node=trial.name(row),
        pod=changed,
    )


def _renamed_in(container: Container, *, old: str, new: str) -> Container:
    def renamed(resources: Resources) -> Resources:
        quantity = lookup(resources, old)
        if quantity is None:
            return resources
        return with_quantity(tuple(pair for pair in resources if pair[0] != old), new, quantity)

    return replace(
        container, requests=renamed(container.requests), limits=renamed(container.limits)
    )
