"""Refusals that come before any device is looked at: what is written cannot be used, or is missing."""

from springtide.engine.devices.reasons import NODE_UNREGISTERED
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

PROFILE = "device profile"


def unregistered(family: str, *, detail: str = "") -> Rejection:
    """Return the refusal of a node on which no device of the family is known."""
    return Rejection(rule=family, reasons=(NODE_UNREGISTERED,), is_unresolvable=True, detail=detail)


def malformed_registration(family: str, fault: str) -> Rejection:
    """Return the refusal of a node whose registration cannot be read."""
    reasons = (f"device registration malformed: {fault}",)
    return Rejection(rule=family, reasons=reasons, is_unresolvable=True)


def unreadable_allocation(family: str, pod: Pod, fault: str) -> Rejection:
    """Return what stands for the allocation of a pod that cannot be read."""
    reasons = (f"device allocation of pod {pod.key} unreadable: {fault}",)
    return Rejection(rule=family, reasons=reasons)


def impossible_allocation(family: str, pod: Pod, why: str) -> Rejection:
    """Return what stands for the allocation of a pod that is said to be where it does not fit."""
    return Rejection(
        rule=family, reasons=(f"device allocation of pod {pod.key} impossible: {why}",)
    )
