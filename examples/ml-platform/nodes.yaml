# Fifteen nodes in four EKS node groups. The first node of a group spells out what the others share.
# The reports take the nodes' latest heartbeat for the present time.
apiVersion: v1
kind: List
items:

# h100-training
- apiVersion: v1
  kind: Node
  metadata:
    name: ip-10-42-17-203.ec2.internal
    labels: &h100-labels
      kubernetes.io/hostname: ip-10-42-17-203.ec2.internal
      eks.amazonaws.com/nodegroup: h100-training
      eks.amazonaws.com/capacityType: ON_DEMAND
      node.kubernetes.io/instance-type: p5.48xlarge
      topology.kubernetes.io/region: us-east-1
      topology.kubernetes.io/zone: us-east-1a
      nvidia.com/gpu.product: NVIDIA-H100-80GB-HBM3
      nvidia.com/gpu.memory: "81559"
      nvidia.com/gpu.count: "8"
  spec: &h100-spec
    taints: [{key: nvidia.com/gpu, value: "true", effect: NoSchedule}]
  status: &h100-status
    capacity: &h100-size {cpu: 191450m, ephemeral-storage: 480Gi, memory: 1992Gi, pods: "110", nvidia.com/gpu: "8"}
    allocatable: *h100-size
    conditions: [{type: Ready, status: "True", lastHeartbeatTime: "2026-12-27T09:30:00Z"}]
- apiVersion: v1
  kind: Node
  metadata:
    name: ip-10-42-21-88.ec2.internal
    labels: {<<: *h100-labels, kubernetes.io/hostname: ip-10-42-21-88.ec2.internal}
  spec: *h100-spec
  status: *h100-status
- apiVersion: v1
  kind: Node
  metadata:
    name: ip-10-42-9-141.ec2.internal
    labels: {<<: *h100-labels, kubernetes.io/hostname: ip-10-42-9-141.ec2.internal}
  spec: *h100-spec
  status: *h100-status
- apiVersion: v1
  kind: Node
  metadata:
    name: ip-10-42-28-56.ec2.internal
    labels: {<<: *h100-labels, kubernetes.io/hostname: ip-10-42-28-56.ec2.internal}
  spec: *h100-spec
  status: *h100-status

# l40s-inference
- apiVersion: v1
  kind: Node
  metadata:
    name: ip-10-42-4-112.ec2.internal
    labels: &l40s-labels
      kubernetes.io/hostname: ip-10-42-4-112.ec2.internal
      eks.amazonaws.com/nodegroup: l40s-inference
      eks.amazonaws.com/capacityType: ON_DEMAND
      node.kubernetes.io/instance-type: g6e.12xlarge
      topology.kubernetes.io/region: us-east-1
      topology.kubernetes.io/zone: us-east-1a
      nvidia.com/gpu.product: NVIDIA-L40S
      nvidia.com/gpu.memory: "46068"
      nvidia.com/gpu.count: "4"
  spec: &l40s-spec
    taints: [{key: nvidia.com/gpu, value: "true", effect: NoSchedule}]
  status: &l40s-status
    capacity: &l40s-size {cpu: 47810m, ephemeral-storage: 480Gi, memory: 365Gi, pods: "110", nvidia.com/gpu: "4"}
    allocatable: *l40s-size
    conditions: [{type: Ready, status: "True", lastHeartbeatTime: "2026-12-27T09:30:00Z"}]
- apiVersion: v1
  kind: Node
  metadata:
    name: ip-10-42-13-37.ec2.internal
    labels: {<<: *l40s-labels, kubernetes.io/hostname: ip-10-42-13-37.ec2.internal}
  spec: *l40s-spec
  status: *l40s-status
- apiVersion: v1
  kind: Node
  metadata:
    name: ip-10-42-25-190.ec2.internal
    labels: {<<: *l40s-labels, kubernetes.io/hostname: ip-10-42-25-190.ec2.internal}
  spec: *l40s-spec
  status: *l40s-status
- apiVersion: v1
  kind: Node
  metadata:
    name: ip-10-42-7-249.ec2.internal
    labels: {<<: *l40s-labels, kubernetes.io/hostname: ip-10-42-7-249.ec2.internal}
  spec: *l40s-spec
  status: *l40s-status
- apiVersion: v1
  kind: Node
  metadata:
    name: ip-10-42-30-15.ec2.internal
    labels: {<<: *l40s-labels, kubernetes.io/hostname: ip-10-42-30-15.ec2.internal}
  spec: *l40s-spec
  status: *l40s-status
# Its driver has failed, so it offers no GPU.
- apiVersion: v1
  kind: Node
  metadata:
    name: ip-10-42-19-64.ec2.internal
    labels: {<<: *l40s-labels, kubernetes.io/hostname: ip-10-42-19-64.ec2.internal}
  spec: *l40s-spec
  status: {<<: *l40s-status, allocatable: {<<: *l40s-size, nvidia.com/gpu: "0"}}

# a10g-notebooks
- apiVersion: v1
  kind: Node
  metadata:
    name: ip-10-42-2-171.ec2.internal
    labels: &a10g-labels
      kubernetes.io/hostname: ip-10-42-2-171.ec2.internal
      eks.amazonaws.com/nodegroup: a10g-notebooks
      eks.amazonaws.com/capacityType: ON_DEMAND
      node.kubernetes.io/instance-type: g5.2xlarge
      topology.kubernetes.io/region: us-east-1
      topology.kubernetes.io/zone: us-east-1a
      nvidia.com/gpu.product: NVIDIA-A10G
      nvidia.com/gpu.memory: "23028"
      nvidia.com/gpu.count: "1"
  spec: &a10g-spec
    taints: [{key: nvidia.com/gpu, value: "true", effect: NoSchedule}]
  status: &a10g-status
    capacity: &a10g-size {cpu: 7910m, ephemeral-storage: 480Gi, memory: 29Gi, pods: "110", nvidia.com/gpu: "1"}
    allocatable: *a10g-size
    conditions: [{type: Ready, status: "True", lastHeartbeatTime: "2026-12-27T09:30:00Z"}]
- apiVersion: v1
  kind: Node
  metadata:
    name: ip-10-42-11-95.ec2.internal
    labels: {<<: *a10g-labels, kubernetes.io/hostname: ip-10-42-11-95.ec2.internal}
  spec: *a10g-spec
  status: *a10g-status
- apiVersion: v1
  kind: Node
  metadata:
    name: ip-10-42-23-8.ec2.internal
    labels: {<<: *a10g-labels, kubernetes.io/hostname: ip-10-42-23-8.ec2.internal}
  spec: *a10g-spec
  status: *a10g-status

# system
- apiVersion: v1
  kind: Node
  metadata:
    name: ip-10-42-1-20.ec2.internal
    labels: &system-labels
      kubernetes.io/hostname: ip-10-42-1-20.ec2.internal
      eks.amazonaws.com/nodegroup: system
      eks.amazonaws.com/capacityType: ON_DEMAND
      node.kubernetes.io/instance-type: m6i.2xlarge
      topology.kubernetes.io/region: us-east-1
      topology.kubernetes.io/zone: us-east-1a
  status: &system-status
    capacity: &system-size {cpu: 7910m, ephemeral-storage: 480Gi, memory: 29Gi, pods: "110"}
    allocatable: *system-size
    conditions: [{type: Ready, status: "True", lastHeartbeatTime: "2026-12-27T09:30:00Z"}]
- apiVersion: v1
  kind: Node
  metadata:
    name: ip-10-42-16-133.ec2.internal
    labels: {<<: *system-labels, kubernetes.io/hostname: ip-10-42-16-133.ec2.internal}
  status: *system-status
