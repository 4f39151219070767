"""Encodes and decodes NVIDIA node registrations and pod allocations.

Malformed data is a rejection, never a partial inventory or an empty allocation.
"""

from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Final

from msgspec import structs

from springtide.engine.devices.containers import sidecar_positions
from springtide.engine.devices.rejections import (
    malformed_registration,
    unreadable_allocation,
    unsupported_mode,
)
from springtide.engine.scheduler.framework.requests import SPEC_CACHE_ENTRIES
from springtide.model.device import Allocation, Device, DeviceGrant, Inventory, MigPlacement
from springtide.model.device_profile import MODES
from springtide.model.node import Node
from springtide.model.pod import Pod, PodSpec
from springtide.model.rejection import Rejection
from springtide.vendors.nvidia.config import FAMILY_NAME, NvidiaConfig
from springtide.vendors.nvidia.geometries import decode_instance, encode_instance
from springtide.vendors.nvidia.request import request_of
from springtide.wire.hami import (
    MalformedAnnotationError,
    colon,
    containers,
    keys,
    links,
    mig,
    register,
)
from springtide.wire.hami.allocations import has_failed_bind, realign_grants, without_finished_init

REGISTER: Final = "hami.io/node-nvidia-register"
PAIR_SCORES: Final = "hami.io/node-nvidia-score"
TO_ALLOCATE: Final = "hami.io/vgpu-devices-to-allocate"
ALLOCATED: Final = "hami.io/vgpu-devices-allocated"
MIG_ALLOCATIONS: Final = "hami.io/vgpu-mig-allocations"
HANDSHAKE: Final = "hami.io/node-handshake"
DEVICE_CORDON: Final = keys.DEVICE_CORDON
WRITTEN: Final = frozenset({TO_ALLOCATE, ALLOCATED, MIG_ALLOCATIONS})

Grants = tuple[DeviceGrant, ...]


def inventory_of(node: Node) -> Inventory | Rejection | None:
    """Return the node's cards, None without any, or a `Rejection` if they are unusable."""
    registration = node.annotations.get(REGISTER)
    if registration is None:
        return None
    # Device plugins write the colon form up to HAMi 2.7, and JSON from 2.8.
    decode_devices = colon.decode if colon.matches(registration) else register.decode
    try:
        devices = decode_devices(registration)
    except MalformedAnnotationError as error:
        return malformed_registration(FAMILY_NAME, f"{REGISTER}: {error}")
    if not devices:
        return None
    # The mode is a setting of the node. In mode `remote`, its cards serve pods on other nodes.
    for device in devices:
        if device.mode and device.mode not in MODES:
            return unsupported_mode(FAMILY_NAME, device.mode)
    try:
        scores = links.decode(node.annotations.get(PAIR_SCORES, "null"))
    except MalformedAnnotationError as error:
        return malformed_registration(FAMILY_NAME, f"{PAIR_SCORES}: {error}")
    cordoned = keys.cordoned_ids(node.annotations)
    return Inventory(FAMILY_NAME, _with_links_and_cordons(devices, scores, cordoned))


def encode(allocation: Allocation) -> dict[str, str]:
    """Return the pod annotations that the device plugin reads."""
    granted = [tuple(map(encode_instance, grants)) for grants in allocation.containers]
    text = containers.encode(granted)
    annotations = {TO_ALLOCATE: text, ALLOCATED: text}
    reservations = list(_reservations(granted))
    if reservations:
        annotations[MIG_ALLOCATIONS] = mig.encode(reservations)
    return annotations


def decode(
    pod: Pod, config: NvidiaConfig, *, is_strict: bool = False
) -> Allocation | Rejection | None:
    """Return the pod's allocation, None without one, or a `Rejection` if malformed.

    A pod that is pending again after a failed bind has none, despite stale annotations.
    """
    text = pod.annotations.get(ALLOCATED)
    if text is None or has_failed_bind(pod):
        return None
    try:
        decoded = containers.entries(text)
    except MalformedAnnotationError as error:
        return unreadable_allocation(FAMILY_NAME, pod, f"{ALLOCATED}: {error}")
    if "[" in text:
        decoded = tuple(tuple(map(decode_instance, grants)) for grants in decoded)
    is_aligned = not pod.spec.init_containers and len(decoded) >= len(pod.spec.containers)
    if is_aligned and MIG_ALLOCATIONS not in pod.annotations:
        return Allocation(family=FAMILY_NAME, containers=decoded, init_count=0)
    reservations = _read_reservations(pod)
    granted = _with_instances(decoded, reservations) if reservations else decoded
    has_request = _requests_gpus(pod.spec, config)
    aligned = without_finished_init(realign_grants(granted, has_request), pod, is_strict=is_strict)
    return Allocation(
        family=FAMILY_NAME,
        containers=aligned,
        init_count=len(pod.spec.init_containers),
        sidecars=sidecar_positions(pod, aligned, is_strict=is_strict),
        unclaimed=_unclaimed(reservations, aligned),
    )


@lru_cache(maxsize=SPEC_CACHE_ENTRIES)
def _requests_gpus(spec: PodSpec, config: NvidiaConfig) -> tuple[bool, ...]:
    """Return for each container, init containers first, whether it requests GPUs."""
    return tuple(
        request_of(container, config) is not None
        for container in (*spec.init_containers, *spec.containers)
    )


def _with_links_and_cordons(
    devices: Sequence[Device], scores: Sequence[tuple[str, links.Links]], cordoned: frozenset[str]
) -> tuple[Device, ...]:
    by_id = dict(scores)
    updated: list[Device] = []
    for device in devices:
        # With duplicate IDs, only the first card gets the scores.
        pairs = by_id.pop(device.id, ())
        is_cordoned = device.id in cordoned
        if pairs or is_cordoned:
            device = structs.replace(device, links=pairs, is_cordoned=is_cordoned)  # noqa: PLW2901
        updated.append(device)
    return tuple(updated)


def created_mig_instances(pod: Pod) -> tuple[mig.MigReservation, ...]:
    """Return the MIG instances that the plugin has created; none if malformed."""
    return tuple(item for item in _read_reservations(pod) if item.is_created)


def _reservations(allocated: Sequence[Grants]) -> Sequence[mig.MigReservation]:
    return [
        mig.MigReservation(
            container_index=container_index,
            device_index=device_index,
            device_id=grant.device_id,
            profile=grant.profile,
            placement=grant.mig_placement,
        )
        for container_index, grants in enumerate(allocated)
        for device_index, grant in enumerate(grants)
        if grant.mig_placement is not None
    ]


def _read_reservations(pod: Pod) -> tuple[mig.MigReservation, ...]:
    """Return the MIG reservations. Malformed ones are dropped, making the card unusable."""
    try:
        return mig.decode(pod.annotations.get(MIG_ALLOCATIONS, ""))
    except MalformedAnnotationError:
        return ()


def _with_instances(
    decoded: Sequence[Grants], reservations: Sequence[mig.MigReservation]
) -> tuple[Grants, ...]:
    by_index: Mapping[tuple[int, int], mig.MigReservation] = {
        (reservation.container_index, reservation.device_index): reservation
        for reservation in reservations
    }
    return tuple(
        tuple(
            _with_instance(grant, by_index.get((container_index, device_index)))
            for device_index, grant in enumerate(grants)
        )
        for container_index, grants in enumerate(decoded)
    )


def _with_instance(grant: DeviceGrant, reservation: mig.MigReservation | None) -> DeviceGrant:
    if reservation is None or reservation.device_id != grant.device_id:
        return grant
    return structs.replace(grant, profile=reservation.profile, mig_placement=reservation.placement)


def _unclaimed(
    reservations: Sequence[mig.MigReservation], allocated: Sequence[Grants]
) -> tuple[tuple[str, MigPlacement], ...]:
    unclaimed = [(reservation.device_id, reservation.placement) for reservation in reservations]
    for grants in allocated:
        for grant in grants:
            if grant.mig_placement is not None and not grant.mig_placement.is_in_geometry:
                unclaimed.remove((grant.device_id, grant.mig_placement))
    return tuple(unclaimed)
