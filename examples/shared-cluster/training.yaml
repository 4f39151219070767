# An Indexed Job is a gang without a PodGroup.
apiVersion: batch/v1
kind: Job
metadata:
  name: train
  namespace: default
  annotations:
    # Behind Volcano, only this makes the Job a gang. Keep it equal to parallelism.
    scheduling.volcano.sh/group-min-member: "2"
spec:
  completionMode: Indexed
  completions: 2
  parallelism: 2
  # An evicted pod counts as failed and is replaced, whatever its exit code. With a
  # podFailurePolicy, a rank that exits with 0 on SIGTERM would count as complete instead.
  podReplacementPolicy: TerminatingOrFailed
  # Each pod that is evicted or crashes uses one retry.
  backoffLimit: 1000
  template:
    metadata:
      labels: {app: train}
    spec:
      schedulerName: springtide-gang
      priorityClassName: training
      tolerations:
        - {key: springtide.io/scheduler, value: springtide-gang, effect: NoSchedule}
      restartPolicy: Never
      containers:
        - name: main
          image: train:1
          # Kubernetes takes about a second to count an eviction, and no rank may succeed before that.
          # If your program exits with a code other than 0 on SIGTERM, it needs no such pause.
          lifecycle:
            preStop: {sleep: {seconds: 5}}
          resources:
            limits: {nvidia.com/gpu: 8}
