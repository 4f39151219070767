"""Rejections for missing or unusable registrations and allocations."""

from springtide.engine.devices.reasons import NODE_UNREGISTERED
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

PROFILE = "device profile"
UNSUPPORTED_MODE = "device mode unsupported"
HAMI_NODE = Rejection(
    rule="GangScheduler",
    reasons=("HAMi manages the node",),
    is_unresolvable=True,
    detail="the gang scheduler does not use HAMi's devices",
)
NEEDS_STOCK_PLUGIN = Rejection(
    rule="Admission",
    reasons=("a privileged pod needs a stock device plugin, not HAMi's",),
    is_unresolvable=True,
    detail="HAMi serves no privileged pod; add a stock node, or remove securityContext.privileged",
)
NEEDS_HAMI = Rejection(
    rule=HAMI_NODE.rule,
    reasons=("its devices are allocated by HAMi; set schedulerName to HAMi's scheduler",),
    is_unresolvable=True,
)
STOCK_PLUGIN = "its device plugin has no HAMi registration and serves whole devices only"


def unregistered(family: str, *, detail: str = "") -> Rejection:
    """Reject a node that has no known devices of the family."""
    return Rejection(rule=family, reasons=(NODE_UNREGISTERED,), is_unresolvable=True, detail=detail)


def malformed_registration(family: str, error: str) -> Rejection:
    """Reject a node whose registration cannot be parsed."""
    reasons = (f"device registration malformed: {error}",)
    return Rejection(rule=family, reasons=reasons, is_unresolvable=True)


def unsupported_mode(family: str, mode: str) -> Rejection:
    """Reject a node whose device plugin shares its devices in a way that is not modelled."""
    reasons = (f"{UNSUPPORTED_MODE}: the device plugin runs in mode {mode!r}",)
    return Rejection(rule=family, reasons=reasons, is_unresolvable=True)


def is_unsupported_mode(rejection: Rejection) -> bool:
    return rejection.text.startswith(UNSUPPORTED_MODE)


def unreadable_allocation(family: str, pod: Pod, error: str) -> Rejection:
    """Reject a node because a pod's allocation cannot be parsed."""
    reasons = (f"device allocation of pod {pod.key} unreadable: {error}",)
    return Rejection(rule=family, reasons=reasons)


def impossible_allocation(family: str, pod: Pod, reason: str) -> Rejection:
    """Reject a node because a pod listed on it does not fit."""
    return Rejection(
        rule=family, reasons=(f"device allocation of pod {pod.key} impossible: {reason}",)
    )
