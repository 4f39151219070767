# The node groups of `make sandbox ARGS=tidal`. Give your own node groups the same labels and taint.
apiVersion: springtide.io/v1alpha1
kind: NodeGroups
groups:
  # Whole cards with NVIDIA's device plugin, for the gang scheduler.
  - name: whole
    maxSize: 3
    template:
      labels: {pool: whole}
      taints:
        - {key: springtide.io/scheduler, value: springtide-gang, effect: NoSchedule}
      capacity: {cpu: "96", memory: 1Ti, nvidia.com/gpu: "8"}
  # Shared cards with HAMi's device plugin, for the extender.
  - name: shared
    maxSize: 2
    profile: l4
    template:
      labels: {pool: shared, gpu: "on"}
      capacity: {cpu: "24", memory: 96Gi}
---
apiVersion: springtide.io/v1alpha1
kind: DeviceProfile
metadata: {name: l4}
spec:
  nodeSelector:
    matchLabels: {pool: shared}
  devices:
    - {vendor: NVIDIA, type: NVIDIA L4, count: 2, memoryMiB: 23034, cores: 100, slots: 10, mode: hami-core}
