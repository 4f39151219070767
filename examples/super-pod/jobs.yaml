apiVersion: scheduling.volcano.sh/v1beta1
kind: PodGroup
metadata:
  name: tune
  annotations: {huawei.com/schedule_policy: chip2-node16-sp, sp-block: "64"}
spec: {minMember: 4}
---
# The failed pods show where each rank ran. Their replacements are pending.
apiVersion: v1
kind: PodList
items:
  - metadata: {name: tune-0-a, uid: a0, annotations: {scheduling.k8s.io/group-name: tune, hccl/rankIndex: "0"}}
    spec:
      schedulerName: springtide-gang
      tolerations: &gang [{key: springtide.io/scheduler, value: springtide-gang, effect: NoSchedule}]
      nodeName: sp1-n0
      containers: &main [{name: main, image: "tune:1", resources: {limits: {huawei.com/Ascend910: 16}, requests: {huawei.com/Ascend910: 16}}}]
    status: {phase: Failed}
  - metadata: {name: tune-1-a, uid: a1, annotations: {scheduling.k8s.io/group-name: tune, hccl/rankIndex: "1"}}
    spec:
      schedulerName: springtide-gang
      tolerations: *gang
      nodeName: sp1-n1
      containers: *main
    status: {phase: Failed}
  - metadata: {name: tune-2-a, uid: a2, annotations: {scheduling.k8s.io/group-name: tune, hccl/rankIndex: "2"}}
    spec:
      schedulerName: springtide-gang
      tolerations: *gang
      nodeName: sp1-n2
      containers: *main
    status: {phase: Failed}
  - metadata: {name: tune-3-a, uid: a3, annotations: {scheduling.k8s.io/group-name: tune, hccl/rankIndex: "3"}}
    spec:
      schedulerName: springtide-gang
      tolerations: *gang
      nodeName: sp1-n3
      containers: *main
    status: {phase: Failed}
  - metadata: {name: tune-0-b, uid: b0, annotations: {scheduling.k8s.io/group-name: tune, hccl/rankIndex: "0"}}
    spec:
      schedulerName: springtide-gang
      tolerations: *gang
      containers: *main
    status: {phase: Pending}
  - metadata: {name: tune-1-b, uid: b1, annotations: {scheduling.k8s.io/group-name: tune, hccl/rankIndex: "1"}}
    spec:
      schedulerName: springtide-gang
      tolerations: *gang
      containers: *main
    status: {phase: Pending}
  - metadata: {name: tune-2-b, uid: b2, annotations: {scheduling.k8s.io/group-name: tune, hccl/rankIndex: "2"}}
    spec:
      schedulerName: springtide-gang
      tolerations: *gang
      containers: *main
    status: {phase: Pending}
  - metadata: {name: tune-3-b, uid: b3, annotations: {scheduling.k8s.io/group-name: tune, hccl/rankIndex: "3"}}
    spec:
      schedulerName: springtide-gang
      tolerations: *gang
      containers: *main
    status: {phase: Pending}
---
apiVersion: batch.volcano.sh/v1alpha1
kind: Job
metadata:
  name: pretrain
  annotations:
    huawei.com/schedule_policy: "chip2-node16-sp"
    sp-block: "128"
spec:
  minAvailable: 8
  tasks:
    - name: worker
      replicas: 8
      template:
        spec:
          schedulerName: springtide-gang
          tolerations: [{key: springtide.io/scheduler, value: springtide-gang, effect: NoSchedule}]
          nodeSelector: {pool: a3}
          containers:
            - {name: main, image: "pretrain:1", resources: {limits: {huawei.com/Ascend910: 16}}}
