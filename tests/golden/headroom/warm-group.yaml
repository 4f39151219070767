apiVersion: springtide.io/v1alpha1
kind: Headroom
summary: 5 of 28 devices on 6 nodes in 4 groups are unused, 83% of device memory is in use.
poolsBy: group
asks:
- name: team-a/web
  source: Pods
  text: cpu=2 memory=4Gi
  requests:
    cpu: '2'
    memory: 4Gi
  workloads:
  - team-a/web
  running: 4
  waiting: 0
  more: 58
  isAtLeast: false
  nodes: 2
  onOneNode: 29
  node: cpu-large-1
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node(s) had untolerated taint(s)
      nodes: 2
      devices: 0
      isLasting: true
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node(s) had untolerated taint(s)
      nodes: 1
      devices: 0
      isLasting: true
  - pool: t4
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node(s) had untolerated taint(s)
      nodes: 1
      devices: 0
      isLasting: true
  - pool: cpu-large
    more: 58
    nodes: 2
    onOneNode: 29
    limits:
    - reason: Insufficient cpu
      nodes: 2
      devices: 0
      isLasting: false
  limits:
  - reason: Insufficient cpu
    nodes: 2
    devices: 0
    isLasting: false
  - reason: node(s) had untolerated taint(s)
    nodes: 4
    devices: 0
    isLasting: true
  denied: ''
  device: ''
  portion: ''
- name: team-b/embed
  source: Pods
  text: gpu=1 gpucores=30 gpumem=7000 cpu=4 memory=16Gi
  requests:
    nvidia.com/gpu: '1'
    nvidia.com/gpucores: '30'
    nvidia.com/gpumem: '7000'
    cpu: '4'
    memory: 16Gi
  workloads:
  - team-b/embed
  running: 3
  waiting: 0
  more: 13
  isAtLeast: false
  nodes: 1
  onOneNode: 13
  node: gpu-t4-1
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientCore
      nodes: 2
      devices: 16
      isLasting: false
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientCore
      nodes: 1
      devices: 4
      isLasting: false
  - pool: t4
    more: 13
    nodes: 1
    onOneNode: 13
    limits:
    - reason: CardInsufficientMemory
      nodes: 1
      devices: 8
      isLasting: false
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientCore
    nodes: 3
    devices: 20
    isLasting: false
  - reason: CardInsufficientMemory
    nodes: 1
    devices: 8
    isLasting: false
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  denied: ''
  device: ''
  portion: ''
- name: team-a/train
  source: Pods
  text: gpu=3 gpucores=100 gpumem=73728 cpu=24 memory=256Gi
  requests:
    nvidia.com/gpu: '3'
    nvidia.com/gpucores: '100'
    nvidia.com/gpumem: '73728'
    cpu: '24'
    memory: 256Gi
  workloads:
  - team-a/train
  running: 0
  waiting: 2
  more: 0
  isAtLeast: false
  nodes: 0
  onOneNode: 0
  node: ''
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientMemory
      nodes: 2
      devices: 16
      isLasting: false
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientMemory
      nodes: 1
      devices: 4
      isLasting: false
  - pool: t4
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientMemory
      nodes: 1
      devices: 8
      isLasting: true
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientMemory
    nodes: 3
    devices: 20
    isLasting: false
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  - reason: CardInsufficientMemory
    nodes: 1
    devices: 8
    isLasting: true
  denied: ''
  device: ''
  portion: ''
- name: team-c/pretrain
  source: Pods
  text: gpu=8 gpucores=100 gpumem=73728 cpu=64 memory=512Gi
  requests:
    nvidia.com/gpu: '8'
    nvidia.com/gpucores: '100'
    nvidia.com/gpumem: '73728'
    cpu: '64'
    memory: 512Gi
  workloads:
  - team-c/pretrain
  running: 2
  waiting: 0
  more: 0
  isAtLeast: false
  nodes: 0
  onOneNode: 0
  node: ''
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: Insufficient cpu
      nodes: 2
      devices: 0
      isLasting: false
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: Insufficient cpu
      nodes: 1
      devices: 0
      isLasting: false
    - reason: Insufficient memory
      nodes: 1
      devices: 0
      isLasting: false
  - pool: t4
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: Insufficient memory
      nodes: 1
      devices: 0
      isLasting: true
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: Insufficient cpu
      nodes: 2
      devices: 0
      isLasting: true
    - reason: Insufficient memory
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: Insufficient cpu
    nodes: 3
    devices: 0
    isLasting: false
  - reason: Insufficient memory
    nodes: 1
    devices: 0
    isLasting: false
  - reason: Insufficient memory
    nodes: 3
    devices: 0
    isLasting: true
  - reason: Insufficient cpu
    nodes: 2
    devices: 0
    isLasting: true
  denied: ''
  device: ''
  portion: ''
- name: team-b/big
  source: Pods
  text: gpu=1 gpucores=100 gpumem=90000 cpu=8 memory=128Gi
  requests:
    nvidia.com/gpu: '1'
    nvidia.com/gpucores: '100'
    nvidia.com/gpumem: '90000'
    cpu: '8'
    memory: 128Gi
  workloads:
  - team-b/big
  running: 0
  waiting: 1
  more: 0
  isAtLeast: false
  nodes: 0
  onOneNode: 0
  node: ''
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientMemory
      nodes: 2
      devices: 16
      isLasting: true
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientMemory
      nodes: 1
      devices: 4
      isLasting: true
  - pool: t4
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientMemory
      nodes: 1
      devices: 8
      isLasting: true
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientMemory
    nodes: 4
    devices: 28
    isLasting: true
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  denied: ''
  device: ''
  portion: ''
- name: team-b/svc
  source: Pods
  text: gpu=2 gpucores=80 gpumem=65536 cpu=16 memory=128Gi
  requests:
    nvidia.com/gpu: '2'
    nvidia.com/gpucores: '80'
    nvidia.com/gpumem: '65536'
    cpu: '16'
    memory: 128Gi
  workloads:
  - team-b/svc
  running: 0
  waiting: 1
  more: 0
  isAtLeast: false
  nodes: 0
  onOneNode: 0
  node: ''
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientMemory
      nodes: 2
      devices: 16
      isLasting: false
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientMemory
      nodes: 1
      devices: 4
      isLasting: false
  - pool: t4
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientMemory
      nodes: 1
      devices: 8
      isLasting: true
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientMemory
    nodes: 3
    devices: 20
    isLasting: false
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  - reason: CardInsufficientMemory
    nodes: 1
    devices: 8
    isLasting: true
  denied: ''
  device: ''
  portion: ''
- name: team-d/finetune
  source: Pods
  text: gpu=4 gpucores=80 gpumem=65536 cpu=48 memory=384Gi
  requests:
    nvidia.com/gpu: '4'
    nvidia.com/gpucores: '80'
    nvidia.com/gpumem: '65536'
    cpu: '48'
    memory: 384Gi
  workloads:
  - team-d/finetune
  running: 1
  waiting: 0
  more: 0
  isAtLeast: false
  nodes: 0
  onOneNode: 0
  node: ''
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: Insufficient cpu
      nodes: 2
      devices: 0
      isLasting: false
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: Insufficient cpu
      nodes: 1
      devices: 0
      isLasting: false
    - reason: Insufficient memory
      nodes: 1
      devices: 0
      isLasting: false
  - pool: t4
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: Insufficient memory
      nodes: 1
      devices: 0
      isLasting: true
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: Insufficient cpu
    nodes: 3
    devices: 0
    isLasting: false
  - reason: Insufficient memory
    nodes: 1
    devices: 0
    isLasting: false
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  - reason: Insufficient memory
    nodes: 1
    devices: 0
    isLasting: true
  denied: ''
  device: ''
  portion: ''
- name: 1-8-of-nvidia-a100-sxm4-80gb
  source: Ladder
  text: 1/8 of NVIDIA A100-SXM4-80GB (10240 MiB)
  requests:
    nvidia.com/gpu: '1'
    nvidia.com/gpumem: '10240'
  workloads: []
  running: 0
  waiting: 0
  more: 0
  isAtLeast: false
  nodes: 0
  onOneNode: 0
  node: ''
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientMemory
      nodes: 2
      devices: 16
      isLasting: false
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 4
      isLasting: true
  - pool: t4
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 8
      isLasting: true
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientMemory
    nodes: 2
    devices: 16
    isLasting: false
  - reason: CardTypeMismatch
    nodes: 2
    devices: 12
    isLasting: true
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  denied: ''
  device: NVIDIA A100-SXM4-80GB
  portion: 1/8
- name: 1-4-of-nvidia-a100-sxm4-80gb
  source: Ladder
  text: 1/4 of NVIDIA A100-SXM4-80GB (20480 MiB)
  requests:
    nvidia.com/gpu: '1'
    nvidia.com/gpumem: '20480'
  workloads: []
  running: 0
  waiting: 0
  more: 0
  isAtLeast: false
  nodes: 0
  onOneNode: 0
  node: ''
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientMemory
      nodes: 2
      devices: 16
      isLasting: false
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 4
      isLasting: true
  - pool: t4
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 8
      isLasting: true
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientMemory
    nodes: 2
    devices: 16
    isLasting: false
  - reason: CardTypeMismatch
    nodes: 2
    devices: 12
    isLasting: true
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  denied: ''
  device: NVIDIA A100-SXM4-80GB
  portion: 1/4
- name: 1-2-of-nvidia-a100-sxm4-80gb
  source: Ladder
  text: 1/2 of NVIDIA A100-SXM4-80GB (40960 MiB)
  requests:
    nvidia.com/gpu: '1'
    nvidia.com/gpumem: '40960'
  workloads: []
  running: 0
  waiting: 0
  more: 0
  isAtLeast: false
  nodes: 0
  onOneNode: 0
  node: ''
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientMemory
      nodes: 2
      devices: 16
      isLasting: false
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 4
      isLasting: true
  - pool: t4
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 8
      isLasting: true
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientMemory
    nodes: 2
    devices: 16
    isLasting: false
  - reason: CardTypeMismatch
    nodes: 2
    devices: 12
    isLasting: true
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  denied: ''
  device: NVIDIA A100-SXM4-80GB
  portion: 1/2
- name: 1-whole-nvidia-a100-sxm4-80gb
  source: Ladder
  text: 1 whole NVIDIA A100-SXM4-80GB
  requests:
    nvidia.com/gpu: '1'
    nvidia.com/gpucores: '100'
  workloads: []
  running: 0
  waiting: 0
  more: 0
  isAtLeast: false
  nodes: 0
  onOneNode: 0
  node: ''
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientMemory
      nodes: 2
      devices: 16
      isLasting: false
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 4
      isLasting: true
  - pool: t4
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 8
      isLasting: true
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientMemory
    nodes: 2
    devices: 16
    isLasting: false
  - reason: CardTypeMismatch
    nodes: 2
    devices: 12
    isLasting: true
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  denied: ''
  device: NVIDIA A100-SXM4-80GB
  portion: '1'
- name: 2-whole-nvidia-a100-sxm4-80gb
  source: Ladder
  text: 2 whole NVIDIA A100-SXM4-80GB
  requests:
    nvidia.com/gpu: '2'
    nvidia.com/gpucores: '100'
  workloads: []
  running: 0
  waiting: 0
  more: 0
  isAtLeast: false
  nodes: 0
  onOneNode: 0
  node: ''
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientMemory
      nodes: 2
      devices: 16
      isLasting: false
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 4
      isLasting: true
  - pool: t4
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 8
      isLasting: true
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientMemory
    nodes: 2
    devices: 16
    isLasting: false
  - reason: CardTypeMismatch
    nodes: 2
    devices: 12
    isLasting: true
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  denied: ''
  device: NVIDIA A100-SXM4-80GB
  portion: '2'
- name: 4-whole-nvidia-a100-sxm4-80gb
  source: Ladder
  text: 4 whole NVIDIA A100-SXM4-80GB
  requests:
    nvidia.com/gpu: '4'
    nvidia.com/gpucores: '100'
  workloads: []
  running: 0
  waiting: 0
  more: 0
  isAtLeast: false
  nodes: 0
  onOneNode: 0
  node: ''
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientMemory
      nodes: 2
      devices: 16
      isLasting: false
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 4
      isLasting: true
  - pool: t4
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 8
      isLasting: true
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientMemory
    nodes: 2
    devices: 16
    isLasting: false
  - reason: CardTypeMismatch
    nodes: 2
    devices: 12
    isLasting: true
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  denied: ''
  device: NVIDIA A100-SXM4-80GB
  portion: '4'
- name: 8-whole-nvidia-a100-sxm4-80gb
  source: Ladder
  text: 8 whole NVIDIA A100-SXM4-80GB
  requests:
    nvidia.com/gpu: '8'
    nvidia.com/gpucores: '100'
  workloads: []
  running: 0
  waiting: 0
  more: 0
  isAtLeast: false
  nodes: 0
  onOneNode: 0
  node: ''
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientMemory
      nodes: 2
      devices: 16
      isLasting: false
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: NodeInsufficientDevice
      nodes: 1
      devices: 0
      isLasting: true
  - pool: t4
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 8
      isLasting: true
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientMemory
    nodes: 2
    devices: 16
    isLasting: false
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  - reason: CardTypeMismatch
    nodes: 1
    devices: 8
    isLasting: true
  - reason: NodeInsufficientDevice
    nodes: 1
    devices: 0
    isLasting: true
  denied: ''
  device: NVIDIA A100-SXM4-80GB
  portion: '8'
- name: 1-8-of-nvidia-h100-80gb-hbm3
  source: Ladder
  text: 1/8 of NVIDIA H100 80GB HBM3 (10194 MiB)
  requests:
    nvidia.com/gpu: '1'
    nvidia.com/gpumem: '10194'
  workloads: []
  running: 0
  waiting: 0
  more: 4
  isAtLeast: false
  nodes: 1
  onOneNode: 4
  node: gpu-h100-1
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 2
      devices: 16
      isLasting: true
  - pool: h100
    more: 4
    nodes: 1
    onOneNode: 4
    limits:
    - reason: CardInsufficientMemory
      nodes: 1
      devices: 4
      isLasting: false
  - pool: t4
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 8
      isLasting: true
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientMemory
    nodes: 1
    devices: 4
    isLasting: false
  - reason: CardTypeMismatch
    nodes: 3
    devices: 24
    isLasting: true
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  denied: ''
  device: NVIDIA H100 80GB HBM3
  portion: 1/8
- name: 1-4-of-nvidia-h100-80gb-hbm3
  source: Ladder
  text: 1/4 of NVIDIA H100 80GB HBM3 (20389 MiB)
  requests:
    nvidia.com/gpu: '1'
    nvidia.com/gpumem: '20389'
  workloads: []
  running: 0
  waiting: 0
  more: 0
  isAtLeast: false
  nodes: 0
  onOneNode: 0
  node: ''
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 2
      devices: 16
      isLasting: true
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientMemory
      nodes: 1
      devices: 4
      isLasting: false
  - pool: t4
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 8
      isLasting: true
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientMemory
    nodes: 1
    devices: 4
    isLasting: false
  - reason: CardTypeMismatch
    nodes: 3
    devices: 24
    isLasting: true
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  denied: ''
  device: NVIDIA H100 80GB HBM3
  portion: 1/4
- name: 1-2-of-nvidia-h100-80gb-hbm3
  source: Ladder
  text: 1/2 of NVIDIA H100 80GB HBM3 (40779 MiB)
  requests:
    nvidia.com/gpu: '1'
    nvidia.com/gpumem: '40779'
  workloads: []
  running: 0
  waiting: 0
  more: 0
  isAtLeast: false
  nodes: 0
  onOneNode: 0
  node: ''
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 2
      devices: 16
      isLasting: true
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientMemory
      nodes: 1
      devices: 4
      isLasting: false
  - pool: t4
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 8
      isLasting: true
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientMemory
    nodes: 1
    devices: 4
    isLasting: false
  - reason: CardTypeMismatch
    nodes: 3
    devices: 24
    isLasting: true
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  denied: ''
  device: NVIDIA H100 80GB HBM3
  portion: 1/2
- name: 1-whole-nvidia-h100-80gb-hbm3
  source: Ladder
  text: 1 whole NVIDIA H100 80GB HBM3
  requests:
    nvidia.com/gpu: '1'
    nvidia.com/gpucores: '100'
  workloads: []
  running: 0
  waiting: 0
  more: 0
  isAtLeast: false
  nodes: 0
  onOneNode: 0
  node: ''
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 2
      devices: 16
      isLasting: true
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientMemory
      nodes: 1
      devices: 4
      isLasting: false
  - pool: t4
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 8
      isLasting: true
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientMemory
    nodes: 1
    devices: 4
    isLasting: false
  - reason: CardTypeMismatch
    nodes: 3
    devices: 24
    isLasting: true
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  denied: ''
  device: NVIDIA H100 80GB HBM3
  portion: '1'
- name: 2-whole-nvidia-h100-80gb-hbm3
  source: Ladder
  text: 2 whole NVIDIA H100 80GB HBM3
  requests:
    nvidia.com/gpu: '2'
    nvidia.com/gpucores: '100'
  workloads: []
  running: 0
  waiting: 0
  more: 0
  isAtLeast: false
  nodes: 0
  onOneNode: 0
  node: ''
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 2
      devices: 16
      isLasting: true
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientMemory
      nodes: 1
      devices: 4
      isLasting: false
  - pool: t4
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 8
      isLasting: true
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientMemory
    nodes: 1
    devices: 4
    isLasting: false
  - reason: CardTypeMismatch
    nodes: 3
    devices: 24
    isLasting: true
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  denied: ''
  device: NVIDIA H100 80GB HBM3
  portion: '2'
- name: 4-whole-nvidia-h100-80gb-hbm3
  source: Ladder
  text: 4 whole NVIDIA H100 80GB HBM3
  requests:
    nvidia.com/gpu: '4'
    nvidia.com/gpucores: '100'
  workloads: []
  running: 0
  waiting: 0
  more: 0
  isAtLeast: false
  nodes: 0
  onOneNode: 0
  node: ''
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 2
      devices: 16
      isLasting: true
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientMemory
      nodes: 1
      devices: 4
      isLasting: false
  - pool: t4
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 8
      isLasting: true
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientMemory
    nodes: 1
    devices: 4
    isLasting: false
  - reason: CardTypeMismatch
    nodes: 3
    devices: 24
    isLasting: true
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  denied: ''
  device: NVIDIA H100 80GB HBM3
  portion: '4'
- name: 1-8-of-tesla-t4
  source: Ladder
  text: 1/8 of Tesla T4 (1920 MiB)
  requests:
    nvidia.com/gpu: '1'
    nvidia.com/gpumem: '1920'
  workloads: []
  running: 0
  waiting: 0
  more: 52
  isAtLeast: false
  nodes: 1
  onOneNode: 52
  node: gpu-t4-1
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 2
      devices: 16
      isLasting: true
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 4
      isLasting: true
  - pool: t4
    more: 52
    nodes: 1
    onOneNode: 52
    limits:
    - reason: CardInsufficientMemory
      nodes: 1
      devices: 8
      isLasting: false
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientMemory
    nodes: 1
    devices: 8
    isLasting: false
  - reason: CardTypeMismatch
    nodes: 3
    devices: 20
    isLasting: true
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  denied: ''
  device: Tesla T4
  portion: 1/8
- name: 1-4-of-tesla-t4
  source: Ladder
  text: 1/4 of Tesla T4 (3840 MiB)
  requests:
    nvidia.com/gpu: '1'
    nvidia.com/gpumem: '3840'
  workloads: []
  running: 0
  waiting: 0
  more: 26
  isAtLeast: false
  nodes: 1
  onOneNode: 26
  node: gpu-t4-1
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 2
      devices: 16
      isLasting: true
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 4
      isLasting: true
  - pool: t4
    more: 26
    nodes: 1
    onOneNode: 26
    limits:
    - reason: CardInsufficientMemory
      nodes: 1
      devices: 8
      isLasting: false
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientMemory
    nodes: 1
    devices: 8
    isLasting: false
  - reason: CardTypeMismatch
    nodes: 3
    devices: 20
    isLasting: true
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  denied: ''
  device: Tesla T4
  portion: 1/4
- name: 1-2-of-tesla-t4
  source: Ladder
  text: 1/2 of Tesla T4 (7680 MiB)
  requests:
    nvidia.com/gpu: '1'
    nvidia.com/gpumem: '7680'
  workloads: []
  running: 0
  waiting: 0
  more: 13
  isAtLeast: false
  nodes: 1
  onOneNode: 13
  node: gpu-t4-1
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 2
      devices: 16
      isLasting: true
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 4
      isLasting: true
  - pool: t4
    more: 13
    nodes: 1
    onOneNode: 13
    limits:
    - reason: CardInsufficientMemory
      nodes: 1
      devices: 8
      isLasting: false
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientMemory
    nodes: 1
    devices: 8
    isLasting: false
  - reason: CardTypeMismatch
    nodes: 3
    devices: 20
    isLasting: true
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  denied: ''
  device: Tesla T4
  portion: 1/2
- name: 1-whole-tesla-t4
  source: Ladder
  text: 1 whole Tesla T4
  requests:
    nvidia.com/gpu: '1'
    nvidia.com/gpucores: '100'
  workloads: []
  running: 0
  waiting: 0
  more: 5
  isAtLeast: false
  nodes: 1
  onOneNode: 5
  node: gpu-t4-1
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 2
      devices: 16
      isLasting: true
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 4
      isLasting: true
  - pool: t4
    more: 5
    nodes: 1
    onOneNode: 5
    limits:
    - reason: CardInsufficientMemory
      nodes: 1
      devices: 8
      isLasting: false
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientMemory
    nodes: 1
    devices: 8
    isLasting: false
  - reason: CardTypeMismatch
    nodes: 3
    devices: 20
    isLasting: true
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  denied: ''
  device: Tesla T4
  portion: '1'
- name: 2-whole-tesla-t4
  source: Ladder
  text: 2 whole Tesla T4
  requests:
    nvidia.com/gpu: '2'
    nvidia.com/gpucores: '100'
  workloads: []
  running: 0
  waiting: 0
  more: 2
  isAtLeast: false
  nodes: 1
  onOneNode: 2
  node: gpu-t4-1
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 2
      devices: 16
      isLasting: true
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 4
      isLasting: true
  - pool: t4
    more: 2
    nodes: 1
    onOneNode: 2
    limits:
    - reason: CardInsufficientMemory
      nodes: 1
      devices: 7
      isLasting: false
    - reason: AllocatedCardsInsufficientRequest
      nodes: 1
      devices: 1
      isLasting: false
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientMemory
    nodes: 1
    devices: 7
    isLasting: false
  - reason: AllocatedCardsInsufficientRequest
    nodes: 1
    devices: 1
    isLasting: false
  - reason: CardTypeMismatch
    nodes: 3
    devices: 20
    isLasting: true
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  denied: ''
  device: Tesla T4
  portion: '2'
- name: 4-whole-tesla-t4
  source: Ladder
  text: 4 whole Tesla T4
  requests:
    nvidia.com/gpu: '4'
    nvidia.com/gpucores: '100'
  workloads: []
  running: 0
  waiting: 0
  more: 1
  isAtLeast: false
  nodes: 1
  onOneNode: 1
  node: gpu-t4-1
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 2
      devices: 16
      isLasting: true
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 1
      devices: 4
      isLasting: true
  - pool: t4
    more: 1
    nodes: 1
    onOneNode: 1
    limits:
    - reason: CardInsufficientMemory
      nodes: 1
      devices: 7
      isLasting: false
    - reason: AllocatedCardsInsufficientRequest
      nodes: 1
      devices: 1
      isLasting: false
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientMemory
    nodes: 1
    devices: 7
    isLasting: false
  - reason: AllocatedCardsInsufficientRequest
    nodes: 1
    devices: 1
    isLasting: false
  - reason: CardTypeMismatch
    nodes: 3
    devices: 20
    isLasting: true
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  denied: ''
  device: Tesla T4
  portion: '4'
- name: 8-whole-tesla-t4
  source: Ladder
  text: 8 whole Tesla T4
  requests:
    nvidia.com/gpu: '8'
    nvidia.com/gpucores: '100'
  workloads: []
  running: 0
  waiting: 0
  more: 0
  isAtLeast: false
  nodes: 0
  onOneNode: 0
  node: ''
  pools:
  - pool: a100-80g
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardTypeMismatch
      nodes: 2
      devices: 16
      isLasting: true
  - pool: h100
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: NodeInsufficientDevice
      nodes: 1
      devices: 0
      isLasting: true
  - pool: t4
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: CardInsufficientMemory
      nodes: 1
      devices: 3
      isLasting: false
    - reason: AllocatedCardsInsufficientRequest
      nodes: 1
      devices: 5
      isLasting: false
  - pool: cpu-large
    more: 0
    nodes: 0
    onOneNode: 0
    limits:
    - reason: node unregistered
      nodes: 2
      devices: 0
      isLasting: true
  limits:
  - reason: CardInsufficientMemory
    nodes: 1
    devices: 3
    isLasting: false
  - reason: AllocatedCardsInsufficientRequest
    nodes: 1
    devices: 5
    isLasting: false
  - reason: CardTypeMismatch
    nodes: 2
    devices: 16
    isLasting: true
  - reason: node unregistered
    nodes: 2
    devices: 0
    isLasting: true
  - reason: NodeInsufficientDevice
    nodes: 1
    devices: 0
    isLasting: true
  denied: ''
  device: Tesla T4
  portion: '8'
asksLeftOut: 0
pools:
- name: a100-80g
  nodes: 2
  devices:
  - family: NVIDIA
    type: NVIDIA-NVIDIA A100-SXM4-80GB
    devices: 16
    unused: 0
    unhealthy: 0
    memoryMib: 1310720
    memoryUsedMib: 1179648
    cores: 1600
    coresUsed: 1600
    slots: 160
    slotsUsed: 16
    freeMemory:
    - 0
    - 16
    - 0
    - 0
    - 0
    - 0
- name: h100
  nodes: 1
  devices:
  - family: NVIDIA
    type: NVIDIA-NVIDIA H100 80GB HBM3
    devices: 4
    unused: 0
    unhealthy: 0
    memoryMib: 326236
    memoryUsedMib: 262144
    cores: 400
    coresUsed: 320
    slots: 40
    slotsUsed: 4
    freeMemory:
    - 0
    - 4
    - 0
    - 0
    - 0
    - 0
- name: t4
  nodes: 1
  devices:
  - family: NVIDIA
    type: NVIDIA-Tesla T4
    devices: 8
    unused: 5
    unhealthy: 0
    memoryMib: 122880
    memoryUsedMib: 21000
    cores: 800
    coresUsed: 90
    slots: 80
    slotsUsed: 3
    freeMemory:
    - 0
    - 0
    - 0
    - 3
    - 0
    - 5
- name: cpu-large
  nodes: 2
  devices: []
gangs: []
problems: []
input:
  objects: 37
  kinds:
    Node: 6
    NodeGroups: 1
    Pod: 30
  nodes: 6
  pods: 30
  skipped: 0
  notes: []
queues: []
