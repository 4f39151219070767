apiVersion: v1
kind: NodeList
items:
  - {metadata: {name: n00}, status: &node {allocatable: {cpu: 192, ephemeral-storage: 480Gi, memory: 1536Gi, pods: 110, huawei.com/Ascend910: 8}}}
  - {metadata: {name: n01}, status: *node}
  - {metadata: {name: n02}, status: *node}
  - {metadata: {name: n03}, status: *node}
  - {metadata: {name: n04}, status: *node}
  - {metadata: {name: n05}, status: *node}
  - {metadata: {name: n06}, status: *node}
  - {metadata: {name: n07}, status: *node}
  - {metadata: {name: n08}, status: *node}
  - {metadata: {name: n09}, status: *node}
  - {metadata: {name: n10}, status: *node}
  - {metadata: {name: n11}, status: *node}
  - {metadata: {name: n12}, status: *node}
  - {metadata: {name: n13}, status: *node}
  - {metadata: {name: n14}, status: *node}
  - {metadata: {name: n15}, status: *node}
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: {name: inference}
value: 1000
---
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: {name: training}
value: 100
preemptionPolicy: Never
