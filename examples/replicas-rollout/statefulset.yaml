# The unpatched workload: the application and the replicas sidecar.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: chat, namespace: game}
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
        - name: replicas
          image: springtide
          args: [replicas, run, --config=/config/chat.yaml]
          ports:
            - {name: metrics, containerPort: 9399}
          volumeMounts:
            - {name: config, mountPath: /config}
        - name: chat
          image: registry.invalid/chat:1
          ports:
            - {name: chat, containerPort: 8080}
      volumes:
        - name: config
          configMap: {name: chat-replicas}
