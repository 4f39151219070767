apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata:
  name: pretrain
  annotations: {huawei.com/schedule_policy: chip8-node8}
spec:
  minAvailable: 6
  tasks:
    - name: worker
      replicas: 6
      template:
        spec:
          schedulerName: springtide-gang
          tolerations: [{key: springtide.io/scheduler, value: springtide-gang, effect: NoSchedule}]
          priorityClassName: training
          containers: [{name: main, image: "pretrain:1", resources: {limits: {huawei.com/Ascend910: 8}}}]
---
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata:
  name: finetune
  annotations: {huawei.com/schedule_policy: chip8-node8}
spec:
  minAvailable: 4
  tasks:
    - name: worker
      replicas: 4
      template:
        spec:
          schedulerName: springtide-gang
          tolerations: [{key: springtide.io/scheduler, value: springtide-gang, effect: NoSchedule}]
          priorityClassName: training
          containers: [{name: main, image: "finetune:1", resources: {limits: {huawei.com/Ascend910: 8}}}]
---
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata:
  name: distill
  annotations: {huawei.com/schedule_policy: chip8-node8}
spec:
  minAvailable: 2
  tasks:
    - name: worker
      replicas: 2
      template:
        spec:
          schedulerName: springtide-gang
          tolerations: [{key: springtide.io/scheduler, value: springtide-gang, effect: NoSchedule}]
          priorityClassName: training
          containers: [{name: main, image: "distill:1", resources: {limits: {huawei.com/Ascend910: 8}}}]
---
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata:
  name: evaluate
  annotations: {huawei.com/schedule_policy: chip8-node8}
spec:
  minAvailable: 2
  tasks:
    - name: worker
      replicas: 2
      template:
        spec:
          schedulerName: springtide-gang
          tolerations: [{key: springtide.io/scheduler, value: springtide-gang, effect: NoSchedule}]
          priorityClassName: training
          containers: [{name: main, image: "evaluate:1", resources: {limits: {huawei.com/Ascend910: 8}}}]
