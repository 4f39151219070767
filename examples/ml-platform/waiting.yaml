# Three workloads that wait, each for another reason.
apiVersion: v1
kind: List
items:

# Its team's quota is in use.
- apiVersion: batch/v1
  kind: Job
  metadata:
    name: mixtral-8x7b-finetune
    namespace: foundation-models
    uid: mixtral-8x7b-finetune
    creationTimestamp: "2026-12-27T06:30:00Z"
    labels: {kueue.x-k8s.io/queue-name: training}
  spec:
    parallelism: 2
    completions: 2
    suspend: true
    template: &mixtral-template
      spec:
        restartPolicy: Never
        nodeSelector: {eks.amazonaws.com/nodegroup: h100-training}
        tolerations: [{key: nvidia.com/gpu, operator: Exists}]
        containers:
        - name: main
          image: registry.example/trainer:2.4
          resources: {limits: {cpu: "90", memory: 900Gi, nvidia.com/gpu: "8"}}
  status: {conditions: [{type: Suspended, status: "True"}]}
- apiVersion: kueue.x-k8s.io/v1beta2
  kind: Workload
  metadata:
    name: job-mixtral-8x7b-finetune-rhlw5
    namespace: foundation-models
    uid: job-mixtral-8x7b-finetune
    creationTimestamp: "2026-12-27T06:30:00Z"
    ownerReferences:
    - {apiVersion: batch/v1, kind: Job, name: mixtral-8x7b-finetune, uid: mixtral-8x7b-finetune, controller: true}
  spec:
    queueName: training
    podSets: [{name: main, count: 2, template: *mixtral-template}]
  status:
    conditions:
    - type: QuotaReserved
      status: "False"
      reason: Pending
      message: "couldn't assign flavors to pod set main: insufficient unused quota for nvidia.com/gpu in flavor h100, 8 more needed"

# Nine L40S cards are free, but no four of them on one node.
- apiVersion: v1
  kind: Pod
  metadata:
    name: qwen-72b-instruct-pvglsd6lm-62xp5
    namespace: serving-prod
    uid: qwen-72b-instruct-pvglsd6lm-62xp5
    creationTimestamp: "2026-12-27T09:12:00Z"
    labels: {app: qwen-72b-instruct, pod-template-hash: pvglsd6lm}
    ownerReferences:
    - {apiVersion: apps/v1, kind: ReplicaSet, name: qwen-72b-instruct-pvglsd6lm, uid: qwen-72b-instruct-pvglsd6lm, controller: true}
  spec:
    nodeSelector: {eks.amazonaws.com/nodegroup: l40s-inference}
    tolerations: [{key: nvidia.com/gpu, operator: Exists}]
    containers:
    - name: main
      image: registry.example/vllm:0.11
      resources: {limits: {cpu: "40", memory: 300Gi, nvidia.com/gpu: "4"}}
  status:
    phase: Pending
    conditions:
    - {type: PodScheduled, status: "False", reason: Unschedulable, lastTransitionTime: "2026-12-27T09:12:00Z"}

# It asks for more GPUs than a node of its group has.
- apiVersion: v1
  kind: Pod
  metadata:
    name: protein-folding-0
    namespace: research
    uid: protein-folding-0
    creationTimestamp: "2026-12-25T15:40:00Z"
    labels: {app: protein-folding}
    ownerReferences:
    - {apiVersion: apps/v1, kind: StatefulSet, name: protein-folding, uid: protein-folding, controller: true}
  spec:
    nodeSelector: {eks.amazonaws.com/nodegroup: a10g-notebooks}
    tolerations: [{key: nvidia.com/gpu, operator: Exists}]
    containers:
    - name: main
      image: registry.example/openfold:2.2
      resources: {limits: {cpu: "4", memory: 16Gi, nvidia.com/gpu: "2"}}
  status:
    phase: Pending
    conditions:
    - {type: PodScheduled, status: "False", reason: Unschedulable, lastTransitionTime: "2026-12-25T15:40:00Z"}
