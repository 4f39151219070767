# The room server of ../room-server, without Springtide.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: chat, namespace: default}
spec:
  serviceName: chat
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: chat}
  template:
    metadata:
      labels: {app: chat}
    spec:
      containers:
        - name: chat
          image: registry.invalid/chat:1
          env:
            # The kubelet sets this variable if the Service is older than the pod.
            - {name: SERVICE_HOST, value: $(CHAT_SERVICE_HOST)}
          ports:
            - {name: chat, containerPort: 8080}
          readinessProbe:
            httpGet: {path: /metrics, port: chat}
            periodSeconds: 2
