# One node with four T4 cards of 15 GiB, and six pods of 9 GiB. Each card has room for one pod.
apiVersion: springtide.io/v1alpha1
kind: NodeGroups
groups:
  - {name: t4, nodeSelector: {matchLabels: {pool: t4}}, maxSize: 10}
---
apiVersion: v1
kind: Node
metadata:
  name: t4-0
  labels: {pool: t4, gpu: "on", node.kubernetes.io/instance-type: g4dn.12xlarge}
  annotations:
    hami.io/node-nvidia-register: >-
      [{"id":"GPU-0","index":0,"count":10,"devmem":15360,"devcore":100,"type":"NVIDIA-Tesla T4","mode":"hami-core","health":true},
      {"id":"GPU-1","index":1,"count":10,"devmem":15360,"devcore":100,"type":"NVIDIA-Tesla T4","mode":"hami-core","health":true},
      {"id":"GPU-2","index":2,"count":10,"devmem":15360,"devcore":100,"type":"NVIDIA-Tesla T4","mode":"hami-core","health":true},
      {"id":"GPU-3","index":3,"count":10,"devmem":15360,"devcore":100,"type":"NVIDIA-Tesla T4","mode":"hami-core","health":true}]
status:
  conditions: [{type: Ready, status: "True"}]
  # The node advertises the sum of its GPU memory, which is the best case for a stock autoscaler.
  allocatable: {cpu: 48, memory: 192Gi, pods: 110, nvidia.com/gpu: 40, nvidia.com/gpumem: 61440}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: embed}
spec:
  replicas: 6
  selector: {matchLabels: {app: embed}}
  template:
    metadata: {labels: {app: embed}}
    spec:
      schedulerName: hami-scheduler
      containers:
        - name: main
          image: embed:1
          resources:
            limits: {cpu: 1, memory: 8Gi, nvidia.com/gpu: 1, nvidia.com/gpumem: 9216}
