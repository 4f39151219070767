# One job runs on two nodes, and uses 16 GPUs of the queue research.
apiVersion: kueue.x-k8s.io/v1beta2
kind: Workload
metadata:
  name: job-pretrain
  namespace: ml
  uid: workload-pretrain
  ownerReferences: [{apiVersion: batch/v1, kind: Job, name: pretrain, uid: job-pretrain, controller: true}]
spec:
  queueName: research
  podSets:
  - name: main
    count: 2
    template:
      spec:
        containers:
        - name: main
          image: registry.example/train:1
          resources: {limits: {nvidia.com/gpu: "8"}}
status:
  admission:
    clusterQueue: research
    podSetAssignments:
    - {name: main, count: 2, flavors: {nvidia.com/gpu: h100}, resourceUsage: {nvidia.com/gpu: "16"}}
  conditions: [{type: QuotaReserved, status: "True"}, {type: Admitted, status: "True"}]
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-0
  namespace: ml
  uid: pod-pretrain-0
  ownerReferences: [{apiVersion: batch/v1, kind: Job, name: pretrain, uid: job-pretrain, controller: true}]
spec:
  nodeName: h100-1
  containers:
  - name: main
    image: registry.example/train:1
    resources: {limits: {nvidia.com/gpu: "8"}}
status: {phase: Running}
---
apiVersion: v1
kind: Pod
metadata:
  name: pretrain-1
  namespace: ml
  uid: pod-pretrain-1
  ownerReferences: [{apiVersion: batch/v1, kind: Job, name: pretrain, uid: job-pretrain, controller: true}]
spec:
  nodeName: h100-2
  containers:
  - name: main
    image: registry.example/train:1
    resources: {limits: {nvidia.com/gpu: "8"}}
status: {phase: Running}
