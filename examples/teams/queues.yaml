# Inference owns the quota of all GPUs, and two teams borrow what it leaves, by weight.
# Kueue admits only resources that a queue covers. The quotas of CPU and memory are too large to
# matter, so that GPUs alone decide the shares.
apiVersion: kueue.x-k8s.io/v1beta2
kind: ResourceFlavor
metadata: {name: gpu}
spec:
  # Kueue adds both to each pod that it admits.
  nodeLabels: {pool: gpu}
  tolerations:
    - {key: springtide.io/scheduler, operator: Equal, value: springtide-gang, effect: NoSchedule}
---
apiVersion: kueue.x-k8s.io/v1beta2
kind: ClusterQueue
metadata: {name: serving}
spec:
  cohortName: gpu
  namespaceSelector:
    matchLabels: {kubernetes.io/metadata.name: serving}
  preemption: {reclaimWithinCohort: Any, withinClusterQueue: LowerPriority}
  resourceGroups:
    - coveredResources: [nvidia.com/gpu, cpu, memory]
      flavors:
        - name: gpu
          resources:
            - {name: nvidia.com/gpu, nominalQuota: 56} # All GPUs of the pool.
            - {name: cpu, nominalQuota: 10000}
            - {name: memory, nominalQuota: 100Ti}
---
apiVersion: v1
kind: Namespace
metadata: {name: serving}
---
apiVersion: kueue.x-k8s.io/v1beta2
kind: LocalQueue
metadata: {name: serving, namespace: serving}
spec: {clusterQueue: serving}
---
apiVersion: kueue.x-k8s.io/v1beta2
kind: ClusterQueue
metadata: {name: team-a}
spec:
  cohortName: gpu
  namespaceSelector:
    matchLabels: {kubernetes.io/metadata.name: team-a}
  fairSharing: {weight: 2}
  preemption: {reclaimWithinCohort: Any, withinClusterQueue: LowerPriority}
  resourceGroups:
    - coveredResources: [nvidia.com/gpu, cpu, memory]
      flavors:
        - name: gpu
          resources:
            - {name: nvidia.com/gpu, nominalQuota: 0}
            - {name: cpu, nominalQuota: 10000}
            - {name: memory, nominalQuota: 100Ti}
---
apiVersion: v1
kind: Namespace
metadata: {name: team-a}
---
apiVersion: kueue.x-k8s.io/v1beta2
kind: LocalQueue
metadata: {name: team-a, namespace: team-a}
spec: {clusterQueue: team-a}
---
apiVersion: kueue.x-k8s.io/v1beta2
kind: ClusterQueue
metadata: {name: team-b}
spec:
  cohortName: gpu
  namespaceSelector:
    matchLabels: {kubernetes.io/metadata.name: team-b}
  fairSharing: {weight: 1}
  preemption: {reclaimWithinCohort: Any, withinClusterQueue: LowerPriority}
  resourceGroups:
    - coveredResources: [nvidia.com/gpu, cpu, memory]
      flavors:
        - name: gpu
          resources:
            - {name: nvidia.com/gpu, nominalQuota: 0}
            - {name: cpu, nominalQuota: 10000}
            - {name: memory, nominalQuota: 100Ti}
---
apiVersion: v1
kind: Namespace
metadata: {name: team-b}
---
apiVersion: kueue.x-k8s.io/v1beta2
kind: LocalQueue
metadata: {name: team-b, namespace: team-b}
spec: {clusterQueue: team-b}
