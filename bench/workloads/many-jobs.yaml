# Eight jobs and three services, whose replicas take a whole node, half of one and a quarter.
apiVersion: v1
kind: NodeList
items:
  - {metadata: {name: n00}, status: &s {allocatable: {cpu: 192, memory: 1536Gi, pods: 110, nvidia.com/gpu: 8}}}
  - {metadata: {name: n01}, status: *s}
  - {metadata: {name: n02}, status: *s}
  - {metadata: {name: n03}, status: *s}
  - {metadata: {name: n04}, status: *s}
  - {metadata: {name: n05}, status: *s}
  - {metadata: {name: n06}, status: *s}
  - {metadata: {name: n07}, status: *s}
  - {metadata: {name: n08}, status: *s}
  - {metadata: {name: n09}, status: *s}
  - {metadata: {name: n10}, status: *s}
  - {metadata: {name: n11}, status: *s}
  - {metadata: {name: n12}, status: *s}
  - {metadata: {name: n13}, status: *s}
  - {metadata: {name: n14}, status: *s}
  - {metadata: {name: n15}, status: *s}
  - {metadata: {name: n16}, status: *s}
  - {metadata: {name: n17}, status: *s}
  - {metadata: {name: n18}, status: *s}
  - {metadata: {name: n19}, status: *s}
  - {metadata: {name: n20}, status: *s}
  - {metadata: {name: n21}, status: *s}
  - {metadata: {name: n22}, status: *s}
  - {metadata: {name: n23}, status: *s}
  - {metadata: {name: n24}, status: *s}
  - {metadata: {name: n25}, status: *s}
  - {metadata: {name: n26}, status: *s}
  - {metadata: {name: n27}, status: *s}
  - {metadata: {name: n28}, status: *s}
  - {metadata: {name: n29}, status: *s}
  - {metadata: {name: n30}, status: *s}
  - {metadata: {name: n31}, status: *s}
  - {metadata: {name: n32}, status: *s}
  - {metadata: {name: n33}, status: *s}
  - {metadata: {name: n34}, status: *s}
  - {metadata: {name: n35}, status: *s}
  - {metadata: {name: n36}, status: *s}
  - {metadata: {name: n37}, status: *s}
  - {metadata: {name: n38}, status: *s}
  - {metadata: {name: n39}, status: *s}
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
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata: {name: pretrain}
spec:
  minAvailable: 8
  tasks:
    - name: worker
      replicas: 8
      template:
        spec:
          schedulerName: volcano
          priorityClassName: training
          containers: [{name: main, image: "pretrain:1", resources: {limits: {nvidia.com/gpu: 8}}}]
---
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata: {name: distill}
spec:
  minAvailable: 6
  tasks:
    - name: worker
      replicas: 6
      template:
        spec:
          schedulerName: volcano
          priorityClassName: training
          containers: [{name: main, image: "distill:1", resources: {limits: {nvidia.com/gpu: 8}}}]
---
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata: {name: sft}
spec:
  minAvailable: 4
  tasks:
    - name: worker
      replicas: 4
      template:
        spec:
          schedulerName: volcano
          priorityClassName: training
          containers: [{name: main, image: "sft:1", resources: {limits: {nvidia.com/gpu: 8}}}]
---
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata: {name: reward}
spec:
  minAvailable: 4
  tasks:
    - name: worker
      replicas: 4
      template:
        spec:
          schedulerName: volcano
          priorityClassName: training
          containers: [{name: main, image: "reward:1", resources: {limits: {nvidia.com/gpu: 8}}}]
---
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata: {name: rerank}
spec:
  minAvailable: 3
  tasks:
    - name: worker
      replicas: 3
      template:
        spec:
          schedulerName: volcano
          priorityClassName: training
          containers: [{name: main, image: "rerank:1", resources: {limits: {nvidia.com/gpu: 8}}}]
---
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata: {name: speech}
spec:
  minAvailable: 2
  tasks:
    - name: worker
      replicas: 2
      template:
        spec:
          schedulerName: volcano
          priorityClassName: training
          containers: [{name: main, image: "speech:1", resources: {limits: {nvidia.com/gpu: 8}}}]
---
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata: {name: ablation}
spec:
  minAvailable: 2
  tasks:
    - name: worker
      replicas: 2
      template:
        spec:
          schedulerName: volcano
          priorityClassName: training
          containers: [{name: main, image: "ablation:1", resources: {limits: {nvidia.com/gpu: 8}}}]
---
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata: {name: eval}
spec:
  minAvailable: 2
  tasks:
    - name: worker
      replicas: 2
      template:
        spec:
          schedulerName: volcano
          priorityClassName: training
          containers: [{name: main, image: "eval:1", resources: {limits: {nvidia.com/gpu: 8}}}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: chat}
spec:
  replicas: 14
  selector: {matchLabels: {app: chat}}
  template:
    metadata:
      labels: {app: chat}
      annotations:
        springtide.io/daily-replicas: "4,3,3,5,10,14,13,14,12,14,11,6"
    spec:
      schedulerName: volcano
      priorityClassName: inference
      containers: [{name: main, image: "chat:1", resources: {limits: {nvidia.com/gpu: 8}}}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: code}
spec:
  replicas: 12
  selector: {matchLabels: {app: code}}
  template:
    metadata:
      labels: {app: code}
      annotations:
        springtide.io/daily-replicas: "2,2,2,4,10,12,10,12,10,6,4,3"
    spec:
      schedulerName: volcano
      priorityClassName: inference
      containers: [{name: main, image: "code:1", resources: {limits: {nvidia.com/gpu: 4}}}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: embed}
spec:
  replicas: 12
  selector: {matchLabels: {app: embed}}
  template:
    metadata:
      labels: {app: embed}
      annotations:
        springtide.io/daily-replicas: "4,4,4,6,10,12,12,12,12,10,8,6"
    spec:
      schedulerName: volcano
      priorityClassName: inference
      containers: [{name: main, image: "embed:1", resources: {limits: {nvidia.com/gpu: 2}}}]
