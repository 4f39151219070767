# kubectl get nodes,pods -A -o yaml, reduced to the fields that matter for scheduling.
apiVersion: v1
kind: List
items:
- apiVersion: v1
  kind: Node
  metadata:
    name: ip-10-0-1-11
    labels:
      eks.amazonaws.com/nodegroup: general
      kubernetes.io/hostname: ip-10-0-1-11
      node.kubernetes.io/instance-type: m6i.2xlarge
      topology.kubernetes.io/zone: us-east-1a
  status:
    allocatable: {cpu: 7910m, ephemeral-storage: 90Gi, memory: 30Gi, pods: "58"}
    capacity: {cpu: 7910m, ephemeral-storage: 90Gi, memory: 30Gi, pods: "58"}
    conditions:
    - {type: Ready, status: "True"}
- apiVersion: v1
  kind: Node
  metadata:
    name: ip-10-0-1-21
    labels:
      eks.amazonaws.com/nodegroup: t4
      kubernetes.io/hostname: ip-10-0-1-21
      node.kubernetes.io/instance-type: g4dn.2xlarge
      topology.kubernetes.io/zone: us-east-1a
      nvidia.com/gpu.product: Tesla-T4
  spec:
    taints:
    - {key: nvidia.com/gpu, effect: NoSchedule}
  status:
    allocatable: {cpu: 7910m, ephemeral-storage: 90Gi, memory: 30Gi, pods: "58", nvidia.com/gpu: "1"}
    capacity: {cpu: 7910m, ephemeral-storage: 90Gi, memory: 30Gi, pods: "58", nvidia.com/gpu: "1"}
    conditions:
    - {type: Ready, status: "True"}
- apiVersion: v1
  kind: Node
  metadata:
    name: ip-10-0-1-31
    labels:
      eks.amazonaws.com/nodegroup: a10g
      kubernetes.io/hostname: ip-10-0-1-31
      node.kubernetes.io/instance-type: g5.12xlarge
      topology.kubernetes.io/zone: us-east-1a
      nvidia.com/gpu.product: NVIDIA-A10G
  spec:
    taints:
    - {key: nvidia.com/gpu, effect: NoSchedule}
  status:
    allocatable: {cpu: 47810m, ephemeral-storage: 90Gi, memory: 178Gi, pods: "58", nvidia.com/gpu: "4"}
    capacity: {cpu: 47810m, ephemeral-storage: 90Gi, memory: 178Gi, pods: "58", nvidia.com/gpu: "4"}
    conditions:
    - {type: Ready, status: "True"}
- apiVersion: v1
  kind: Pod
  metadata: {name: embed-0, namespace: ml, uid: uid-embed-0, creationTimestamp: "2026-03-02T09:00:00Z"}
  spec:
    nodeName: ip-10-0-1-21
    schedulerName: default-scheduler
    tolerations:
    - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
    containers:
    - name: main
      image: example.com/embed:1
      resources:
        requests: {cpu: "4", memory: 16Gi, nvidia.com/gpu: "1"}
        limits: {nvidia.com/gpu: "1"}
  status: {phase: Running}
- apiVersion: v1
  kind: Pod
  metadata: {name: llm-0, namespace: ml, uid: uid-llm-0, creationTimestamp: "2026-03-02T09:00:00Z"}
  spec:
    nodeName: ip-10-0-1-31
    schedulerName: default-scheduler
    tolerations:
    - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
    containers:
    - name: main
      image: example.com/llm:1
      resources:
        requests: {cpu: "24", memory: 96Gi, nvidia.com/gpu: "3"}
        limits: {nvidia.com/gpu: "3"}
  status: {phase: Running}
- apiVersion: v1
  kind: Pod
  metadata: {name: embed-1, namespace: ml, uid: uid-embed-1, creationTimestamp: "2026-03-02T09:00:00Z"}
  spec:
    schedulerName: default-scheduler
    tolerations:
    - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
    containers:
    - name: main
      image: example.com/embed:1
      resources:
        requests: {cpu: "4", memory: 16Gi, nvidia.com/gpu: "1"}
        limits: {nvidia.com/gpu: "1"}
  status: {phase: Pending}
- apiVersion: v1
  kind: Pod
  metadata: {name: train-0, namespace: ml, uid: uid-train-0, creationTimestamp: "2026-03-02T09:00:00Z"}
  spec:
    schedulerName: default-scheduler
    tolerations:
    - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
    containers:
    - name: main
      image: example.com/train:1
      resources:
        requests: {cpu: "6", memory: 28Gi, nvidia.com/gpu: "2"}
        limits: {nvidia.com/gpu: "2"}
  status: {phase: Pending}
- apiVersion: v1
  kind: Pod
  metadata: {name: train-1, namespace: ml, uid: uid-train-1, creationTimestamp: "2026-03-02T09:00:00Z"}
  spec:
    schedulerName: default-scheduler
    tolerations:
    - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
    containers:
    - name: main
      image: example.com/train:1
      resources:
        requests: {cpu: "6", memory: 28Gi, nvidia.com/gpu: "2"}
        limits: {nvidia.com/gpu: "2"}
  status: {phase: Pending}
- apiVersion: v1
  kind: Pod
  metadata: {name: train-2, namespace: ml, uid: uid-train-2, creationTimestamp: "2026-03-02T09:00:00Z"}
  spec:
    schedulerName: default-scheduler
    tolerations:
    - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
    containers:
    - name: main
      image: example.com/train:1
      resources:
        requests: {cpu: "6", memory: 28Gi, nvidia.com/gpu: "2"}
        limits: {nvidia.com/gpu: "2"}
  status: {phase: Pending}
- apiVersion: v1
  kind: Pod
  metadata: {name: train-3, namespace: ml, uid: uid-train-3, creationTimestamp: "2026-03-02T09:00:00Z"}
  spec:
    schedulerName: default-scheduler
    tolerations:
    - {key: nvidia.com/gpu, operator: Exists, effect: NoSchedule}
    containers:
    - name: main
      image: example.com/train:1
      resources:
        requests: {cpu: "6", memory: 28Gi, nvidia.com/gpu: "2"}
        limits: {nvidia.com/gpu: "2"}
  status: {phase: Pending}
