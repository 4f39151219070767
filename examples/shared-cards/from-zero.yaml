# Two empty node groups, and six pods of 20 GiB. A t4 node has more GPU memory in total, but on four cards.
apiVersion: springtide.io/v1alpha1
kind: NodeGroups
groups:
  - name: t4
    maxSize: 10
    template:
      labels: {pool: t4, gpu: "on", node.kubernetes.io/instance-type: g4dn.12xlarge}
      capacity: {cpu: 48, memory: 192Gi, nvidia.com/gpu: 40}
  - name: l40s
    maxSize: 10
    template:
      labels: {pool: l40s, gpu: "on", node.kubernetes.io/instance-type: g6e.2xlarge}
      capacity: {cpu: 8, memory: 64Gi, nvidia.com/gpu: 10}
    # A stock autoscaler is told this total and not that of t4, which is its best case.
    expectedCapacity: {nvidia.com/gpumem: 46068}
---
apiVersion: springtide.io/v1alpha1
kind: DeviceProfile
metadata: {name: t4}
spec:
  nodeSelector: {matchLabels: {pool: t4}}
  devices:
    - {vendor: NVIDIA, type: NVIDIA-Tesla T4, count: 4, memoryMiB: 15360, slots: 10, cores: 100, mode: hami-core}
---
apiVersion: springtide.io/v1alpha1
kind: DeviceProfile
metadata: {name: l40s}
spec:
  nodeSelector: {matchLabels: {pool: l40s}}
  devices:
    - {vendor: NVIDIA, type: NVIDIA-NVIDIA L40S, count: 1, memoryMiB: 46068, slots: 10, cores: 100, mode: hami-core}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: chat}
spec:
  replicas: 6
  selector: {matchLabels: {app: chat}}
  template:
    metadata: {labels: {app: chat}}
    spec:
      schedulerName: hami-scheduler
      containers:
        - name: main
          image: chat:1
          resources:
            limits: {cpu: 1, memory: 8Gi, nvidia.com/gpu: 1, nvidia.com/gpumem: 20480}
