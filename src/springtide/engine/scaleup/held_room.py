"""Occupies the room that is held for pods, under other UIDs, so that they can still be planned."""

from collections.abc import Iterable

from msgspec.structs import replace

from springtide.engine.placement.classes import bound_holding
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod


def hold_room(pods: Iterable[Pod], overlay: Overlay) -> None:
    """Occupy the nominated room of the pods that have no place, even if it is not free yet."""
    ledger = overlay.ledger
    for pod in pods:
        row = ledger.rows.get(pod.nominated_node)
        if row is not None and row not in ledger.vacant and pod.uid not in ledger.holdings:
            overlay.hold(replace(bound_holding(pod, row), uid=_room_uid(pod)))


def release_room(pods: Iterable[Pod], overlay: Overlay) -> None:
    """Free what these pods occupy, also through `hold_room`."""
    uids = (uid for pod in pods for uid in (pod.uid, _room_uid(pod)))
    overlay.release_all([uid for uid in uids if uid in overlay.ledger.holdings])


def _room_uid(pod: Pod) -> str:
    return f"held/{pod.uid}"
