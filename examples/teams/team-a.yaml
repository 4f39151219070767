# A job of team A: a JobSet that takes two nodes. Each `kubectl create` submits another.
apiVersion: jobset.x-k8s.io/v1alpha2
kind: JobSet
metadata:
  generateName: train-
  namespace: team-a
  labels: {kueue.x-k8s.io/queue-name: team-a}
spec:
  replicatedJobs:
    - name: workers
      template:
        spec:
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
