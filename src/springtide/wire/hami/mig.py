"""The annotation with a pod's MIG reservations: card, profile and placement.

The scheduler writes a reservation, and the device plugin adds runtime IDs once the instance exists.
Both states occupy the card. `container_index` and `device_index` refer to the allocation
annotation. Decoding is all or nothing.
"""

from collections.abc import Sequence

import msgspec

from springtide.model.device import MigPlacement
from springtide.wire.hami.errors import MalformedAnnotationError
from springtide.wire.hami.json_fields import JsonFields, elements, parse
from springtide.wire.hami.register import placement


class MigReservation(msgspec.Struct, frozen=True, kw_only=True):
    """A MIG instance; the device plugin sets its three runtime IDs on creation."""

    container_index: int
    device_index: int
    device_id: str
    profile: str
    placement: MigPlacement
    mig_id: str = ""
    gpu_instance_id: int | None = None
    compute_instance_id: int | None = None

    @property
    def is_created(self) -> bool:
        """Return whether the instance exists on the card."""
        return bool(self.mig_id)


def decode(text: str) -> tuple[MigReservation, ...]:
    """Decode the reservations, if any, or raise MalformedAnnotationError."""
    document = parse(text) if text else None
    if document is None:
        return ()
    reservations = tuple(
        _reservation(fields, position) for position, fields in enumerate(elements(document, ""))
    )
    _reject_duplicates(reservations)
    return reservations


def encode(reservations: Sequence[MigReservation]) -> str:
    """Return the annotation value for these reservations."""
    return msgspec.json.encode(
        [_encode_reservation(reservation) for reservation in reservations]
    ).decode()


def _reservation(fields: JsonFields, position: int) -> MigReservation:
    reservation = MigReservation(
        container_index=fields.integer("containerIndex"),
        device_index=fields.integer("deviceIndex"),
        device_id=fields.text("gpuUUID"),
        profile=fields.text("profile"),
        placement=placement(fields.nested("placement")),
        mig_id=fields.text("migUUID"),
        gpu_instance_id=_optional(fields, "gpuInstanceID"),
        compute_instance_id=_optional(fields, "computeInstanceID"),
    )
    if not _is_complete(reservation):
        raise MalformedAnnotationError(f"MIG allocation {position} is incomplete")
    if _runtime_ids(reservation) not in {0, 3}:
        raise MalformedAnnotationError(f"MIG allocation {position} has partial runtime identity")
    return reservation


def _optional(fields: JsonFields, name: str) -> int | None:
    return fields.unsigned(name) if fields.has(name) else None


def _is_complete(reservation: MigReservation) -> bool:
    indices = min(reservation.container_index, reservation.device_index)
    names = reservation.device_id and reservation.profile
    return indices >= 0 and bool(names) and reservation.placement.size != 0


def _runtime_ids(reservation: MigReservation) -> int:
    return (
        bool(reservation.mig_id)
        + (reservation.gpu_instance_id is not None)
        + (reservation.compute_instance_id is not None)
    )


def _reject_duplicates(reservations: Sequence[MigReservation]) -> None:
    seen = set()
    for reservation in reservations:
        key = (reservation.container_index, reservation.device_index)
        if key in seen:
            raise MalformedAnnotationError(
                f"duplicate MIG allocation for container {key[0]} device {key[1]}"
            )
        seen.add(key)


def _encode_reservation(reservation: MigReservation) -> dict[str, object]:
    values: dict[str, object] = {
        "containerIndex": reservation.container_index,
        "deviceIndex": reservation.device_index,
        "gpuUUID": reservation.device_id,
        "profile": reservation.profile,
        "placement": {"start": reservation.placement.start, "size": reservation.placement.size},
    }
    if reservation.mig_id:
        values["migUUID"] = reservation.mig_id
        values["gpuInstanceID"] = reservation.gpu_instance_id
        values["computeInstanceID"] = reservation.compute_instance_id
    return values
