"""Infers from a cluster's nodes which node group definitions the input lacks, and how to get them."""

from typing import Final

from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.engine.templates.suitability import required_values
from springtide.model import node_labels
from springtide.model.pod import PodSpec
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.platforms import AUTO_CREATED_POOL_PREFIX, AUTOPILOT_NODE_PREFIX
from springtide.wire.k8s.pool_kinds import (
    CLOUD_KINDS,
    GKE_CLUSTER,
    GKE_NODE_POOL,
    STATUS_CONFIG_MAP,
)
from springtide.wire.pools.spec import CLUSTER_API_OWNER, OPENSHIFT_MACHINE

DESCRIBE_GROUP: Final = (
    "Describe the nodes in the output of `springtide groups`, and pass that file with --groups."
)
_ADD: Final = "Add the output of `{}`."
_REMEDIES: Final = {
    OPENSHIFT_MACHINE: _ADD.format("kubectl get machinesets.machine.openshift.io -A -o json"),
    CLUSTER_API_OWNER: _ADD.format(
        "kubectl get machinedeployments,machinepools -A -o json --context MANAGEMENT_CLUSTER"
    ),
    node_labels.EKS_POOL: "Add the output of `aws eks describe-nodegroup` for each node group.",
    node_labels.EKSCTL_POOL: "Add the cluster's eksctl ClusterConfig.",
    node_labels.AKS_POOL: _ADD.format(
        "az aks nodepool list -g GROUP --cluster-name CLUSTER -o json"
    ),
}
"""By the label or annotation that reveals the provider."""
_DEFINING_KINDS: Final = frozenset(
    {"ClusterConfig", "NodePool", "MachineDeployment", "MachinePool", "MachineSet"}
)
_NODE_CLASSES: Final = {
    "karpenter.k8s.aws": "ec2nodeclasses",
    "karpenter.azure.com": "aksnodeclasses",
    "karpenter.k8s.gcp": "gcenodeclasses",
}
_ADD_GKE_CLUSTER: Final = _ADD.format("gcloud container clusters describe CLUSTER --format json")
_AUTO_PROVISIONED_LABELS: Final = frozenset(
    {
        node_labels.GKE_ACCELERATOR,
        f"{node_labels.GKE_ACCELERATOR}-count",
        node_labels.ZONE,
        node_labels.OS,
        node_labels.ARCH,
    }
)
_NOT_READ: Final = "empty node groups were not read."


def unmodelled_provisioner(decoded: DecodedInput) -> str:
    """Describe a provisioner that creates nodes unlike those of any group, or return ''."""
    if _has_node_groups(decoded):
        return ""
    has_node_pools = "NodePool" in {*decoded.listed_kinds, *_pool_kinds(decoded)}
    for node in decoded.nodes:
        if node_labels.KARPENTER_POOL in node.labels and not has_node_pools:
            classes = (_NODE_CLASSES.get(key.partition("/")[0]) for key in node.labels)
            node_class = next(filter(None, classes), "")
            kinds = f"nodepools,{node_class}" if node_class else "nodepools.karpenter.sh"
            remedy = _ADD.format(f"kubectl get {kinds} -o json")
            return f"Karpenter's NodePools were not read. {remedy}"
        if pool := node.labels.get(node_labels.GKE_POOL):
            if node.name.startswith(AUTOPILOT_NODE_PREFIX):
                return _describe_gke("Autopilot", decoded)
            # A ComputeClass also creates pools in a cluster without node auto-provisioning.
            is_auto_created = pool.startswith(AUTO_CREATED_POOL_PREFIX)
            if is_auto_created and node_labels.GKE_COMPUTE_CLASS not in node.labels:
                return _describe_gke("node auto-provisioning", decoded)
    return _describe_gke("node auto-provisioning", decoded) if _auto_provisions(decoded) else ""


def has_auto_provisioned_groups(decoded: DecodedInput, spec: PodSpec) -> bool:
    """Return whether the discovered groups have every node that GKE could create for a pod.

    They do if it names its GPU, and needs no label or resource that GKE adds on demand.
    """
    keys = {key for key, _ in spec.node_selector}
    keys.update(expr.key for term in spec.required_node_terms or () for expr in term.expressions)
    return (
        bool(required_values(spec, node_labels.GKE_ACCELERATOR))
        and keys <= _AUTO_PROVISIONED_LABELS
        and all(name == "nvidia.com/gpu" for name in pod_requests(spec) if "/" in name)
        and not spec.device_claims
        and _auto_provisions(decoded)
    )


def _auto_provisions(decoded: DecodedInput) -> bool:
    sections = (
        value.get("autoscaling") for kind, value, _ in decoded.pool_objects if kind == GKE_CLUSTER
    )
    return any(
        isinstance(item, dict) and item.get("enableNodeAutoprovisioning") for item in sections
    )


def _describe_gke(provisioner: str, decoded: DecodedInput) -> str:
    remedy = DESCRIBE_GROUP if GKE_CLUSTER in _pool_kinds(decoded) else _ADD_GKE_CLUSTER
    return f"GKE {provisioner} may create a node for it. {remedy}"


def missing_pools(decoded: DecodedInput) -> str:
    """Say that a managed cluster's empty pools are unknown, or return '' if they are known."""
    kinds = _pool_kinds(decoded)
    if _has_node_groups(decoded) or GKE_CLUSTER in kinds:
        return ""
    keys = {key for node in decoded.nodes for key in (*node.labels, *node.annotations)}
    is_listed = _lists_all_pools(decoded)
    if node_labels.GKE_POOL in keys or GKE_NODE_POOL in kinds:
        # Only the cluster's description shows whether node auto-provisioning is on.
        doubt = "GKE may auto-provision a node pool." if is_listed else _NOT_READ
        return f"{doubt} {_ADD_GKE_CLUSTER}"
    if is_listed or not kinds.isdisjoint({*_DEFINING_KINDS, STATUS_CONFIG_MAP}):
        return ""
    provider = next((key for key in (*_REMEDIES, *node_labels.POOL_LABELS) if key in keys), None)
    return f"{_NOT_READ} {_REMEDIES.get(provider, DESCRIBE_GROUP)}" if provider else ""


def zone_remedy(decoded: DecodedInput) -> str:
    """Say how to supply the zones of a NodePool."""
    is_ec2 = any(
        "EC2NodeClass" in str(value.get("spec"))
        for kind, value, _ in decoded.pool_objects
        if kind == "NodePool"
    )
    if is_ec2:
        return _ADD.format("kubectl get ec2nodeclasses -o json")
    return f"List its zones in a requirement on {node_labels.ZONE}."


def _lists_all_pools(decoded: DecodedInput) -> bool:
    """Return whether a cloud's output has every pool with nodes, and so presumably the others."""
    names = {
        str(value.get("nodegroupName") or value.get("name"))
        for kind, value, _ in decoded.pool_objects
        if kind in CLOUD_KINDS
    }
    keys = (node_labels.EKS_POOL, node_labels.GKE_POOL, node_labels.AKS_POOL)
    pools = (node.labels.get(key) for node in decoded.nodes for key in keys)
    return bool(names) and names.issuperset(filter(None, pools))


def _has_node_groups(decoded: DecodedInput) -> bool:
    """Return whether the user has described the groups, which are then all that there are."""
    return any(not group.is_discovered for group in decoded.groups)


def _pool_kinds(decoded: DecodedInput) -> set[str]:
    """Return the kinds of the pool objects, and the names of the status ConfigMaps."""
    return {
        value["metadata"]["name"] if kind == "ConfigMap" else kind
        for kind, value, _ in decoded.pool_objects
    }
