# A job of team B: an Indexed Job that takes two nodes. Each `kubectl create` submits another.
apiVersion: batch/v1
kind: Job
metadata:
  generateName: train-
  namespace: team-b
  labels: {kueue.x-k8s.io/queue-name: team-b}
spec:
  completionMode: Indexed
  completions: 2
  parallelism: 2
  backoffLimit: 0
  template:
    spec:
      schedulerName: springtide-gang
      priorityClassName: training
      restartPolicy: Never
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources:
            requests: {cpu: 16, memory: 64Gi}
            limits: {nvidia.com/gpu: 8}
