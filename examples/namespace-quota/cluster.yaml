# One node with two L4 cards, and a namespace with a device memory quota of 40,000 MiB.
apiVersion: v1
kind: Node
metadata:
  name: gpu-l4-1
  labels:
    example.com/node-group: l4
    kubernetes.io/hostname: gpu-l4-1
  annotations:
    hami.io/node-nvidia-register: '[{"id":"GPU-b9a4a5f2","count":10,"devmem":23034,"devcore":100,"type":"NVIDIA-NVIDIA L4","mode":"hami-core","health":true},{"id":"GPU-1c80de11","index":1,"count":10,"devmem":23034,"devcore":100,"type":"NVIDIA-NVIDIA L4","mode":"hami-core","health":true}]'
spec:
  providerID: cloud:///zone-1/l4/i-0d4b5b2a
status:
  allocatable: {cpu: '16', ephemeral-storage: 90Gi, memory: 64Gi, pods: '110', nvidia.com/gpu: '20'}
  capacity: {cpu: '16', ephemeral-storage: 90Gi, memory: 64Gi, pods: '110', nvidia.com/gpu: '20'}
  conditions:
  - {type: Ready, status: 'True'}
---
apiVersion: v1
kind: ResourceQuota
metadata:
  name: devices
  namespace: team-a
spec:
  hard:
    limits.nvidia.com/gpumem: 40000
    limits.nvidia.com/gpucores: 300
---
apiVersion: v1
kind: Pod
metadata:
  name: notebook-0
  namespace: team-a
  uid: 5a0c1e02-5d55-4a55-9d6a-0f4f3f2f5c01
  annotations:
    hami.io/vgpu-node: gpu-l4-1
    hami.io/vgpu-devices-allocated: 'GPU-b9a4a5f2,NVIDIA,16000,50:;'
spec:
  nodeName: gpu-l4-1
  containers:
  - name: notebook
    resources:
      requests: {cpu: '8', nvidia.com/gpu: '1'}
      limits: {nvidia.com/gpu: '1', nvidia.com/gpumem: '16000', nvidia.com/gpucores: '50'}
status:
  phase: Running
