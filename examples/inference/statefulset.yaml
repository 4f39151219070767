# The unpatched workload: an unmodified vLLM server and the replicas sidecar.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: llm, namespace: inference}
spec:
  serviceName: llm
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: llm}
  template:
    metadata:
      labels: {app: llm}
    spec:
      containers:
        - name: replicas
          image: springtide
          args: [replicas, run, --config=/config/llm.yaml]
          ports:
            - {name: metrics, containerPort: 9399}
          volumeMounts:
            - {name: config, mountPath: /config}
        - name: vllm
          image: vllm/vllm-openai
          # If the sidecar dies, the preStop hook fails, and only vLLM's own drain (0.18.0 or later) saves the streams.
          command: [vllm, serve, Qwen/Qwen3-0.6B, --port=8000, --max-num-seqs=32, --shutdown-timeout=900]
          ports:
            - {name: http, containerPort: 8000}
          readinessProbe:
            httpGet: {path: /health, port: http}
          resources:
            limits: {nvidia.com/gpu: 1}
      volumes:
        - name: config
          configMap: {name: llm-replicas}
