# A small model on part of a card. It has no toleration, so it stays off the gang scheduler's node groups.
apiVersion: apps/v1
kind: Deployment
metadata: {name: embed, namespace: default}
spec:
  replicas: 1
  selector:
    matchLabels: {app: embed}
  template:
    metadata:
      labels: {app: embed}
    spec:
      containers:
        - name: server
          image: embed:1
          resources:
            limits: {nvidia.com/gpu: 1, nvidia.com/gpumem: 15000}
