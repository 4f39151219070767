apiVersion: v1
kind: ServiceAccount
metadata: {name: chat}
automountServiceAccountToken: false
---
apiVersion: v1
kind: Service
metadata: {name: chat}
spec:
  selector: {{ toJson .Values.service.selector }}
  ports:
    - {name: http, port: 80, targetPort: http}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: chat}
spec:
  selector:
    matchLabels: {app: chat}
  template:
    metadata:
      labels: {app: chat}
    spec:
      serviceAccountName: chat
      containers:
        - name: vllm
          image: vllm/vllm-openai
          command: [vllm, serve, Qwen/Qwen3-0.6B, --port=8000, --max-num-seqs=32, --shutdown-timeout=900]
          ports:
            - {name: http, containerPort: 8000}
          readinessProbe:
            httpGet: {path: /health, port: http}
          resources:
            limits: {nvidia.com/gpu: 1}
{{- if .Values.autoscaling.enabled }}
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata: {name: chat}
spec:
  scaleTargetRef: {name: chat}
  minReplicaCount: 1
  maxReplicaCount: 8
  triggers:
    - type: prometheus
      metadata:
        serverAddress: http://prometheus.monitoring:9090
        query: sum(vllm:num_requests_running{service="chat"})
        threshold: "24"
{{- end }}
