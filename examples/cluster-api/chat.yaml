# The workload of docs/guides/autoscaler-providers.md: three pods with one GPU each.
apiVersion: apps/v1
kind: Deployment
metadata: {name: chat}
spec:
  replicas: 3
  selector: {matchLabels: {app: chat}}
  template:
    metadata: {labels: {app: chat}}
    spec:
      nodeSelector: {accelerator: l4}
      containers:
        - name: main
          image: registry.k8s.io/pause:3.10
          resources:
            limits: {cpu: 4, memory: 16Gi, nvidia.com/gpu: 1}
