"""The annotation by which a ReplicaSet orders its pods for a scale-in."""

import re
from collections.abc import Mapping
from typing import Final

COST_ANNOTATION: Final = "controller.kubernetes.io/pod-deletion-cost"
MANAGED_COST_ANNOTATION: Final = "springtide.io/managed-deletion-cost"
"""A copy of the cost that the gang scheduler set. It leaves any other cost alone."""
LOAD_COST_ANNOTATION: Final = "springtide.io/load-deletion-cost"
"""`v1/` and a copy of the cost that the sidecar set in light mode."""
_INTEGER: Final = re.compile(r"-?[0-9]{1,10}")


def deletion_cost(annotations: Mapping[str, str]) -> int:
    """Return a pod's cost. The ReplicaSet controller counts an invalid one as 0."""
    text = annotations.get(COST_ANNOTATION, "")
    return int(text) if _INTEGER.fullmatch(text) else 0


def has_own_cost(annotations: Mapping[str, str]) -> bool:
    """Return whether a pod has a cost that the gang scheduler did not set."""
    return annotations.get(COST_ANNOTATION) not in {None, annotations.get(MANAGED_COST_ANNOTATION)}


def cost_patch(annotations: Mapping[str, str], cost: int | None) -> dict[str, str | None]:
    """Return the annotations to change so that a pod has this cost, or none of the scheduler's."""
    text = None if cost is None else str(cost)
    desired = {COST_ANNOTATION: text, MANAGED_COST_ANNOTATION: text}
    if has_own_cost(annotations):
        desired = {MANAGED_COST_ANNOTATION: None}
    return {key: value for key, value in desired.items() if annotations.get(key) != value}
