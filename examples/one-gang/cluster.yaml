# Inference evicts one training job, which is then scheduled again.
apiVersion: v1
kind: NodeList
items:
  - {metadata: {name: n00}, status: &node {allocatable: {cpu: 192, memory: 1536Gi, pods: 110, huawei.com/Ascend910: 8}}}
  - {metadata: {name: n01}, status: *node}
  - {metadata: {name: n02}, status: *node}
  - {metadata: {name: n03}, status: *node}
  - {metadata: {name: n04}, status: *node}
  - {metadata: {name: n05}, status: *node}
  - {metadata: {name: n06}, status: *node}
  - {metadata: {name: n07}, status: *node}
  - {metadata: {name: n08}, status: *node}
  - {metadata: {name: n09}, status: *node}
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
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: chat}
spec:
  replicas: 8
  selector: {matchLabels: {app: chat}}
  template:
    metadata:
      labels: {app: chat}
      annotations:
        springtide.io/daily-replicas: "1,1,1,3,6,8,7,8,7,5,3,2"
        huawei.com/schedule_policy: chip8-node8
        huawei.com/schedule_minAvailable: "1"
    spec:
      schedulerName: volcano
      priorityClassName: inference
      containers: [{name: main, image: "chat:1", resources: {limits: {huawei.com/Ascend910: 8}}}]
---
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata:
  name: pretrain
  annotations: {huawei.com/schedule_policy: chip8-node8}
spec:
  minAvailable: 8
  tasks:
    - name: worker
      replicas: 8
      template:
        spec:
          schedulerName: volcano
          priorityClassName: training
          containers: [{name: main, image: "pretrain:1", resources: {limits: {huawei.com/Ascend910: 8}}}]
