apiVersion: apps/v1
kind: Deployment
metadata: {name: embed}
spec:
  replicas: 4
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
          limits: {cpu: "1", nvidia.com/gpu: 1, nvidia.com/gpumem: 5000}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: rerank}
spec:
  replicas: 4
  selector:
    matchLabels: {app: rerank}
  template:
    metadata:
      labels: {app: rerank}
    spec:
      containers:
      - name: server
        image: rerank:1
        resources:
          limits: {cpu: "1", nvidia.com/gpu: 1, nvidia.com/gpumem: 10000}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: speech}
spec:
  replicas: 4
  selector:
    matchLabels: {app: speech}
  template:
    metadata:
      labels: {app: speech}
    spec:
      containers:
      - name: server
        image: speech:1
        resources:
          limits: {cpu: "1", nvidia.com/gpu: 1, nvidia.com/gpumem: 18000}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: vision}
spec:
  replicas: 4
  selector:
    matchLabels: {app: vision}
  template:
    metadata:
      labels: {app: vision}
    spec:
      containers:
      - name: server
        image: vision:1
        resources:
          limits: {cpu: "1", nvidia.com/gpu: 1, nvidia.com/gpumem: 30000}
