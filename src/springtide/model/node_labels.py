"""Well-known node labels that identify pools, hardware and location."""

import re
from typing import Final

INSTANCE_TYPE: Final = "node.kubernetes.io/instance-type"
ZONE: Final = "topology.kubernetes.io/zone"
EBS_ZONE: Final = "topology.ebs.csi.aws.com/zone"
REGION: Final = "topology.kubernetes.io/region"
ARCH: Final = "kubernetes.io/arch"
OS: Final = "kubernetes.io/os"
GPU_PRODUCT: Final = "nvidia.com/gpu.product"
KARPENTER_POOL: Final = "karpenter.sh/nodepool"
KARPENTER_CAPACITY_TYPE: Final = "karpenter.sh/capacity-type"
KARPENTER_REGISTERED: Final = "karpenter.sh/registered"
KARPENTER_INITIALIZED: Final = "karpenter.sh/initialized"
RESERVED: Final = "reserved"
"""The capacity type of a node in a capacity reservation."""
EKS_POOL: Final = "eks.amazonaws.com/nodegroup"
EKS_CAPACITY_TYPE: Final = "eks.amazonaws.com/capacityType"
EKS_COMPUTE_TYPE: Final = "eks.amazonaws.com/compute-type"
EKSCTL_POOL: Final = "alpha.eksctl.io/nodegroup-name"
EKSCTL_LIFECYCLE: Final = "node-lifecycle"
CLUSTER_API_SPOT: Final = "cluster.x-k8s.io/interruptible"
GKE_POOL: Final = "cloud.google.com/gke-nodepool"
GKE_ACCELERATOR: Final = "cloud.google.com/gke-accelerator"
GKE_COMPUTE_CLASS: Final = "cloud.google.com/compute-class"
GKE_TPU_TOPOLOGY: Final = "cloud.google.com/gke-tpu-topology"
GKE_PROVISIONING: Final = "cloud.google.com/gke-provisioning"
GKE_RESERVATION: Final = "cloud.google.com/reservation-name"
GKE_QUEUED: Final = "cloud.google.com/gke-queued"
GKE_OS_TAINT: Final = "node.kubernetes.io/os"
AKS_POOL: Final = "kubernetes.azure.com/agentpool"
AKS_PRIORITY: Final = "kubernetes.azure.com/scalesetpriority"
OPENSHIFT_SPOT: Final = "machine.openshift.io/interruptible-instance"

KARPENTER_WELL_KNOWN: Final = re.compile(
    r"(beta\.)?kubernetes\.io/(arch|os)|(node|beta)\.kubernetes\.io/(instance-type|windows-build)"
    r"|(topology|failure-domain\.beta)\.kubernetes\.io/(zone|region)"
    r"|karpenter\.[a-z0-9.]+/.+|topology\.k8s\.aws/zone-id"
    r"|topology\.(ebs\.csi\.aws\.com|disk\.csi\.azure\.com|gke\.io)/zone"
    r"|eks\.amazonaws\.com/(instance|capacity-reservation)-.+|cloud\.google\.com/gke-accelerator"
    r"|kubernetes\.azure\.com/(sku-.+|cluster|mode|(scaleset)?priority|os-sku|fips_enabled)"
)
"""The labels whose values Karpenter's providers know for each instance type and offering."""
POOL_LABELS: Final = (
    KARPENTER_POOL,
    "karpenter.sh/provisioner-name",
    EKS_POOL,
    EKSCTL_POOL,
    GKE_POOL,
    AKS_POOL,
    "agentpool",
    "node.alibabacloud.com/nodepool-id",
    "alibabacloud.com/nodepool-id",
    "kops.k8s.io/instancegroup",
)
"""Labels whose value is the name of a node pool, in order of precedence."""

HARDWARE_LABELS: Final = (INSTANCE_TYPE, "beta.kubernetes.io/instance-type", GPU_PRODUCT)
"""Labels that group the nodes outside any pool, in order of precedence."""

HAMI_LABELS: Final = (("gpu", "on"), ("ascend", "on"))
"""The default node selectors of HAMi's device plugins."""

VARIANT_LABELS: Final = (INSTANCE_TYPE, ZONE, KARPENTER_CAPACITY_TYPE, EKS_CAPACITY_TYPE, OS)
"""Nodes of one pool that differ in one of these labels are not interchangeable."""

CONTROL_PLANE_LABELS: Final = (
    "node-role.kubernetes.io/control-plane",
    "node-role.kubernetes.io/master",
)
VIRTUAL_LABELS: Final = (("type", "virtual-kubelet"), (EKS_COMPUTE_TYPE, "fargate"))
