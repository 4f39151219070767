apiVersion: v1
kind: List
items:
- apiVersion: v1
  kind: Node
  metadata:
    name: l4-1
    annotations:
      hami.io/node-nvidia-register: '[{"id":"GPU-l4-1-0","count":10,"devmem":23034,"devcore":100,"type":"NVIDIA-NVIDIA L4","mode":"hami-core","health":true},{"id":"GPU-l4-1-1","index":1,"count":10,"devmem":23034,"devcore":100,"type":"NVIDIA-NVIDIA L4","mode":"hami-core","health":true},{"id":"GPU-l4-1-2","index":2,"count":10,"devmem":23034,"devcore":100,"type":"NVIDIA-NVIDIA L4","numa":1,"mode":"hami-core","health":true},{"id":"GPU-l4-1-3","index":3,"count":10,"devmem":23034,"devcore":100,"type":"NVIDIA-NVIDIA L4","numa":1,"mode":"hami-core","health":true}]'
    labels:
      kubernetes.io/hostname: l4-1
      node.kubernetes.io/instance-type: gpu.l4.4x
  status:
    allocatable: &id001
      cpu: '32'
      ephemeral-storage: 480Gi
      memory: 128Gi
      pods: '110'
      nvidia.com/gpu: '40'
    capacity: *id001
    conditions:
    - type: Ready
      status: 'True'
      lastTransitionTime: '2026-11-30T08:00:00Z'
- apiVersion: v1
  kind: Node
  metadata:
    name: l4-2
    annotations:
      hami.io/node-nvidia-register: '[{"id":"GPU-l4-2-0","count":10,"devmem":23034,"devcore":100,"type":"NVIDIA-NVIDIA L4","mode":"hami-core","health":true},{"id":"GPU-l4-2-1","index":1,"count":10,"devmem":23034,"devcore":100,"type":"NVIDIA-NVIDIA L4","mode":"hami-core","health":true},{"id":"GPU-l4-2-2","index":2,"count":10,"devmem":23034,"devcore":100,"type":"NVIDIA-NVIDIA L4","numa":1,"mode":"hami-core","health":true},{"id":"GPU-l4-2-3","index":3,"count":10,"devmem":23034,"devcore":100,"type":"NVIDIA-NVIDIA L4","numa":1,"mode":"hami-core","health":true}]'
    labels:
      kubernetes.io/hostname: l4-2
      node.kubernetes.io/instance-type: gpu.l4.4x
  status:
    allocatable: &id002
      cpu: '32'
      ephemeral-storage: 480Gi
      memory: 128Gi
      pods: '110'
      nvidia.com/gpu: '40'
    capacity: *id002
    conditions:
    - type: Ready
      status: 'True'
      lastTransitionTime: '2026-11-30T08:00:00Z'
- apiVersion: v1
  kind: Node
  metadata:
    name: l4-3
    annotations:
      hami.io/node-nvidia-register: '[{"id":"GPU-l4-3-0","count":10,"devmem":23034,"devcore":100,"type":"NVIDIA-NVIDIA L4","mode":"hami-core","health":true},{"id":"GPU-l4-3-1","index":1,"count":10,"devmem":23034,"devcore":100,"type":"NVIDIA-NVIDIA L4","mode":"hami-core","health":true},{"id":"GPU-l4-3-2","index":2,"count":10,"devmem":23034,"devcore":100,"type":"NVIDIA-NVIDIA L4","numa":1,"mode":"hami-core","health":true}]'
    labels:
      kubernetes.io/hostname: l4-3
      node.kubernetes.io/instance-type: gpu.l4.4x
  status:
    allocatable: &id003
      cpu: '32'
      ephemeral-storage: 480Gi
      memory: 128Gi
      pods: '110'
      nvidia.com/gpu: '30'
    capacity: *id003
    conditions:
    - type: Ready
      status: 'True'
      lastTransitionTime: '2026-11-30T08:00:00Z'
- apiVersion: v1
  kind: Node
  metadata:
    name: l4-4
    annotations: {}
    labels:
      kubernetes.io/hostname: l4-4
      node.kubernetes.io/instance-type: gpu.l4.4x
  status:
    allocatable: &id004
      cpu: '32'
      ephemeral-storage: 480Gi
      memory: 128Gi
      pods: '110'
    capacity: *id004
    conditions:
    - type: Ready
      status: 'True'
      lastTransitionTime: '2026-11-30T08:00:00Z'
- apiVersion: v1
  kind: Node
  metadata:
    name: l4-big-1
    annotations:
      hami.io/node-nvidia-register: '[{"id":"GPU-l4-big-1-0","count":10,"devmem":24064,"devcore":100,"type":"NVIDIA-NVIDIA L4","mode":"hami-core","health":true},{"id":"GPU-l4-big-1-1","index":1,"count":10,"devmem":24064,"devcore":100,"type":"NVIDIA-NVIDIA L4","mode":"hami-core","health":true},{"id":"GPU-l4-big-1-2","index":2,"count":10,"devmem":24064,"devcore":100,"type":"NVIDIA-NVIDIA L4","mode":"hami-core","health":true},{"id":"GPU-l4-big-1-3","index":3,"count":10,"devmem":24064,"devcore":100,"type":"NVIDIA-NVIDIA L4","mode":"hami-core","health":true},{"id":"GPU-l4-big-1-4","index":4,"count":10,"devmem":24064,"devcore":100,"type":"NVIDIA-NVIDIA L4","numa":1,"mode":"hami-core","health":true},{"id":"GPU-l4-big-1-5","index":5,"count":10,"devmem":24064,"devcore":100,"type":"NVIDIA-NVIDIA L4","numa":1,"mode":"hami-core","health":true},{"id":"GPU-l4-big-1-6","index":6,"count":10,"devmem":24064,"devcore":100,"type":"NVIDIA-NVIDIA L4","numa":1,"mode":"hami-core","health":true},{"id":"GPU-l4-big-1-7","index":7,"count":10,"devmem":24064,"devcore":100,"type":"NVIDIA-NVIDIA L4","numa":1,"mode":"hami-core","health":true}]'
    labels:
      kubernetes.io/hostname: l4-big-1
      node.kubernetes.io/instance-type: gpu.l4.8x
  status:
    allocatable: &id005
      cpu: '32'
      ephemeral-storage: 480Gi
      memory: 128Gi
      pods: '110'
      nvidia.com/gpu: '80'
    capacity: *id005
    conditions:
    - type: Ready
      status: 'True'
      lastTransitionTime: '2026-11-30T08:00:00Z'
- apiVersion: v1
  kind: Node
  metadata:
    name: t4-1
    annotations:
      hami.io/node-nvidia-register: '[{"id":"GPU-t4-1","count":10,"devmem":"much"}]'
    labels:
      kubernetes.io/hostname: t4-1
      node.kubernetes.io/instance-type: gpu.t4.1x
  status:
    allocatable: &id006
      cpu: '32'
      ephemeral-storage: 480Gi
      memory: 128Gi
      pods: '110'
    capacity: *id006
    conditions:
    - type: Ready
      status: 'True'
      lastTransitionTime: '2026-11-30T08:00:00Z'
