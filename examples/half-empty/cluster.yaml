# Four nodes with four GPUs each, on which pods have 7 of the 16 GPUs.
apiVersion: v1
kind: List
items:
- apiVersion: v1
  kind: Node
  metadata:
    name: gpu-1
    labels: &labels
      kubernetes.io/hostname: gpu-1
      eks.amazonaws.com/nodegroup: l40s
      node.kubernetes.io/instance-type: g6e.12xlarge
      topology.kubernetes.io/region: us-east-1
  status: &status
    capacity: &size {cpu: "47", ephemeral-storage: 480Gi, memory: 360Gi, pods: "110", nvidia.com/gpu: "4"}
    allocatable: *size
    conditions: [{type: Ready, status: "True"}]
- apiVersion: v1
  kind: Node
  metadata:
    name: gpu-2
    labels: {<<: *labels, kubernetes.io/hostname: gpu-2}
  status: *status
- apiVersion: v1
  kind: Node
  metadata:
    name: gpu-3
    labels: {<<: *labels, kubernetes.io/hostname: gpu-3}
  status: *status
- apiVersion: v1
  kind: Node
  metadata:
    name: gpu-4
    labels: {<<: *labels, kubernetes.io/hostname: gpu-4}
  status: *status
- apiVersion: v1
  kind: Pod
  metadata:
    name: chat-7d9f8-x7k2p
    namespace: serving
    uid: chat-7d9f8-x7k2p
    labels: {app: chat, pod-template-hash: 7d9f8}
    ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: chat-7d9f8, uid: chat-7d9f8, controller: true}]
  spec:
    nodeName: gpu-1
    containers:
    - name: main
      image: registry.example/chat:1
      resources: {limits: {cpu: "8", memory: 32Gi, nvidia.com/gpu: "4"}}
  status: {phase: Running, conditions: [{type: Ready, status: "True"}]}
- apiVersion: v1
  kind: Pod
  metadata:
    name: embed-5c6b7-m4q9z
    namespace: search
    uid: embed-5c6b7-m4q9z
    labels: {app: embed, pod-template-hash: 5c6b7}
    ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: embed-5c6b7, uid: embed-5c6b7, controller: true}]
  spec:
    nodeName: gpu-2
    containers:
    - name: main
      image: registry.example/embed:1
      resources: {limits: {cpu: "8", memory: 32Gi, nvidia.com/gpu: "1"}}
  status: {phase: Running, conditions: [{type: Ready, status: "True"}]}
- apiVersion: v1
  kind: Pod
  metadata:
    name: rerank-6f7c9-t8w2d
    namespace: search
    uid: rerank-6f7c9-t8w2d
    labels: {app: rerank, pod-template-hash: 6f7c9}
    ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: rerank-6f7c9, uid: rerank-6f7c9, controller: true}]
  spec:
    nodeName: gpu-3
    volumes: [{name: cache, emptyDir: {}}]
    containers:
    - name: main
      image: registry.example/rerank:1
      resources: {limits: {cpu: "8", memory: 32Gi, nvidia.com/gpu: "1"}}
  status: {phase: Running, conditions: [{type: Ready, status: "True"}]}
- apiVersion: v1
  kind: Pod
  metadata:
    name: notebook-8b5d4-h6n5v
    namespace: research
    uid: notebook-8b5d4-h6n5v
    labels: {app: notebook, pod-template-hash: 8b5d4}
    ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: notebook-8b5d4, uid: notebook-8b5d4, controller: true}]
  spec:
    nodeName: gpu-4
    volumes: [{name: cache, emptyDir: {}}]
    containers:
    - name: main
      image: registry.example/notebook:1
      resources: {limits: {cpu: "8", memory: 32Gi, nvidia.com/gpu: "1"}}
  status: {phase: Running, conditions: [{type: Ready, status: "True"}]}
