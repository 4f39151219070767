"""Expanders, which choose the node group to scale up.

Names and behavior follow Cluster Autoscaler. `least-waste` also counts device memory and cores;
`price` and `priority` use values set on the node groups.
"""

from springtide.policies.expanders.basic import (
    LeastNodesExpander,
    MostPodsExpander,
    PriorityExpander,
    RandomExpander,
)
from springtide.policies.expanders.price import PriceExpander, PriceModel
from springtide.policies.expanders.registry import (
    EXPANDER_NAMES,
    InvalidExpanderError,
    build_expanders,
)
from springtide.policies.expanders.waste import LeastWasteExpander, compute_waste

__all__ = [
    "EXPANDER_NAMES",
    "InvalidExpanderError",
    "LeastNodesExpander",
    "LeastWasteExpander",
    "MostPodsExpander",
    "PriceExpander",
    "PriceModel",
    "PriorityExpander",
    "RandomExpander",
    "build_expanders",
    "compute_waste",
]
