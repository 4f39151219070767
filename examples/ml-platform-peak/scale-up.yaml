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
---
# In the peak, another service takes most of the free L40S cards. So no move makes room, and no node of the group can go.
apiVersion: v1
kind: List
items:
- apiVersion: v1
  kind: Pod
  metadata: &embedder
    name: embedder-0
    namespace: search-ranking
    uid: embedder-0
    creationTimestamp: "2026-12-27T09:05:00Z"
    labels: {app: embedder}
    ownerReferences:
    - {apiVersion: apps/v1, kind: StatefulSet, name: embedder, uid: embedder, controller: true}
  spec: &embedder-spec
    nodeName: ip-10-42-25-190.ec2.internal
    nodeSelector: {eks.amazonaws.com/nodegroup: l40s-inference}
    tolerations: [{key: nvidia.com/gpu, operator: Exists}]
    containers:
    - name: main
      image: registry.example/triton:25.08
      resources: {limits: {cpu: "12", memory: 64Gi, nvidia.com/gpu: "2"}}
  status: &embedder-status {phase: Running, conditions: [{type: Ready, status: "True"}]}
- apiVersion: v1
  kind: Pod
  metadata: {<<: *embedder, name: embedder-1, uid: embedder-1}
  spec: {<<: *embedder-spec, nodeName: ip-10-42-7-249.ec2.internal}
  status: *embedder-status
- apiVersion: v1
  kind: Pod
  metadata: {<<: *embedder, name: embedder-2, uid: embedder-2}
  spec: {<<: *embedder-spec, nodeName: ip-10-42-30-15.ec2.internal}
  status: *embedder-status
