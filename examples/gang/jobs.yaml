apiVersion: batch/v1
kind: Job
metadata:
  name: tune
  namespace: team-b
  creationTimestamp: "2026-01-05T08:00:00Z"
spec:
  parallelism: 3
  completions: 3
  completionMode: Indexed
  template:
    metadata:
      annotations:
        springtide.io/gang: tune
        springtide.io/gang-min-size: "2"
    spec:
      restartPolicy: Never
      schedulerName: hami-scheduler
      containers:
      - name: main
        image: registry.example/team/tune:1.4
        resources:
          limits:
            cpu: "8"
            memory: 64Gi
            nvidia.com/gpu: 1
            nvidia.com/gpumem: 40000
---
apiVersion: batch/v1
kind: Job
metadata:
  name: score
  namespace: team-b
  creationTimestamp: "2026-01-05T09:00:00Z"
spec:
  parallelism: 1
  completions: 1
  completionMode: Indexed
  template:
    spec:
      restartPolicy: Never
      schedulerName: hami-scheduler
      containers:
      - name: main
        image: registry.example/team/score:1.4
        resources:
          limits:
            cpu: "8"
            memory: 64Gi
            nvidia.com/gpu: 1
            nvidia.com/gpumem: 40000
---
apiVersion: scheduling.x-k8s.io/v1alpha1
kind: PodGroup
metadata:
  name: pretrain
  namespace: team-a
spec:
  minMember: 8
---
apiVersion: batch/v1
kind: Job
metadata:
  name: pretrain
  namespace: team-a
spec:
  parallelism: 8
  completions: 8
  completionMode: Indexed
  template:
    metadata:
      labels:
        scheduling.x-k8s.io/pod-group: pretrain
    spec:
      restartPolicy: Never
      schedulerName: hami-scheduler
      containers:
      - name: main
        image: registry.example/team/pretrain:1.4
        resources:
          limits:
            cpu: "8"
            memory: 64Gi
            nvidia.com/gpu: 1
            nvidia.com/gpumem: 40000
