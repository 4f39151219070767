# A whole card is 23,034 MiB here: one more fits under the quota, two do not.
apiVersion: v1
kind: Pod
metadata: {name: train-0, namespace: team-a, uid: 0b8f6b0a-7e39-4b0f-9a0d-6a0c8c1f0a10}
spec:
  containers:
  - name: train
    resources:
      requests: {cpu: '6', nvidia.com/gpu: '1'}
      limits: {nvidia.com/gpu: '1', nvidia.com/gpucores: '100'}
status: {phase: Pending}
---
apiVersion: v1
kind: Pod
metadata: {name: train-1, namespace: team-a, uid: 0b8f6b0a-7e39-4b0f-9a0d-6a0c8c1f0a11}
spec:
  containers:
  - name: train
    resources:
      requests: {cpu: '6', nvidia.com/gpu: '1'}
      limits: {nvidia.com/gpu: '1', nvidia.com/gpucores: '100'}
status: {phase: Pending}
---
# The same request in a namespace without a quota; the existing node has no capacity for it.
apiVersion: v1
kind: Pod
metadata: {name: train-0, namespace: team-b, uid: 0b8f6b0a-7e39-4b0f-9a0d-6a0c8c1f0a12}
spec:
  containers:
  - name: train
    resources:
      requests: {cpu: '6', nvidia.com/gpu: '1'}
      limits: {nvidia.com/gpu: '1', nvidia.com/gpucores: '100'}
status: {phase: Pending}
---
# Explicit memory requests are checked against the quota at admission.
apiVersion: batch/v1
kind: Job
metadata: {name: render, namespace: team-a}
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
      - name: render
        resources:
          limits: {nvidia.com/gpu: '2', nvidia.com/gpumem: '20000'}
