apiVersion: springtide.io/v1alpha1
kind: Plan
summary: 4 pods are pending. Adding 1 node to a100-80g lets 3 of them run; 1 fits nowhere.
isSatisfied: false
pending: 4
fitting: []
groups:
- name: a100-80g
  sizeBefore: 2
  sizeAfter: 3
  minSize: 0
  maxSize: 6
  why: 'least-waste: 12% of device memory, 5% of device cores, 33% of cpu and 44% of memory stay free'
  nodes:
  - name: a100-80g-new-3
    pods:
    - team-a/train-0
    - team-a/train-1
    - team-b/svc-0
  objections:
  - rule: NVIDIA
    reason: 8/8 CardInsufficientMemory
    count: 1
    detail: 90000 MiB requested, 81920 MiB per card
  price: 32.77
- name: h100
  sizeBefore: 1
  sizeAfter: 1
  minSize: 0
  maxSize: 8
  why: 'would help, but ranks below a100-80g (least-waste: 41% of device memory, 37% of device cores, 78% of cpu and 72% of memory stay free)'
  nodes: []
  objections:
  - rule: NVIDIA
    reason: 4/4 CardInsufficientMemory
    count: 1
    detail: 90000 MiB requested, 81559 MiB per card
- name: t4
  sizeBefore: 1
  sizeAfter: 1
  minSize: 0
  maxSize: 10
  why: '8/8 CardInsufficientMemory: for example 73728 MiB requested, 15360 MiB per card'
  nodes: []
  objections:
  - rule: NVIDIA
    reason: 8/8 CardInsufficientMemory
    count: 2
    detail: 73728 MiB requested, 15360 MiB per card
  - rule: NVIDIA
    reason: 8/8 CardInsufficientMemory
    count: 1
    detail: 90000 MiB requested, 15360 MiB per card
  - rule: NVIDIA
    reason: 8/8 CardInsufficientMemory
    count: 1
    detail: 65536 MiB requested, 15360 MiB per card
- name: cpu-large
  sizeBefore: 2
  sizeAfter: 2
  minSize: 2
  maxSize: 20
  why: 'node unregistered: none of its 2 nodes has registered devices of NVIDIA'
  nodes: []
  objections:
  - rule: NVIDIA
    reason: node unregistered
    count: 4
    detail: none of its 2 nodes has registered devices of NVIDIA
gangs: []
stuck:
- pods:
  - team-b/big-0
  message: '0/6 nodes are available: 1 4/4 CardInsufficientMemory, 2 node unregistered, 3 8/8 CardInsufficientMemory. preemption: 0/6 nodes are available: 6 No preemption victims found for incoming pod.'
  autoscalerMessage: 'pod didn''t trigger scale-up: 3 CardInsufficientMemory, 1 node unregistered'
  closest:
    group: a100-80g
    reason: 8/8 CardInsufficientMemory
    detail: 90000 MiB requested, 81920 MiB per card
  groups:
  - group: a100-80g
    reason: 8/8 CardInsufficientMemory
    detail: 90000 MiB requested, 81920 MiB per card
  - group: h100
    reason: 4/4 CardInsufficientMemory
    detail: 90000 MiB requested, 81559 MiB per card
  - group: t4
    reason: 8/8 CardInsufficientMemory
    detail: 90000 MiB requested, 15360 MiB per card
  - group: cpu-large
    reason: node unregistered
    detail: none of its 2 nodes has registered devices of NVIDIA
  remedy: ''
  quota: []
  causes: []
apart: []
notEvaluated: []
extenders: []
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
price: 32.77
admissions: []
monthlyPrice: 23922.1
priceSources:
- the groups' own prices
workloads:
  StatefulSet/team-a/train:
  - team-a/train-0
  - team-a/train-1
  StatefulSet/team-b/big:
  - team-b/big-0
  StatefulSet/team-b/svc:
  - team-b/svc-0
