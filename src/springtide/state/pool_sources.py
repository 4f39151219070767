"""Infers from a cluster's nodes which pool definitions the input lacks, and how to get them."""

from typing import Final

from springtide.model import node_labels
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.platforms import AUTOPILOT_NODE_PREFIX
from springtide.wire.k8s.pool_kinds import STATUS_CONFIG_MAP
from springtide.wire.pools.spec import CLUSTER_API_OWNER, OPENSHIFT_MACHINE

DESCRIBE_GROUP: Final = (
    "Describe the nodes in the output of `springtide groups`, and pass that file with --groups."
)
_ADD: Final = "Add the output of `{}` to the input."
_LIST: Final = "List the pools with `{}`. " + DESCRIBE_GROUP
_EKS: Final = (
    "Add the eksctl ClusterConfig or, with Karpenter, the output of `kubectl get "
    "nodepools,ec2nodeclasses -o json` to the input. Otherwise, list the pools with "
    f"`aws eks list-nodegroups --cluster-name CLUSTER`. {DESCRIBE_GROUP}"
)
_REMEDIES: Final = {
    OPENSHIFT_MACHINE: _ADD.format("kubectl get machinesets.machine.openshift.io -A -o json"),
    CLUSTER_API_OWNER: _ADD.format(
        "kubectl get machinedeployments,machinepools -A -o json --context MANAGEMENT_CLUSTER"
    ),
    node_labels.EKS_POOL: _EKS,
    node_labels.EKSCTL_POOL: _EKS,
    node_labels.AKS_POOL: _LIST.format("az aks nodepool list -g GROUP --cluster-name CLUSTER"),
}
"""By the label or annotation that reveals the provider."""
_DEFINING_KINDS: Final = frozenset(
    {"ClusterConfig", "NodePool", "MachineDeployment", "MachinePool", "MachineSet"}
)
_NOT_READ: Final = "it fits no known node group, but pools without nodes are not in this input."


def unmodelled_provisioner(decoded: DecodedInput) -> str:
    """Describe a provisioner that creates nodes unlike those of any group, or return ''."""
    if _has_node_groups(decoded):
        return ""
    has_node_pools = "NodePool" in {*decoded.listed_kinds, *_pool_kinds(decoded)}
    for node in decoded.nodes:
        if node_labels.KARPENTER_POOL in node.labels and not has_node_pools:
            has_ec2_class = any(key.startswith("karpenter.k8s.aws/") for key in node.labels)
            kinds = "nodepools,ec2nodeclasses" if has_ec2_class else "nodepools.karpenter.sh"
            return (
                "Karpenter may launch a node for it: pools and instance types without nodes are not "
                f"in this input. {_ADD.format(f'kubectl get {kinds} -o json')}"
            )
        if pool := node.labels.get(node_labels.GKE_POOL):
            is_autopilot = node.name.startswith(AUTOPILOT_NODE_PREFIX)
            if is_autopilot or pool.startswith("nap-"):
                name = "Autopilot" if is_autopilot else "node auto-provisioning"
                return f"GKE {name} may create a node for it, which no group describes. {DESCRIBE_GROUP}"
    return ""


def missing_pools(decoded: DecodedInput) -> str:
    """Say that a managed cluster's empty pools are unknown, or return '' if they are known."""
    if _has_node_groups(decoded):
        return ""
    keys = {key for node in decoded.nodes for key in (*node.labels, *node.annotations)}
    if node_labels.GKE_POOL in keys:
        # No object in the cluster shows whether node auto-provisioning is on.
        remedy = _LIST.format("gcloud container node-pools list --cluster CLUSTER")
        return f"{_NOT_READ} Neither are those that GKE could auto-provision. {remedy}"
    if not _pool_kinds(decoded).isdisjoint({*_DEFINING_KINDS, STATUS_CONFIG_MAP}):
        return ""
    provider = next((key for key in (*_REMEDIES, *node_labels.POOL_LABELS) if key in keys), None)
    return f"{_NOT_READ} {_REMEDIES.get(provider, DESCRIBE_GROUP)}" if provider else ""


def _has_node_groups(decoded: DecodedInput) -> bool:
    """Return whether the user has described the groups, which are then all that there are."""
    return any(not group.is_discovered for group in decoded.groups)


def _pool_kinds(decoded: DecodedInput) -> set[str]:
    """Return the kinds of the pool objects, and the names of the status ConfigMaps."""
    return {
        value["metadata"]["name"] if kind == "ConfigMap" else kind
        for kind, value, _ in decoded.pool_objects
    }
