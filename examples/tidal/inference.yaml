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
      schedulerName: springtide-gang
      tolerations: [{key: springtide.io/scheduler, value: springtide-gang, effect: NoSchedule}]
      priorityClassName: inference
      containers: [{name: main, image: "chat:1", resources: {limits: {huawei.com/Ascend910: 8}}}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: embed}
spec:
  replicas: 8
  selector: {matchLabels: {app: embed}}
  template:
    metadata:
      labels: {app: embed}
      annotations:
        springtide.io/daily-replicas: "2,2,2,2,4,6,8,8,8,6,4,2"
        huawei.com/schedule_policy: chip8-node8
        huawei.com/schedule_minAvailable: "1"
    spec:
      schedulerName: springtide-gang
      tolerations: [{key: springtide.io/scheduler, value: springtide-gang, effect: NoSchedule}]
      priorityClassName: inference
      containers: [{name: main, image: "embed:1", resources: {limits: {huawei.com/Ascend910: 2}}}]
