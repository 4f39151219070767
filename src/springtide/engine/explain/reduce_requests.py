"""Suggests smaller requests for devices, device memory, cores or node resources.

Each suggestion is the largest amount that fits. This assumes that a smaller request never fits
worse, which may not hold if several containers request devices.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final, assert_never

import numpy as np
import numpy.typing as npt
from msgspec.structs import replace

from springtide.base.quantity import NANO, Quantity
from springtide.base.resource_names import CPU, PODS, is_extended_resource
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.devices.reducible_requests import (
    ReducibleKind,
    ReducibleRequest,
    edit_containers,
    reduce_request,
    with_quantity,
)
from springtide.engine.devices.stock_plugins import is_stock_only
from springtide.engine.explain.changes import ChangeKind, SuggestedChange
from springtide.engine.explain.trial import PodTrial
from springtide.engine.placement.account import Account
from springtide.engine.placement.admission import admit_pod
from springtide.model.columns import sorted_unique
from springtide.model.device_columns import DeviceColumns
from springtide.model.ledger import Ledger
from springtide.model.pod import Container, Pod
from springtide.model.rejection import Rejection
from springtide.model.resources import Resources, amount, format_amount, is_bytes, lookup

Fits = Callable[[int], bool]

_MIB: Final = 2**20
_PERCENT: Final = 100
_DEVICES_MAX: Final = 32

Amounts = npt.NDArray[np.int32] | npt.NDArray[np.int64]


def suggest_reductions(pod: Pod, trial: PodTrial) -> Iterator[SuggestedChange]:
    """Yield a change for each request whose reduction makes the pod fit."""
    for change in _reductions(pod, trial):
        assert change.pod is not None
        pairs = zip(named_containers(pod), named_containers(change.pod), strict=True)
        edited = [
            name
            for (name, before), (_, after) in pairs
            if lookup(before.requests, change.subject) != lookup(after.requests, change.subject)
        ]
        if len(edited) == 1 and len(named_containers(pod)) > 1:
            yield replace(change, text=f"{change.text} in {edited[0]}")
        else:
            yield change


def named_containers(pod: Pod) -> list[tuple[str, Container]]:
    """Return each container with its name in a sentence, such as `init container download`."""
    named = [(f"init container {item.name}", item) for item in pod.spec.init_containers]
    return named + [(f"container {item.name}", item) for item in pod.spec.containers]


def _reductions(pod: Pod, trial: PodTrial) -> Iterator[SuggestedChange]:
    families, containers = trial.tables.families, (*pod.spec.init_containers, *pod.spec.containers)
    declared = {name for each in containers for name, _ in (*each.requests, *each.limits)}
    for family in families.values():
        if declared.isdisjoint(family.resource_names()):
            continue
        for request in family.reducible_requests(pod):
            changes = list(_reduce_device_request(pod, family, request, trial))
            yield from changes or _share_by_memory(pod, family, request, trial)
    managed = {name for family in families.values() for name in family.resource_names()}
    for name in _requested_names(pod):
        if name not in managed and name != PODS:
            yield from _reduce_node_request(pod, name, trial)


def _reduce_device_request(
    pod: Pod, family: DeviceFamily, request: ReducibleRequest, trial: PodTrial
) -> Iterator[SuggestedChange]:
    def fits(amount: int) -> bool:
        changed = _readmit(reduce_request(pod, request, amount), trial)
        return changed is not None and trial.fits(changed)

    value = _largest(request, fits, _free_of_devices(family.name, request, trial.tables.ledger))
    changed = None if value is None else _readmit(reduce_request(pod, request, value), trial)
    if value is not None and changed is not None:
        formatted = str(request.requested), str(value)
        yield _change(request.resource, (request.requested, value), formatted, changed, trial)


def _share_by_memory(
    pod: Pod, family: DeviceFamily, percentage: ReducibleRequest, trial: PodTrial
) -> Iterator[SuggestedChange]:
    """Replace a whole device by an amount of memory, for schedulers that manage no percentages."""
    columns = trial.tables.ledger.devices.get(family.name)
    if not percentage.overridden_by or percentage.requested != _PERCENT or columns is None:
        return
    memory = ReducibleRequest(
        kind=ReducibleKind.MEMORY,
        resource=percentage.overridden_by,
        marker=percentage.marker,
        requested=columns.largest_mib,
        default=columns.largest_mib,
        whole_only=percentage.whole_only,
    )
    for change in _reduce_device_request(pod, family, memory, trial):
        text = f"request {change.subject}: {change.after} instead of a whole device"
        yield replace(change, text=text, before="")


def _largest(request: ReducibleRequest, fits: Fits, hints: Sequence[int]) -> int | None:
    # Search linearly: counts are small, and the valid ones need not be contiguous.
    if request.kind is ReducibleKind.DEVICES and request.requested <= _DEVICES_MAX:
        smaller = range(request.requested - 1, request.minimum - 1, -1)
        return next((count for count in smaller if fits(count)), None)
    return largest_fitting(request.minimum, request.requested, fits, hints=hints)


def _readmit(pod: Pod, trial: PodTrial) -> Pod | None:
    """Return the pod as admission would store it, None if it would be denied."""
    if not trial.class_of(pod).info.device_model.requires_hami:
        return pod
    if is_stock_only(pod):
        return None  # A privileged pod gets no share.
    result = admit_pod(pod, trial.tables.families)
    return None if isinstance(result, Rejection) else result


def _free_of_devices(family: str, request: ReducibleRequest, ledger: Ledger) -> list[int]:
    """Return the distinct free amounts on devices, in the request's unit."""
    columns = ledger.devices.get(family)
    if columns is None:
        return []
    return _distinct(_free(columns, request)[: ledger.count])


def _free(columns: DeviceColumns, request: ReducibleRequest) -> Amounts:
    total = columns.memory_total
    match request.kind:
        case ReducibleKind.MEMORY:
            return (total - columns.memory_used) // request.factor
        case ReducibleKind.MEMORY_PART:
            unused = (total - columns.memory_used).astype(np.int64)
            return unused * _PERCENT // np.maximum(total, 1)
        case ReducibleKind.CORES:
            return columns.cores_total - columns.cores_used
        case ReducibleKind.DEVICES:
            return columns.count
        case _:
            assert_never(request.kind)


def _distinct(amounts: Amounts) -> list[int]:
    values: list[int] = sorted_unique(amounts.ravel()).tolist()
    return values


def _reduce_node_request(pod: Pod, name: str, trial: PodTrial) -> Iterator[SuggestedChange]:
    largest = max(_requests(pod, name), key=lambda quantity: quantity.nano)
    step, requested = _step(name), amount(name, largest)
    high = -(-requested // step)

    def fits(steps: int) -> bool:
        return trial.fits(_capped(pod, name, steps * step))

    hints = _most_free(_capped(pod, name, step), name, step, trial)
    if is_extended_resource(name):
        value = largest_fitting(1, high, fits, hints=hints)
    else:
        # Only one filter reads such a request, so less of it helps only where nothing else is short.
        rejected = trial.rejections(pod).items()
        rows = [row for why, rows in rejected if why.short_resources == [name] for row in rows]
        most = min(_largest_free(pod, name, rows, trial) // step, high - 1)
        value = most if most > 0 and fits(most) else largest_fitting(1, most, fits, hints=hints)
    if value is None:
        return
    after = value * step
    # The owner looks for the amount as the manifest has it: 60G, not 58593750Ki.
    written = min(str(largest), format_amount(name, requested), key=len)
    formatted = written, format_amount(name, after)
    yield _change(name, (requested, after), formatted, _capped(pod, name, after), trial)


def _most_free(smallest: Pod, name: str, step: int, trial: PodTrial) -> Iterator[int]:
    """Yield the most that is free on a node that fits the pod with its smallest request."""
    yield _largest_free(smallest, name, trial.candidates(smallest).tolist(), trial) // step


def _largest_free(pod: Pod, name: str, rows: Sequence[int], trial: PodTrial) -> int:
    return int(Account(trial.tables, trial.class_of(pod)).free(name, rows).max(initial=0))


def _change(
    name: str, amounts: tuple[int, int], formatted: tuple[str, str], changed: Pod, trial: PodTrial
) -> SuggestedChange:
    """Build a change from (before, after) amounts and their formatted values."""
    row = trial.row(changed)
    assert row is not None, "an amount was found that fits"
    (requested, value), (before, after) = amounts, formatted
    return SuggestedChange(
        kind=ChangeKind.ASK_LESS,
        text=f"request {name}: {after} instead of {before}",
        subject=name,
        before=before,
        after=after,
        node=trial.name(row),
        pod=changed,
        size=(requested - value) / requested,
    )


# Node resources, in scheduler units, capped per container


def _step(name: str) -> int:
    """Return the search granularity of a resource."""
    return _MIB if is_bytes(name) else 1


def _requested_names(pod: Pod) -> list[str]:
    names = {name for name, _ in pod.spec.requests}
    for container in (*pod.spec.init_containers, *pod.spec.containers):
        names.update(name for name, _ in container.requests)
    return sorted(names)


def _requests(pod: Pod, name: str) -> Iterable[Quantity]:
    spec = pod.spec
    requested: list[Resources] = [spec.requests]
    requested += [container.requests for container in (*spec.init_containers, *spec.containers)]
    return (
        quantity for resources in requested if (quantity := lookup(resources, name)) is not None
    )


def _capped(pod: Pod, name: str, maximum: int) -> Pod:
    """Return the pod with every request for the resource capped at `maximum`."""
    quantity = Quantity(nano=maximum * (NANO // 1000 if name == CPU else NANO))

    def lower(resources: Resources) -> Resources:
        requested = lookup(resources, name)
        if requested is None or amount(name, requested) <= maximum:
            return resources
        return with_quantity(resources, name, quantity)

    def edit(container: Container) -> Container:
        return replace(container, requests=lower(container.requests))

    changed = edit_containers(pod, edit)
    return replace(changed, spec=replace(changed.spec, requests=lower(changed.spec.requests)))


def largest_fitting(
    minimum: int, requested: int, fits: Fits, *, hints: Iterable[int] = ()
) -> int | None:
    """Return the largest amount in [minimum, requested) that fits, or None.

    `fits` must be monotonic. `hints` are likely boundaries, such as free amounts; they shorten the
    binary search without changing its result.
    """
    if minimum >= requested or not fits(minimum):
        return None
    low, high = _bracket(minimum, requested, fits, sorted(set(hints)))
    if low + 1 < high and not fits(low + 1):
        return low
    while low + 1 < high:
        middle = (low + high) // 2
        low, high = (middle, high) if fits(middle) else (low, middle)
    return low


def _bracket(low: int, high: int, fits: Fits, hints: Sequence[int]) -> tuple[int, int]:
    """Return an amount that fits and one that does not, with no hint between them."""
    while True:
        first, after = bisect_right(hints, low), bisect_left(hints, high)
        if first >= after:
            return low, high
        middle = hints[(first + after) // 2]
        low, high = (middle, high) if fits(middle) else (low, middle)
