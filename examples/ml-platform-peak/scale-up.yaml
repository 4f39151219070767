# Read this folder together with ml-platform. The autoscaler has requested a node for the waiting server.
apiVersion: v1
kind: ConfigMap
metadata: {name: cluster-autoscaler-status, namespace: kube-system}
data:
  status: |
    time: "2026-12-27T09:30:00Z"
    autoscalerStatus: Running
    writer: springtide
    clusterWide:
      health: {status: Healthy, lastProbeTime: "2026-12-27T09:30:00Z"}
      scaleUp: {status: InProgress}
    nodeGroups:
    - name: l40s-inference
      health:
        status: Healthy
        nodeCounts: {registered: {total: 6, ready: 6}}
        cloudProviderTarget: 7
        minSize: 2
        maxSize: 12
      scaleUp: {status: InProgress, upcoming: 1, waitingFor: 6 of 7 nodes are registered}
---
apiVersion: v1
kind: Event
metadata: {name: qwen-72b-instruct-pvglsd6lm-62xp5.1, namespace: serving-prod}
involvedObject: {kind: Pod, namespace: serving-prod, name: qwen-72b-instruct-pvglsd6lm-62xp5, uid: qwen-72b-instruct-pvglsd6lm-62xp5}
type: Normal
reason: TriggeredScaleUp
message: "pod triggered scale-up: [{l40s-inference 6->7 (max: 12)}]"
source: {component: cluster-autoscaler}
firstTimestamp: "2026-12-27T09:28:00Z"
lastTimestamp: "2026-12-27T09:28:00Z"
