"""Expanders: which of several node groups that would help is the best.

Names and rules are those of Cluster Autoscaler's expanders; `least-waste` also counts device
memory and cores, `price` takes prices from the node groups, `priority` the groups' own numbers.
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
