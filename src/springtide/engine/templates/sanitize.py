"""Removes node-specific state from a template, as Cluster Autoscaler does.

Autoscaler, node condition, startup, status and profile mismatch taints are removed, as are any that
the group ignores. Other taints and all labels but the hostname and that of a booking are kept, and
the template label is added.
"""

from collections.abc import Collection, Mapping

from msgspec.structs import replace

from springtide.base.annotations import BOOKING_LABEL, TEMPLATE_LABEL
from springtide.base.taints import (
    CANDIDATE_TAINT,
    CONDITION_TAINT_PREFIX,
    DELETION_TAINT,
    HELD_TAINT,
    SHUTDOWN_TAINT,
    Taint,
)
from springtide.model.device_profile import MISMATCH_TAINT
from springtide.model.node import HOSTNAME_LABEL, Node

REMOVED_TAINTS = frozenset(
    {
        DELETION_TAINT,
        CANDIDATE_TAINT,
        HELD_TAINT.key,
        "node.kubernetes.io/not-ready",
        "node.kubernetes.io/unreachable",
        "node.kubernetes.io/unschedulable",
        "node.kubernetes.io/memory-pressure",
        "node.kubernetes.io/disk-pressure",
        "node.kubernetes.io/network-unavailable",
        "node.kubernetes.io/pid-pressure",
        "node.cloudprovider.kubernetes.io/uninitialized",
        SHUTDOWN_TAINT,
        "cloud.google.com/impending-node-termination",
        "NodeWithImpairedVolumes",
        MISMATCH_TAINT,
    }
)
REMOVED_TAINT_PREFIXES = (
    "startup-taint.cluster-autoscaler.kubernetes.io/",
    "status-taint.cluster-autoscaler.kubernetes.io/",
    "ignore-taint.cluster-autoscaler.kubernetes.io/",
)

STARTUP_TAINTS = (
    "karpenter.sh/unregistered",
    "node.cluster.x-k8s.io/uninitialized",
    "node.cilium.io/agent-not-ready",
    "ebs.csi.aws.com/agent-not-ready",
    "efs.csi.aws.com/agent-not-ready",
)
TRANSIENT_TAINTS = (
    *STARTUP_TAINTS,
    "karpenter.sh/disrupted",
    "karpenter.sh/disruption",
    "node.kubernetes.io/out-of-service",
    "remediator.aks.microsoft.com/unschedulable",
    "remediator.kubernetes.azure.com/unschedulable",
    "UpdateInProgress",
    "aws-node-termination-handler/spot-itn",
    "aws-node-termination-handler/rebalance-recommendation",
    "aws-node-termination-handler/scheduled-maintenance",
    "aws-node-termination-handler/asg-lifecycle-termination",
)
"""Taints of starting and terminating nodes, beyond those that Cluster Autoscaler ignores."""

MIRRORED_LABELS = (
    ("node.kubernetes.io/instance-type", "beta.kubernetes.io/instance-type"),
    ("topology.kubernetes.io/region", "failure-domain.beta.kubernetes.io/region"),
    ("topology.kubernetes.io/zone", "failure-domain.beta.kubernetes.io/zone"),
)
"""GA labels and their deprecated equivalents."""


def is_condition_taint(taint: Taint) -> bool:
    """Return whether a taint reflects a node's state, and so goes away by itself or by a repair."""
    key = taint.key
    return (
        key.startswith(CONDITION_TAINT_PREFIX) or key in REMOVED_TAINTS or key in TRANSIENT_TAINTS
    )


def sanitize_node(node: Node, name: str, *, ignored_taints: Collection[str] = ()) -> Node:
    """Return the node renamed, ready and without transient taints."""
    labels = {**node.labels, HOSTNAME_LABEL: name, TEMPLATE_LABEL: "true"}
    labels.pop(BOOKING_LABEL, None)
    return replace(
        node,
        name=name,
        uid="",
        labels=labels,
        taints=tuple(taint for taint in node.taints if _is_inherited(taint, ignored_taints)),
        is_unschedulable=False,
        provider_id="",
        conditions={"Ready": "True"},
        created="",
        images=(),
    )


def mirror_labels(labels: Mapping[str, str]) -> dict[str, str]:
    """Return the labels under both their GA and their deprecated names."""
    mirrored = dict(labels)
    for name, deprecated in MIRRORED_LABELS:
        if name in labels:
            mirrored[deprecated] = labels[name]
        elif deprecated in labels:
            mirrored[name] = labels[deprecated]
    return mirrored


def _is_inherited(taint: Taint, ignored: Collection[str]) -> bool:
    key = taint.key
    return (
        key not in REMOVED_TAINTS
        and key not in ignored
        and not key.startswith(REMOVED_TAINT_PREFIXES)
    )
