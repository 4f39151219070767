# Inference. Kueue admits each replica on its own, and a replica takes half a node.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: chat
  namespace: serving
  labels: {kueue.x-k8s.io/queue-name: serving}
spec:
  replicas: 2
  # During an update, an extra pod would evict training.
  strategy:
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
  selector:
    matchLabels: {app: chat}
  template:
    metadata:
      labels: {app: chat}
    spec:
      schedulerName: springtide-gang
      priorityClassName: inference
      containers:
        - name: server
          image: registry.k8s.io/pause:3.10
          resources:
            requests: {cpu: 8, memory: 32Gi}
            limits: {nvidia.com/gpu: 4}
