# The input of the pinned hashes. It sets every kind of record that they cover.
apiVersion: springtide.io/v1alpha1
kind: NodeGroups
groups:
- {name: bare, maxSize: 1, nodeSelector: {matchLabels: {pool: bare}}}
- name: shared
  maxSize: 1
  profile: shared
  ignoredTaints: [example.com/booting]
  template:
    labels: {pool: shared, disk: ssd}
    taints: [{key: team, value: ml, effect: NoSchedule}]
    capacity: {cpu: 7500m, memory: 32Gi, nvidia.com/gpu: 20}
- name: claimed
  maxSize: 1
  template:
    labels: {pool: claimed}
    taints: [{key: spot, effect: NoExecute}]
    capacity: {cpu: 8, memory: 1e10}
    resourceSlices:
    - driver: gpu.nvidia.com
      sharedCounters: [{name: card, counters: {memory: {value: 40Gi}}}]
      devices:
      - name: gpu-0
        attributes: {index: {int: 0}, shared: {bool: true}, driverVersion: {version: 1.2.3}}
        capacity:
          memory: {value: 40Gi, requestPolicy: {default: "0", validRange: {min: "0", step: 1Mi}}}
          cores: {value: "100", requestPolicy: {default: "50", validValues: ["50"]}}
        consumesCounters: [{counterSet: card, counters: {memory: {value: 40Gi}}}]
        allowMultipleAllocations: true
---
apiVersion: springtide.io/v1alpha1
kind: DeviceProfile
metadata: {name: shared, generation: 1}
spec:
  nodeSelector:
    matchExpressions: [{key: pool, operator: In, values: [shared]}]
  devices:
  - vendor: NVIDIA
    type: NVIDIA A100-SXM4-40GB
    count: 2
    memoryMiB: 40960
    cores: 100
    slots: 10
    mode: mig
    links: [[0, 100], [100, 0]]
    migGeometries:
    - {name: 1g.5gb, memoryMB: 5120, core: 14, sliceCount: 1, placements: [{start: 0, size: 1}]}
status:
  conditions: [{type: Degraded, status: "True", observedGeneration: 1, reason: Mismatch}]
  lastVerified:
    generation: 1
    devices: [{vendor: NVIDIA, type: NVIDIA A100-SXM4-40GB, count: 2, memoryMiB: 40536, slots: 10}]
---
apiVersion: springtide.io/v1alpha1
kind: DeviceProfile
metadata: {name: claimed}
spec:
  nodeSelector: {matchLabels: {pool: claimed}}
  draDriver: gpu.nvidia.com
  devices: [{vendor: NVIDIA, type: NVIDIA L4, count: 1, memoryMiB: 23034, slots: 1}]
---
apiVersion: v1
kind: Pod
metadata: {name: bare, namespace: default, uid: bare}
spec:
  containers: [{name: main, image: app}]
---
apiVersion: v1
kind: Pod
metadata:
  name: nightly-29000000-x7k2p
  namespace: ml
  uid: nightly
  ownerReferences: [{apiVersion: batch/v1, kind: Job, name: nightly-29000000, uid: job, controller: true}]
spec:
  priority: 10
  overhead: {cpu: 100m}
  nodeSelector: {disk: ssd}
  tolerations: [{key: team, operator: Equal, value: ml, effect: NoSchedule}]
  resourceClaims: [{name: gpu, resourceClaimTemplateName: one-gpu}]
  initContainers: [{name: proxy, image: app, restartPolicy: Always, resources: {requests: {cpu: "0.5"}}}]
  containers:
  - name: main
    image: app
    ports: [{containerPort: 80, hostPort: 8080}]
    resources: {requests: {memory: 1Gi}, limits: {nvidia.com/gpu: 1}}
  volumes:
  - {name: data, persistentVolumeClaim: {claimName: data}}
  - {name: scratch, ephemeral: {volumeClaimTemplate: {spec: {}}}}
  - {name: disk, gcePersistentDisk: {pdName: models, readOnly: true}}
  affinity:
    nodeAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        nodeSelectorTerms: [{matchExpressions: [{key: pool, operator: In, values: [shared]}]}]
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector: {matchExpressions: [{key: app, operator: Exists}]}
  topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: nightly}}}
