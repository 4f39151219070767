apiVersion: v1
kind: NodeList
items:
  - metadata: {name: n00}
    spec: &gang {taints: [{key: springtide.io/scheduler, value: springtide-gang, effect: NoSchedule}]}
    status: &node {allocatable: {cpu: 192, ephemeral-storage: 480Gi, memory: 1536Gi, pods: 110, huawei.com/Ascend910: 8}}
  - {metadata: {name: n01}, spec: *gang, status: *node}
  - {metadata: {name: n02}, spec: *gang, status: *node}
  - {metadata: {name: n03}, spec: *gang, status: *node}
  - {metadata: {name: n04}, spec: *gang, status: *node}
  - {metadata: {name: n05}, spec: *gang, status: *node}
  - {metadata: {name: n06}, spec: *gang, status: *node}
  - {metadata: {name: n07}, spec: *gang, status: *node}
  - {metadata: {name: n08}, spec: *gang, status: *node}
  - {metadata: {name: n09}, spec: *gang, status: *node}
  - {metadata: {name: n10}, spec: *gang, status: *node}
  - {metadata: {name: n11}, spec: *gang, status: *node}
  - {metadata: {name: n12}, spec: *gang, status: *node}
  - {metadata: {name: n13}, spec: *gang, status: *node}
  - {metadata: {name: n14}, spec: *gang, status: *node}
  - {metadata: {name: n15}, spec: *gang, status: *node}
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
