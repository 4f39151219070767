"""Maps a pod's allocation annotation to the containers that currently hold devices.

A pod that is pending after a failed bind holds nothing, despite its annotation. Schedulers since
August 2026 omit the entries of containers without devices.
"""

from collections.abc import Sequence

from springtide.model.device import DeviceGrant
from springtide.model.pod import Pod
from springtide.wire.hami import keys

Grants = tuple[DeviceGrant, ...]


def has_failed_bind(pod: Pod) -> bool:
    """Return whether the pod is pending again after a failed bind."""
    is_pending = not pod.node_name and pod.phase == "Pending"
    return is_pending and pod.annotations.get(keys.BIND_PHASE) == keys.BIND_FAILED


def realign_grants(
    granted: tuple[Grants, ...], is_requesting: Sequence[bool]
) -> tuple[Grants, ...]:
    """Return one entry per container, assigning a short list to requesters in order."""
    if len(granted) >= len(is_requesting):
        return granted
    requesters = [position for position, has_request in enumerate(is_requesting) if has_request]
    filled = [grants for grants in granted if grants]
    if len(filled) > len(requesters):
        return granted + ((),) * (len(is_requesting) - len(granted))
    aligned: list[Grants] = [()] * len(is_requesting)
    for position, grants in zip(requesters, filled, strict=False):
        aligned[position] = grants
    return tuple(aligned)


def without_finished_init(
    granted: tuple[Grants, ...], pod: Pod, *, is_strict: bool = False
) -> tuple[Grants, ...]:
    """Drop the grants of ordinary init containers once all of them have finished."""
    init = pod.spec.init_containers
    if not init:
        return granted
    keeps = [container.is_sidecar and not is_strict for container in init]
    # Sidecars never terminate, but a pod is Running only after its other init containers have.
    if not (pod.is_init_done or (any(keeps) and pod.phase == "Running")):
        return granted
    return tuple(granted[i] if keep else () for i, keep in enumerate(keeps)) + granted[len(init) :]
