"""Keeps other pods out of the room that is held for pods which a new node would also serve.

Such a pod is pending although it is nominated. It needs its room only if it gets no other place.
"""

from collections.abc import Callable, Iterable

from msgspec.structs import replace

from springtide.engine.placement.classes import bound_holding
from springtide.engine.scaleup.plan_types import PlanInput, ScaleUpPlan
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


def plan_around_holds(inputs: PlanInput, solve: Callable[[PlanInput], ScaleUpPlan]) -> ScaleUpPlan:
    """Plan, and do so again if other pods got the room of those that have to go on waiting."""
    result = solve(inputs)
    holders = [pod for pod in inputs.pending if pod.nominated_node]
    if not holders:
        return result
    placed = {pod.uid for pod, _ in result.placements}
    holders = [pod for pod in holders if pod.uid not in placed]
    held = {pod.nominated_node: pod.spec.priority for pod in holders}
    if not any(
        node in held and pod.spec.priority <= held[node] for pod, node in result.on_existing
    ):
        return result
    overlay = Overlay(inputs.tables.ledger)
    with overlay.trial():
        hold_room(holders, overlay)
        return solve(inputs)
