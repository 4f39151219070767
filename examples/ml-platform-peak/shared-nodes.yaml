# Two nodes that training and a service share. The service has evicted the job, and now begins to shrink.
apiVersion: springtide.io/v1alpha1
kind: NodeGroups
groups:
- name: l4-shared
  nodeSelector: {matchLabels: {eks.amazonaws.com/nodegroup: l4-shared}}
  minSize: 2
  maxSize: 2
---
apiVersion: v1
kind: List
items:
- apiVersion: v1
  kind: Node
  metadata:
    name: ip-10-42-5-31.ec2.internal
    labels: &l4-labels
      kubernetes.io/hostname: ip-10-42-5-31.ec2.internal
      eks.amazonaws.com/nodegroup: l4-shared
      eks.amazonaws.com/capacityType: ON_DEMAND
      node.kubernetes.io/instance-type: g6.12xlarge
      topology.kubernetes.io/region: us-east-1
      topology.kubernetes.io/zone: us-east-1a
      nvidia.com/gpu.product: NVIDIA-L4
      nvidia.com/gpu.memory: "23034"
      nvidia.com/gpu.count: "4"
  spec: &l4-spec
    taints: [{key: nvidia.com/gpu, value: "true", effect: NoSchedule}]
  status: &l4-status
    capacity: &l4-size {cpu: 47810m, ephemeral-storage: 480Gi, memory: 180Gi, pods: "110", nvidia.com/gpu: "4"}
    allocatable: *l4-size
    conditions: [{type: Ready, status: "True", lastHeartbeatTime: "2026-12-27T09:30:00Z"}]
- apiVersion: v1
  kind: Node
  metadata:
    name: ip-10-42-8-77.ec2.internal
    labels: {<<: *l4-labels, kubernetes.io/hostname: ip-10-42-8-77.ec2.internal}
  spec: *l4-spec
  status: *l4-status

# The service. Its second member takes no new requests, and finishes those that it has.
- apiVersion: v1
  kind: Pod
  metadata: &chat
    name: chat-0
    namespace: serving-prod
    uid: chat-0
    creationTimestamp: "2026-12-27T09:05:00Z"
    labels: {app: chat, hpa_scaling_target: "1", hpa_scaling_ready: "1"}
    ownerReferences:
    - {apiVersion: apps/v1, kind: StatefulSet, name: chat, uid: chat, controller: true}
  spec: &chat-spec
    nodeName: ip-10-42-5-31.ec2.internal
    schedulerName: springtide-gang
    priority: 1000
    nodeSelector: {eks.amazonaws.com/nodegroup: l4-shared}
    tolerations: [{key: nvidia.com/gpu, operator: Exists}]
    containers:
    - name: main
      image: registry.example/vllm:0.11
      resources: {limits: {cpu: "40", memory: 150Gi, nvidia.com/gpu: "4"}}
  status: &chat-status {phase: Running, conditions: [{type: Ready, status: "True"}]}
- apiVersion: v1
  kind: Pod
  metadata:
    <<: *chat
    name: chat-1
    uid: chat-1
    labels: {app: chat, hpa_scaling_target: "0", hpa_scaling_ready: "1"}
    annotations: {springtide.io/work-left: "v1/12/2026-12-27T09:29:55Z"}
  spec: {<<: *chat-spec, nodeName: ip-10-42-8-77.ec2.internal}
  status: *chat-status

# The job's new pods wait for the nodes that have its image.
- apiVersion: v1
  kind: Pod
  metadata: &bert
    name: bert-finetune-0-x7k2p
    namespace: research
    uid: bert-finetune-0-x7k2p
    creationTimestamp: "2026-12-27T09:05:30Z"
    annotations: {batch.kubernetes.io/job-completion-index: "0", springtide.io/workload-gang: v1/2/bert-finetune.job}
    ownerReferences:
    - {apiVersion: batch/v1, kind: Job, name: bert-finetune, uid: bert-finetune, controller: true}
  spec: &bert-spec
    schedulerName: springtide-gang
    restartPolicy: Never
    nodeSelector: {eks.amazonaws.com/nodegroup: l4-shared}
    tolerations: [{key: nvidia.com/gpu, operator: Exists}]
    containers:
    - name: main
      image: registry.example/trainer:2.4
      resources: {limits: {cpu: "40", memory: 150Gi, nvidia.com/gpu: "4"}}
  status: &bert-status
    phase: Pending
    nominatedNodeName: ip-10-42-5-31.ec2.internal
    conditions:
    - type: PodScheduled
      status: "False"
      reason: WaitingForPreviousNode
      message: evicted for StatefulSet/serving-prod/chat; previous node ip-10-42-5-31.ec2.internal is busy, and return-hold waits for it until 2026-12-27T17:05:00Z
      lastTransitionTime: "2026-12-27T09:05:30Z"
- apiVersion: v1
  kind: Pod
  metadata:
    <<: *bert
    name: bert-finetune-1-m4c9d
    uid: bert-finetune-1-m4c9d
    annotations: {batch.kubernetes.io/job-completion-index: "1", springtide.io/workload-gang: v1/2/bert-finetune.job}
  spec: *bert-spec
  status: {<<: *bert-status, nominatedNodeName: ip-10-42-8-77.ec2.internal}
- apiVersion: batch/v1
  kind: Job
  metadata: {name: bert-finetune, namespace: research, uid: bert-finetune, creationTimestamp: "2026-12-26T22:00:00Z"}
  spec: {completionMode: Indexed, parallelism: 2, completions: 2, template: {spec: *bert-spec}}
  status: {active: 2}

# The gang scheduler's record of the eviction.
- apiVersion: v1
  kind: ConfigMap
  metadata: {name: springtide-gang-status, namespace: kube-system}
  data:
    evicted: |
      {"version": 1, "scheduler": "springtide-gang", "expires": 1798364400, "entries": [{
        "owner": "bert-finetune", "seen": 1798363800, "evicted": 1798362300, "preemptor": "serving-prod/chat",
        "nodes": {"0": "ip-10-42-5-31.ec2.internal", "1": "ip-10-42-8-77.ec2.internal"},
        "eviction": {
          "workload": "Job/research/bert-finetune", "job": "research/bert-finetune.job",
          "evictedFor": "StatefulSet/serving-prod/chat", "queue": "default", "priority": 0, "minimum": 2,
          "ranks": [0, 1], "isStopped": true, "active": 1798363800, "created": "2026-12-26T22:00:00Z",
          "held": ["ip-10-42-5-31.ec2.internal", "ip-10-42-8-77.ec2.internal"]}}]}
    recentEvictions: |
      {"version": 1, "entries": [{
        "time": "2026-12-27T09:05:00Z", "workload": "Job/research/bert-finetune",
        "evictedFor": "StatefulSet/serving-prod/chat", "reason": "Preempt", "pods": 2,
        "devices": 8, "resource": "nvidia.com/gpu", "lostDeviceHours": 4, "isAssumed": true}]}
