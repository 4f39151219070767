# The node groups of `make sandbox`, and the GPUs that their nodes register.
apiVersion: springtide.io/v1alpha1
kind: NodeGroups
groups:
- name: l4
  maxSize: 20
  profile: l4
  template:
    labels: {pool: l4}
    capacity: {cpu: "24", memory: 96Gi}
- name: a100
  maxSize: 10
  profile: a100
  template:
    labels: {pool: a100}
    capacity: {cpu: "48", memory: 680Gi}
---
apiVersion: springtide.io/v1alpha1
kind: DeviceProfile
metadata: {name: l4}
spec:
  nodeSelector:
    matchLabels: {pool: l4}
  devices:
  - {vendor: NVIDIA, type: NVIDIA L4, count: 2, memoryMiB: 23034, cores: 100, slots: 10, mode: hami-core}
---
apiVersion: springtide.io/v1alpha1
kind: DeviceProfile
metadata: {name: a100}
spec:
  nodeSelector:
    matchLabels: {pool: a100}
  devices:
  - {vendor: NVIDIA, type: NVIDIA A100-SXM4-80GB, count: 4, memoryMiB: 81920, cores: 100, slots: 10, mode: hami-core}
