# A node with 8 free GPUs, and a job whose operator has done nothing for 30 minutes.
# The reports take the node's heartbeat for the present time.
apiVersion: v1
kind: Node
metadata:
  name: h100-1
  labels: {kubernetes.io/hostname: h100-1}
status:
  capacity: &size {cpu: "96", ephemeral-storage: 480Gi, memory: 900Gi, pods: "110", nvidia.com/gpu: "8"}
  allocatable: *size
  conditions: [{type: Ready, status: "True", lastHeartbeatTime: "2026-12-27T09:30:00Z"}]
---
apiVersion: v1
kind: Pod
metadata: {name: tensorboard, namespace: ml, uid: pod-tensorboard}
spec:
  nodeName: h100-1
  containers: [{name: main, image: registry.example/tensorboard:1}]
status: {phase: Running, conditions: [{type: Ready, status: "True"}]}
---
apiVersion: kubeflow.org/v1
kind: PyTorchJob
metadata: {name: train, namespace: ml, uid: job-train, generation: 1, creationTimestamp: "2026-12-27T09:00:00Z"}
spec:
  pytorchReplicaSpecs:
    Worker:
      replicas: 2
      template:
        spec:
          containers:
          - name: pytorch
            image: registry.example/train:1
            resources: {limits: {nvidia.com/gpu: "1"}}
