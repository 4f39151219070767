# Four nodes with 8 GPUs each, in a group that may grow to six.
apiVersion: v1
kind: Node
metadata:
  name: h100-1
  labels: {kubernetes.io/hostname: h100-1, example.com/pool: h100}
status:
  capacity: {cpu: "96", ephemeral-storage: 480Gi, memory: 900Gi, pods: "110", nvidia.com/gpu: "8"}
  allocatable: {cpu: "96", ephemeral-storage: 480Gi, memory: 900Gi, pods: "110", nvidia.com/gpu: "8"}
  conditions: [{type: Ready, status: "True"}]
---
apiVersion: v1
kind: Node
metadata:
  name: h100-2
  labels: {kubernetes.io/hostname: h100-2, example.com/pool: h100}
status:
  capacity: {cpu: "96", ephemeral-storage: 480Gi, memory: 900Gi, pods: "110", nvidia.com/gpu: "8"}
  allocatable: {cpu: "96", ephemeral-storage: 480Gi, memory: 900Gi, pods: "110", nvidia.com/gpu: "8"}
  conditions: [{type: Ready, status: "True"}]
---
apiVersion: v1
kind: Node
metadata:
  name: h100-3
  labels: {kubernetes.io/hostname: h100-3, example.com/pool: h100}
status:
  capacity: {cpu: "96", ephemeral-storage: 480Gi, memory: 900Gi, pods: "110", nvidia.com/gpu: "8"}
  allocatable: {cpu: "96", ephemeral-storage: 480Gi, memory: 900Gi, pods: "110", nvidia.com/gpu: "8"}
  conditions: [{type: Ready, status: "True"}]
---
apiVersion: v1
kind: Node
metadata:
  name: h100-4
  labels: {kubernetes.io/hostname: h100-4, example.com/pool: h100}
status:
  capacity: {cpu: "96", ephemeral-storage: 480Gi, memory: 900Gi, pods: "110", nvidia.com/gpu: "8"}
  allocatable: {cpu: "96", ephemeral-storage: 480Gi, memory: 900Gi, pods: "110", nvidia.com/gpu: "8"}
  conditions: [{type: Ready, status: "True"}]
---
apiVersion: springtide.io/v1alpha1
kind: NodeGroups
groups:
- name: h100
  nodeSelector:
    matchLabels: {example.com/pool: h100}
  maxSize: 6
