"""Chooses the deletion cost of a pod in light mode from its load."""

from collections.abc import Mapping
from typing import Final

from springtide.model.deletion_costs import (
    COST_ANNOTATION,
    LOAD_COST_ANNOTATION,
    MANAGED_COST_ANNOTATION,
    has_own_cost,
)

IDLE_COST: Final = -1000
"""Below the pods whose load nobody knows: those without a cost, and with the gang scheduler's."""
BUSY_COSTS: Final = (1, 4, 16, 64)
"""Each is also the load at which it starts."""
PEAK_S: Final = 15.0
"""The cost follows the highest load of this long, so a gap between requests changes nothing."""
WRITE_INTERVAL_S: Final = 30.0


def cost_of(load: float | None, current: int | None) -> int:
    """Return the step of one reading. An unknown load is busy, and never lowers the cost."""
    if load is None:
        return max(BUSY_COSTS[0], current or 0)
    if load == 0:
        return IDLE_COST
    return max((cost for cost in BUSY_COSTS if cost <= load), default=BUSY_COSTS[0])


def next_cost(
    seen_s: Mapping[int, float], current: int | None, *, changed_s: float, now_s: float
) -> int:
    """Return the cost to have now. `seen_s` has the last time of each step, of which one is now."""
    peak = max(cost for cost, at_s in seen_s.items() if now_s - at_s <= PEAK_S)
    # A busy pod that looks idle would be deleted first, so that change never waits.
    if current is None or current == IDLE_COST:
        return peak
    return peak if now_s - changed_s >= WRITE_INTERVAL_S else current


def load_cost_patch(annotations: Mapping[str, str], cost: int) -> dict[str, str | None]:
    """Return the annotations to change so that a pod has its sidecar's cost, or keeps a user's."""
    is_marked = annotations.get(LOAD_COST_ANNOTATION) == f"v1/{annotations.get(COST_ANNOTATION)}"
    desired = {
        COST_ANNOTATION: str(cost),
        LOAD_COST_ANNOTATION: f"v1/{cost}",
        # Without its mark, the gang scheduler leaves the cost alone.
        MANAGED_COST_ANNOTATION: None,
    }
    if has_own_cost(annotations) and not is_marked:
        desired = {LOAD_COST_ANNOTATION: None}
    return {key: value for key, value in desired.items() if annotations.get(key) != value}
