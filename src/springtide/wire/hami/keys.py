"""HAMi annotation keys shared by all device families."""

from collections.abc import Mapping
from typing import Final

from springtide.base import annotations

NODE: Final = annotations.NODE
BIND_PHASE: Final = annotations.BIND_PHASE
BIND_FAILED: Final = annotations.BIND_FAILED

NODE_POLICY: Final = annotations.NODE_POLICY
DEVICE_POLICY: Final = annotations.DEVICE_POLICY
SCORING_WEIGHTS: Final = annotations.SCORING_WEIGHTS
NUMA_BIND: Final = annotations.NUMA_BIND

DEVICE_CORDON: Final = "hami.io/device-cordon"
"""On a node: comma-separated IDs of cordoned devices."""


def cordoned_ids(node_annotations: Mapping[str, str]) -> frozenset[str]:
    items = node_annotations.get(DEVICE_CORDON, "").split(",")
    return frozenset(filter(None, map(str.strip, items)))
