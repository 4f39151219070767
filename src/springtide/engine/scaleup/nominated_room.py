"""Occupies the room that is held for pods, under other UIDs, so that they can still be planned."""

from collections.abc import Iterable

from msgspec.structs import replace

from springtide.engine.placement.account import ResourceAccount
from springtide.engine.placement.classes import bound_holding
from springtide.engine.placement.demand import accelerator_demand
from springtide.engine.placement.tables import ClassTables
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.resource_claims import HeldClaim


def occupy_room(pods: Iterable[Pod], tables: ClassTables, overlay: Overlay) -> None:
    """Occupy the nominated room of the pods that have no place, even if it is not free yet."""
    ledger = overlay.ledger
    for pod in pods:
        row = ledger.rows.get(pod.nominated_node)
        if row is not None and row not in ledger.vacant and pod.uid not in ledger.holdings:
            holding = bound_holding(pod, row, device_claims=_held_devices(pod, row, tables))
            overlay.hold(replace(holding, uid=_room_uid(pod)))


def occupy_devices(pods: Iterable[Pod], tables: ClassTables, overlay: Overlay) -> None:
    """Add their DRA devices to the holdings that nominated pods have under their own UIDs."""
    for pod in pods:
        holding = overlay.ledger.holdings.get(pod.uid)
        if holding and (claims := _held_devices(pod, holding.row, tables)):
            overlay.release(pod.uid)
            overlay.hold(replace(holding, device_claims=claims))


def release_room(pods: Iterable[Pod], overlay: Overlay) -> None:
    """Free what these pods occupy, also through `hold_room`."""
    uids = (uid for pod in pods for uid in (pod.uid, _room_uid(pod)))
    overlay.release_all([uid for uid in uids if uid in overlay.ledger.holdings])


def _held_devices(pod: Pod, row: int, tables: ClassTables) -> tuple[HeldClaim, ...]:
    """Unlike kube-scheduler, the gang scheduler keeps free devices for a claim that has none yet."""
    objects = tables.framework.devices
    if pod.spec.scheduler_name != GANG_SCHEDULER or not (objects and objects.slices):
        return ()
    resource, count = accelerator_demand(pod, objects)
    if not count:
        return ()
    account = ResourceAccount(tables, resource)
    return account.claims(row, min(count, account.free(row)))


def _room_uid(pod: Pod) -> str:
    return f"held/{pod.uid}"
