# The work that has nodes.
apiVersion: v1
kind: List
items:

# A training job, admitted by Kueue. The time limit of its Job, further down, ends in four and a half hours.
- apiVersion: v1
  kind: Pod
  metadata: &llama
    name: llama-70b-pretraining-kk4k4
    namespace: foundation-models
    uid: llama-70b-pretraining-kk4k4
    creationTimestamp: "2026-12-16T08:00:00Z"
    labels: {app: llama-70b-pretraining}
    ownerReferences:
    - {apiVersion: batch/v1, kind: Job, name: llama-70b-pretraining, uid: llama-70b-pretraining, controller: true}
  spec: &llama-spec
    nodeName: ip-10-42-17-203.ec2.internal
    nodeSelector: {eks.amazonaws.com/nodegroup: h100-training}
    tolerations: [{key: nvidia.com/gpu, operator: Exists}]
    containers:
    - name: main
      image: registry.example/trainer:2.4
      resources: {limits: {cpu: "90", memory: 900Gi, nvidia.com/gpu: "8"}}
  status: &llama-status {phase: Running, conditions: [{type: Ready, status: "True"}]}
- apiVersion: v1
  kind: Pod
  metadata: {<<: *llama, name: llama-70b-pretraining-rxwtz, uid: llama-70b-pretraining-rxwtz}
  spec: {<<: *llama-spec, nodeName: ip-10-42-21-88.ec2.internal}
  status: *llama-status

# It has been crashing for days, and has eight H100s.
- apiVersion: v1
  kind: Pod
  metadata:
    name: whisper-large-v3-batch-nwjdc58mm-drwwc
    namespace: speech
    uid: whisper-large-v3-batch-nwjdc58mm-drwwc
    creationTimestamp: "2026-12-13T14:20:00Z"
    labels: {app: whisper-large-v3-batch, pod-template-hash: nwjdc58mm}
    ownerReferences:
    - {apiVersion: apps/v1, kind: ReplicaSet, name: whisper-large-v3-batch-nwjdc58mm, uid: whisper-large-v3-batch-nwjdc58mm, controller: true}
  spec:
    nodeName: ip-10-42-9-141.ec2.internal
    nodeSelector: {eks.amazonaws.com/nodegroup: h100-training}
    tolerations: [{key: nvidia.com/gpu, operator: Exists}]
    containers:
    - name: main
      image: registry.example/whisper:3.1
      resources: {limits: {cpu: "30", memory: 200Gi, nvidia.com/gpu: "8"}}
  status:
    phase: Running
    conditions: [{type: Ready, status: "False", lastTransitionTime: "2026-12-13T14:25:00Z"}]
    containerStatuses:
    - {name: main, ready: false, restartCount: 1874, state: {waiting: {reason: CrashLoopBackOff}}}

# Another training job.
- apiVersion: v1
  kind: Pod
  metadata:
    name: diffusion-distillation-h29tg
    namespace: vision
    uid: diffusion-distillation-h29tg
    creationTimestamp: "2026-12-26T17:45:00Z"
    labels: {app: diffusion-distillation}
    ownerReferences:
    - {apiVersion: batch/v1, kind: Job, name: diffusion-distillation, uid: diffusion-distillation, controller: true}
  spec:
    nodeName: ip-10-42-28-56.ec2.internal
    nodeSelector: {eks.amazonaws.com/nodegroup: h100-training}
    tolerations: [{key: nvidia.com/gpu, operator: Exists}]
    containers:
    - name: main
      image: registry.example/trainer:2.4
      resources: {limits: {cpu: "90", memory: 900Gi, nvidia.com/gpu: "8"}}
  status: {phase: Running, conditions: [{type: Ready, status: "True"}]}

# Model servers that fill their nodes.
- apiVersion: v1
  kind: Pod
  metadata: &mistral
    name: mistral-24b-instruct-fssm27ccn-dp52m
    namespace: serving-prod
    uid: mistral-24b-instruct-fssm27ccn-dp52m
    creationTimestamp: "2026-11-24T10:05:00Z"
    labels: {app: mistral-24b-instruct, pod-template-hash: fssm27ccn}
    ownerReferences:
    - {apiVersion: apps/v1, kind: ReplicaSet, name: mistral-24b-instruct-fssm27ccn, uid: mistral-24b-instruct-fssm27ccn, controller: true}
  spec: &mistral-spec
    nodeName: ip-10-42-4-112.ec2.internal
    nodeSelector: {eks.amazonaws.com/nodegroup: l40s-inference}
    tolerations: [{key: nvidia.com/gpu, operator: Exists}]
    containers:
    - name: main
      image: registry.example/vllm:0.11
      resources: {limits: {cpu: "40", memory: 300Gi, nvidia.com/gpu: "4"}}
  status: &mistral-status {phase: Running, conditions: [{type: Ready, status: "True"}]}
- apiVersion: v1
  kind: Pod
  metadata: {<<: *mistral, name: mistral-24b-instruct-fssm27ccn-574xq, uid: mistral-24b-instruct-fssm27ccn-574xq}
  spec: {<<: *mistral-spec, nodeName: ip-10-42-13-37.ec2.internal}
  status: *mistral-status

# Small servers, spread over three nodes.
- apiVersion: v1
  kind: Pod
  metadata: &reranker
    name: reranker-multilingual-rs2krfxrk-rrnsj
    namespace: search-ranking
    uid: reranker-multilingual-rs2krfxrk-rrnsj
    creationTimestamp: "2026-11-17T09:30:00Z"
    labels: {app: reranker-multilingual, pod-template-hash: rs2krfxrk}
    ownerReferences:
    - {apiVersion: apps/v1, kind: ReplicaSet, name: reranker-multilingual-rs2krfxrk, uid: reranker-multilingual-rs2krfxrk, controller: true}
  spec: &reranker-spec
    nodeName: ip-10-42-25-190.ec2.internal
    nodeSelector: {eks.amazonaws.com/nodegroup: l40s-inference}
    tolerations: [{key: nvidia.com/gpu, operator: Exists}]
    containers:
    - name: main
      image: registry.example/triton:25.08
      resources: {limits: {cpu: "6", memory: 32Gi, nvidia.com/gpu: "1"}}
  status: &reranker-status {phase: Running, conditions: [{type: Ready, status: "True"}]}
- apiVersion: v1
  kind: Pod
  metadata: {<<: *reranker, name: reranker-multilingual-rs2krfxrk-69f9g, uid: reranker-multilingual-rs2krfxrk-69f9g}
  spec: {<<: *reranker-spec, nodeName: ip-10-42-7-249.ec2.internal}
  status: *reranker-status
- apiVersion: v1
  kind: Pod
  metadata: {<<: *reranker, name: reranker-multilingual-rs2krfxrk-5zkk9, uid: reranker-multilingual-rs2krfxrk-5zkk9}
  spec: {<<: *reranker-spec, nodeName: ip-10-42-30-15.ec2.internal}
  status: *reranker-status

# Notebooks.
- apiVersion: v1
  kind: Pod
  metadata: &jupyter-lab
    name: jupyter-lab-0
    namespace: research
    uid: jupyter-lab-0
    creationTimestamp: "2026-12-12T07:10:00Z"
    labels: {app: jupyter-lab}
    ownerReferences:
    - {apiVersion: apps/v1, kind: StatefulSet, name: jupyter-lab, uid: jupyter-lab, controller: true}
  spec: &jupyter-lab-spec
    nodeName: ip-10-42-2-171.ec2.internal
    nodeSelector: {eks.amazonaws.com/nodegroup: a10g-notebooks}
    tolerations: [{key: nvidia.com/gpu, operator: Exists}]
    containers:
    - name: main
      image: registry.example/jupyter:4.4
      resources: {limits: {cpu: "4", memory: 16Gi, nvidia.com/gpu: "1"}}
  status: &jupyter-lab-status {phase: Running, conditions: [{type: Ready, status: "True"}]}
- apiVersion: v1
  kind: Pod
  metadata: {<<: *jupyter-lab, name: jupyter-lab-1, uid: jupyter-lab-1}
  spec: {<<: *jupyter-lab-spec, nodeName: ip-10-42-11-95.ec2.internal}
  status: *jupyter-lab-status

# A service without GPUs.
- apiVersion: v1
  kind: Pod
  metadata: &ingress
    name: ingress-gateway-qhs6kljl6-9nrh2
    namespace: platform
    uid: ingress-gateway-qhs6kljl6-9nrh2
    creationTimestamp: "2026-11-02T12:00:00Z"
    labels: {app: ingress-gateway, pod-template-hash: qhs6kljl6}
    ownerReferences:
    - {apiVersion: apps/v1, kind: ReplicaSet, name: ingress-gateway-qhs6kljl6, uid: ingress-gateway-qhs6kljl6, controller: true}
  spec: &ingress-spec
    nodeName: ip-10-42-1-20.ec2.internal
    nodeSelector: {eks.amazonaws.com/nodegroup: system}
    containers:
    - name: main
      image: registry.example/gateway:1.8
      resources: {limits: {cpu: "5", memory: 8Gi}}
  status: &ingress-status {phase: Running, conditions: [{type: Ready, status: "True"}]}
- apiVersion: v1
  kind: Pod
  metadata: {<<: *ingress, name: ingress-gateway-qhs6kljl6-pj4px, uid: ingress-gateway-qhs6kljl6-pj4px}
  spec: {<<: *ingress-spec, nodeName: ip-10-42-16-133.ec2.internal}
  status: *ingress-status

# The Jobs of these pods, and their Workloads in Kueue.
- apiVersion: batch/v1
  kind: Job
  metadata:
    name: llama-70b-pretraining
    namespace: foundation-models
    uid: llama-70b-pretraining
    creationTimestamp: "2026-12-16T08:00:00Z"
    labels: {kueue.x-k8s.io/queue-name: training}
  spec:
    parallelism: 2
    completions: 2
    activeDeadlineSeconds: 972000
    template: &llama-template
      spec:
        restartPolicy: Never
        nodeSelector: {eks.amazonaws.com/nodegroup: h100-training}
        tolerations: [{key: nvidia.com/gpu, operator: Exists}]
        containers:
        - name: main
          image: registry.example/trainer:2.4
          resources: {limits: {cpu: "90", memory: 900Gi, nvidia.com/gpu: "8"}}
  status: {active: 2, startTime: "2026-12-16T08:00:00Z"}
- apiVersion: kueue.x-k8s.io/v1beta2
  kind: Workload
  metadata:
    name: job-llama-70b-pretraining-5sk24
    namespace: foundation-models
    uid: job-llama-70b-pretraining
    creationTimestamp: "2026-12-16T08:00:00Z"
    ownerReferences:
    - {apiVersion: batch/v1, kind: Job, name: llama-70b-pretraining, uid: llama-70b-pretraining, controller: true}
  spec:
    queueName: training
    podSets: [{name: main, count: 2, template: *llama-template}]
  status:
    admission:
      clusterQueue: foundation-models
      podSetAssignments:
      - name: main
        count: 2
        flavors: {cpu: h100, memory: h100, nvidia.com/gpu: h100}
        resourceUsage: {cpu: "180", memory: 1800Gi, nvidia.com/gpu: "16"}
    conditions: [{type: QuotaReserved, status: "True"}, {type: Admitted, status: "True"}]
- apiVersion: batch/v1
  kind: Job
  metadata:
    name: diffusion-distillation
    namespace: vision
    uid: diffusion-distillation
    creationTimestamp: "2026-12-26T17:45:00Z"
    labels: {kueue.x-k8s.io/queue-name: training}
  spec:
    parallelism: 1
    completions: 1
    template: &diffusion-template
      spec:
        restartPolicy: Never
        nodeSelector: {eks.amazonaws.com/nodegroup: h100-training}
        tolerations: [{key: nvidia.com/gpu, operator: Exists}]
        containers:
        - name: main
          image: registry.example/trainer:2.4
          resources: {limits: {cpu: "90", memory: 900Gi, nvidia.com/gpu: "8"}}
  status: {active: 1}
- apiVersion: kueue.x-k8s.io/v1beta2
  kind: Workload
  metadata:
    name: job-diffusion-distillation-85wbc
    namespace: vision
    uid: job-diffusion-distillation
    creationTimestamp: "2026-12-19T17:45:00Z"
    ownerReferences:
    - {apiVersion: batch/v1, kind: Job, name: diffusion-distillation, uid: diffusion-distillation, controller: true}
  spec:
    queueName: training
    podSets: [{name: main, count: 1, template: *diffusion-template}]
  status:
    admission:
      clusterQueue: vision
      podSetAssignments:
      - name: main
        count: 1
        flavors: {cpu: h100, memory: h100, nvidia.com/gpu: h100}
        resourceUsage: {cpu: "90", memory: 900Gi, nvidia.com/gpu: "8"}
    conditions: [{type: QuotaReserved, status: "True"}, {type: Admitted, status: "True"}]
