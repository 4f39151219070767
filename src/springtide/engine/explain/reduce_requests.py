"""Changes that give the pod less: of devices and their memory and cores, or of a node's resources.

Each is the smallest of its kind: with one step more than it says, the pod fits nowhere. That holds
where less never does worse, which a pod with several containers that ask for devices can break.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final, assert_never

import numpy as np
import numpy.typing as npt
from msgspec.structs import replace

from springtide.base.quantity import NANO, Quantity
from springtide.base.resource_names import CPU, PODS
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.devices.reducible_requests import (
    ReducibleKind,
    ReducibleRequest,
    edit_containers,
    reduce_request,
    with_quantity,
)
from springtide.engine.explain.changes import ChangeKind, SuggestedChange
from springtide.engine.explain.trial import PodTrial
from springtide.engine.placement.admission import admit_pod
from springtide.engine.scaleup.shortage import format_amount, is_bytes
from springtide.model.columns import sorted_unique
from springtide.model.device_columns import DeviceColumns
from springtide.model.ledger import Ledger
from springtide.model.pod import Container, Pod
from springtide.model.rejection import Rejection
from springtide.model.resources import Resources, amount, lookup

Fits = Callable[[int], bool]

_MIB: Final = 2**20
_PERCENT: Final = 100
_DEVICES_MAX: Final = 32

Amounts = npt.NDArray[np.int32] | npt.NDArray[np.int64]


def suggest_reductions(pod: Pod, trial: PodTrial) -> Iterator[SuggestedChange]:
    """Yield a change for everything of which the pod could ask less."""
    families = trial.tables.families
    for family in families.values():
        for wish in family.wishes(pod):
            yield from _reduce_device_request(pod, family, wish, trial)
    managed = {name for family in families.values() for name in family.resource_names()}
    for name in _requested_names(pod):
        if name not in managed and name != PODS:
            yield from _reduce_node_request(pod, name, trial)


def _reduce_device_request(
    pod: Pod, family: DeviceFamily, wish: ReducibleRequest, trial: PodTrial
) -> Iterator[SuggestedChange]:
    def fits(amount: int) -> bool:
        changed = _readmit(reduce_request(pod, wish, amount), trial)
        return changed is not None and trial.fits(changed)

    value = _largest(wish, fits, _free_of_devices(family.name, wish, trial.tables.ledger))
    changed = None if value is None else _readmit(reduce_request(pod, wish, value), trial)
    if value is not None and changed is not None:
        words = str(wish.asked), str(value)
        yield _change(wish.resource, (wish.asked, value), words, changed, trial)


def _largest(wish: ReducibleRequest, fits: Fits, free: Sequence[int]) -> int | None:
    # Numbers of devices are small, and some are denied between others that are not.
    if wish.kind is ReducibleKind.DEVICES and wish.asked <= _DEVICES_MAX:
        smaller = range(wish.asked - 1, wish.least - 1, -1)
        return next((count for count in smaller if fits(count)), None)
    return largest_fitting(wish.least, wish.asked, fits, hints=free)


def _readmit(pod: Pod, trial: PodTrial) -> Pod | None:
    """Return the pod as admission would store it, None if it would be denied."""
    if not trial.class_of(pod).framework.device_model.requires_hami:
        return pod
    answer = admit_pod(pod, trial.tables.families)
    return None if isinstance(answer, Rejection) else answer


def _free_of_devices(family: str, wish: ReducibleRequest, ledger: Ledger) -> list[int]:
    """Return the amounts that devices have free, in the unit of the wish."""
    columns = ledger.devices.get(family)
    if columns is None:
        return []
    return _distinct(_free(columns, wish)[: ledger.count])


def _free(columns: DeviceColumns, wish: ReducibleRequest) -> Amounts:
    total = columns.memory_total
    match wish.kind:
        case ReducibleKind.MEMORY:
            return (total - columns.memory_used) // wish.factor
        case ReducibleKind.MEMORY_PART:
            free = (total - columns.memory_used).astype(np.int64)
            return free * _PERCENT // np.maximum(total, 1)
        case ReducibleKind.CORES:
            return columns.cores_total - columns.cores_used
        case ReducibleKind.DEVICES:
            return columns.count
        case _:
            assert_never(wish.kind)


def _distinct(amounts: Amounts) -> list[int]:
    found: list[int] = sorted_unique(amounts.ravel()).tolist()
    return found


def _reduce_node_request(pod: Pod, name: str, trial: PodTrial) -> Iterator[SuggestedChange]:
    step, asked = _step(name), _largest_request(pod, name)
    value = largest_fitting(
        1,
        -(-asked // step),
        lambda steps: trial.fits(_capped(pod, name, steps * step)),
        hints=_free_of_nodes(name, step, trial.tables.ledger),
    )
    if value is None:
        return
    after = value * step
    words = format_amount(name, asked), format_amount(name, after)
    yield _change(name, (asked, after), words, _capped(pod, name, after), trial)


def _free_of_nodes(name: str, step: int, ledger: Ledger) -> list[int]:
    resources = ledger.resources
    index = resources.known(name)
    if index is None:
        return []
    free = resources.allocatable[index, : ledger.count] - resources.used[index, : ledger.count]
    return _distinct(free // step)


def _change(
    name: str, amounts: tuple[int, int], words: tuple[str, str], changed: Pod, trial: PodTrial
) -> SuggestedChange:
    """Return the change from one amount to another, which are told in these words."""
    row = trial.row(changed)
    assert row is not None, "an amount was found that fits"
    (asked, value), (before, after) = amounts, words
    return SuggestedChange(
        kind=ChangeKind.ASK_LESS,
        text=f"ask {name}: {after} instead of {before}",
        subject=name,
        before=before,
        after=after,
        node=trial.name(row),
        pod=changed,
        size=(asked - value) / asked,
    )


# Amounts of a node's resources, in the scheduler's unit: one container is never asked for more.


def _step(name: str) -> int:
    """Return the step in which people write this resource."""
    return _MIB if is_bytes(name) else 1


def _requested_names(pod: Pod) -> list[str]:
    names = {name for name, _ in pod.spec.requests}
    for container in (*pod.spec.init_containers, *pod.spec.containers):
        names.update(name for name, _ in container.requests)
    return sorted(names)


def _largest_request(pod: Pod, name: str) -> int:
    return max(_amounts(pod, name), default=0)


def _amounts(pod: Pod, name: str) -> Iterable[int]:
    spec = pod.spec
    asked: list[Resources] = [spec.requests]
    asked += [each.requests for each in (*spec.init_containers, *spec.containers)]
    return (
        amount(name, quantity)
        for resources in asked
        if (quantity := lookup(resources, name)) is not None
    )


def _capped(pod: Pod, name: str, most: int) -> Pod:
    """Return the pod with nobody asking more of a resource than this."""
    quantity = Quantity(nano=most * (NANO // 1000 if name == CPU else NANO))

    def lower(resources: Resources) -> Resources:
        asked = lookup(resources, name)
        if asked is None or amount(name, asked) <= most:
            return resources
        return with_quantity(resources, name, quantity)

    def edit(container: Container) -> Container:
        return replace(container, requests=lower(container.requests))

    changed = edit_containers(pod, edit)
    return replace(changed, spec=replace(changed.spec, requests=lower(changed.spec.requests)))


def largest_fitting(least: int, asked: int, fits: Fits, *, hints: Iterable[int] = ()) -> int | None:
    """Return the largest amount from `least` on and below `asked` that fits, None if none does."""
    if least >= asked or not fits(least):
        return None
    low, high = _bracket(least, asked, fits, sorted(set(hints)))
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
