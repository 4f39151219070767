# Two of these pods share one L4.
apiVersion: apps/v1
kind: Deployment
metadata: {name: inference}
spec:
  replicas: 6
  selector:
    matchLabels: {app: inference}
  template:
    metadata:
      labels: {app: inference}
    spec:
      containers:
      - name: server
        image: inference:1
        resources:
          limits: {cpu: "2", nvidia.com/gpu: 1, nvidia.com/gpumem: 10000, nvidia.com/gpucores: 40}
