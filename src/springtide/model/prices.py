"""The prices and discounts that a user supplies, and how a node is paid for."""

from collections.abc import Mapping
from typing import Final

import msgspec

from springtide.model.node_labels import (
    AKS_PRIORITY,
    CLUSTER_API_SPOT,
    EKS_CAPACITY_TYPE,
    EKSCTL_LIFECYCLE,
    GKE_PROVISIONING,
    GKE_RESERVATION,
    KARPENTER_CAPACITY_TYPE,
    OPENSHIFT_SPOT,
)

HOURS_PER_MONTH: Final = 730
ON_DEMAND: Final = "on-demand"
SPOT: Final = "spot"
RESERVED: Final = "reserved"

CAPACITY_LABELS: Final = {
    KARPENTER_CAPACITY_TYPE: {"spot": SPOT, "reserved": RESERVED},
    EKS_CAPACITY_TYPE: {"SPOT": SPOT, "CAPACITY_BLOCK": RESERVED},
    "cloud.google.com/gke-spot": {"true": SPOT},
    "cloud.google.com/gke-preemptible": {"true": SPOT},
    GKE_PROVISIONING: {"spot": SPOT, "preemptible": SPOT},
    "cloud.google.com/gke-flex-start": {"true": RESERVED},
    AKS_PRIORITY: {"spot": SPOT},
    "kubernetes.azure.com/priority": {"spot": SPOT},
    CLUSTER_API_SPOT: {"": SPOT},
    OPENSHIFT_SPOT: {"": SPOT},
    "node-role.kubernetes.io/spot-worker": {"true": SPOT},
    "node.kubernetes.io/lifecycle": {"spot": SPOT},
    EKSCTL_LIFECYCLE: {"spot": SPOT},
    "lifecycle": {"Ec2Spot": SPOT, "spot": SPOT},
}
"""By label and value, the capacity types to which the on-demand price does not apply."""


class PriceSettings(msgspec.Struct, frozen=True, kw_only=True):
    """Hourly prices from the file `source`, and discounts in percent.

    The key of `by_type` is the lower-case instance type, the capacity type, and the region or ''.
    `discount` applies to list prices, and `spot_discount` to the undiscounted on-demand price.
    """

    source: str = ""
    by_type: Mapping[tuple[str, str, str], float] = {}
    by_group: Mapping[str, float] = {}
    discount: float = 0.0
    spot_discount: float | None = None


def capacity_type(labels: Mapping[str, str]) -> str:
    """Return how a node with these labels is paid for."""
    for key, types in CAPACITY_LABELS.items():
        if key in labels and labels[key] in types:
            return types[labels[key]]
    return ON_DEMAND


def is_prepaid(labels: Mapping[str, str]) -> bool:
    """Return whether a node is in a reservation or a capacity block, which is billed without it too.

    GKE's flex-start nodes have the capacity type `reserved`, but are billed only while they run.
    """
    return (
        labels.get(KARPENTER_CAPACITY_TYPE) == RESERVED
        or labels.get(EKS_CAPACITY_TYPE) == "CAPACITY_BLOCK"
        or bool(labels.get(GKE_RESERVATION))
    )
