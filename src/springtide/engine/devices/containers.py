"""A whole pod on one node, container by container.

App containers and native sidecars run together: they are placed in order on one shared trial. Any
other init container sees only the sidecars before it, and leaves no usage behind. The first
container that is rejected rejects the pod.
"""

from collections.abc import Callable, Sequence
from copy import copy
from typing import TypeVar

from springtide.model.device import DeviceGrant
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

RequestT = TypeVar("RequestT")
TrialT = TypeVar("TrialT")

Grants = tuple[DeviceGrant, ...]


def sidecar_positions(pod: Pod, entries: Sequence[object], *, is_strict: bool) -> tuple[int, ...]:
    """Return the positions of the native sidecars whose entry is not empty.

    Strict mode finds none, because HAMi 2.10 treats them as ordinary init containers.
    """
    init = pod.spec.init_containers
    if is_strict or not init:
        return ()
    return tuple(at for at, each in enumerate(init) if each.is_sidecar and entries[at])


def long_running(
    requests: Sequence[RequestT | None], init_count: int, sidecars: Sequence[int]
) -> list[RequestT]:
    """Return the requests of the native sidecars and the app containers."""
    together = (*(requests[position] for position in sidecars), *requests[init_count:])
    return [each for each in together if each is not None]


def split_independent(
    requests: Sequence[RequestT | None], init_count: int, sidecars: Sequence[int]
) -> tuple[list[RequestT], list[RequestT]]:
    """Split requests into those that see the node unchanged, and those that see earlier ones."""
    present = [each for each in requests if each is not None]
    count = 1 + sum(each is not None for each in requests[: min(sidecars, default=init_count)])
    return present[:count], present[count:]


def place_containers(
    requests: Sequence[RequestT | None],
    *,
    init_count: int,
    fresh: Callable[[], TrialT],
    fit: Callable[[TrialT, RequestT], Grants | Rejection],
    sidecars: Sequence[int] = (),
) -> tuple[Grants, ...] | Rejection:
    """Return each container's grants, which may be empty, or the first rejection.

    `fresh` creates a trial of the node. `fit` allocates one request and charges the trial.
    """
    containers: list[Grants] = []
    shared: TrialT | None = None
    for position, request in enumerate(requests):
        if request is None:
            containers.append(())
            continue
        trial = fresh() if shared is None else shared
        if position >= init_count or position in sidecars:
            shared = trial
        elif trial is shared:
            trial = copy(trial)
        granted = fit(trial, request)
        if isinstance(granted, Rejection):
            return granted
        containers.append(granted)
    return tuple(containers)
