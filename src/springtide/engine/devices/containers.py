"""A whole pod on one node, container by container.

App containers and native sidecars run together: they are placed in order on one shared trial. Any
other init container sees only the sidecars before it, and leaves no usage behind. The first
container that is rejected rejects the pod.
"""

from collections.abc import Callable, Sequence
from copy import copy

from springtide.model.device import DeviceGrant
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

Grants = tuple[DeviceGrant, ...]


def sidecar_positions(pod: Pod, entries: Sequence[object], *, is_strict: bool) -> tuple[int, ...]:
    """Return the positions of the native sidecars whose entry is not empty.

    Strict mode finds none, because HAMi 2.10 treats them as ordinary init containers.
    """
    init = pod.spec.init_containers
    if is_strict or not init:
        return ()
    return tuple(
        index for index, container in enumerate(init) if container.is_sidecar and entries[index]
    )


def long_running[RequestT](
    requests: Sequence[RequestT | None], init_count: int, sidecars: Sequence[int]
) -> list[RequestT]:
    """Return the requests of the native sidecars and the app containers."""
    concurrent = (*(requests[position] for position in sidecars), *requests[init_count:])
    return [request for request in concurrent if request is not None]


def split_independent[RequestT](
    requests: Sequence[RequestT | None], init_count: int, sidecars: Sequence[int]
) -> tuple[list[RequestT], list[RequestT]]:
    """Split requests into those that see the node unchanged, and those that see earlier ones."""
    present = [request for request in requests if request is not None]
    count = 1 + sum(
        request is not None for request in requests[: min(sidecars, default=init_count)]
    )
    return present[:count], present[count:]


def place_containers[RequestT, TrialT](
    requests: Sequence[RequestT | None],
    *,
    init_count: int,
    new_trial: Callable[[], TrialT],
    fit: Callable[[TrialT, RequestT], Grants | Rejection],
    sidecars: Sequence[int] = (),
) -> tuple[Grants, ...] | Rejection:
    """Return each container's grants, which may be empty, or the first rejection.

    `new_trial` creates a trial of the node. `fit` allocates one request and charges the trial.
    """
    containers: list[Grants] = []
    shared: TrialT | None = None
    for position, request in enumerate(requests):
        if request is None:
            containers.append(())
            continue
        trial = new_trial() if shared is None else shared
        if position >= init_count or position in sidecars:
            shared = trial
        elif trial is shared:
            trial = copy(trial)
        granted = fit(trial, request)
        if isinstance(granted, Rejection):
            return granted
        containers.append(granted)
    return tuple(containers)
