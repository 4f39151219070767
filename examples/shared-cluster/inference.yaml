# The server of examples/inference on the gang scheduler's node groups, before `springtide replicas inject` adds the sidecar.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: llm
  namespace: default
  annotations: {springtide.io/guard-replicas: "true"}
spec:
  serviceName: llm
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: llm}
  template:
    metadata:
      labels: {app: llm}
    spec:
      schedulerName: springtide-gang
      priorityClassName: inference
      tolerations:
        - {key: springtide.io/scheduler, value: springtide-gang, effect: NoSchedule}
      containers:
        - name: vllm
          image: vllm/vllm-openai
          command: [vllm, serve, Qwen/Qwen3-32B, --tensor-parallel-size=4, --port=8000, --max-num-seqs=32, --shutdown-timeout=900]
          ports:
            - {name: http, containerPort: 8000}
          readinessProbe:
            httpGet: {path: /health, port: http}
          resources:
            limits: {nvidia.com/gpu: 4}
