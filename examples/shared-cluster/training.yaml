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
          resources:
            limits: {nvidia.com/gpu: 8}
