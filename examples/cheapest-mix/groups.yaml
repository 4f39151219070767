# Three empty GPU groups with illustrative hourly prices.
apiVersion: springtide.io/v1alpha1
kind: NodeGroups
groups:
- name: t4
  price: 0.6
  maxSize: 20
  profile: t4
  template:
    labels: {pool: t4}
    capacity: {cpu: "8", memory: 32Gi}
- name: l4
  price: 1.7
  maxSize: 20
  profile: l4
  template:
    labels: {pool: l4}
    capacity: {cpu: "24", memory: 96Gi}
- name: a100
  price: 6.4
  maxSize: 20
  profile: a100
  template:
    labels: {pool: a100}
    capacity: {cpu: "48", memory: 192Gi}
---
apiVersion: springtide.io/v1alpha1
kind: DeviceProfile
metadata: {name: t4}
spec:
  nodeSelector:
    matchLabels: {pool: t4}
  devices:
  - {vendor: NVIDIA, type: Tesla T4, count: 1, memoryMiB: 15360, cores: 100, slots: 10, mode: hami-core}
---
apiVersion: springtide.io/v1alpha1
kind: DeviceProfile
metadata: {name: l4}
spec:
  nodeSelector:
    matchLabels: {pool: l4}
  devices:
  - {vendor: NVIDIA, type: NVIDIA L4, count: 2, memoryMiB: 23028, cores: 100, slots: 10, mode: hami-core}
---
apiVersion: springtide.io/v1alpha1
kind: DeviceProfile
metadata: {name: a100}
spec:
  nodeSelector:
    matchLabels: {pool: a100}
  devices:
  - {vendor: NVIDIA, type: NVIDIA A100-SXM4-40GB, count: 4, memoryMiB: 40960, cores: 100, slots: 10, mode: hami-core}
