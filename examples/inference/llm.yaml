apiVersion: springtide.io/v1alpha1
kind: ReplicasConfiguration
workload: {name: llm, kind: StatefulSet}
controller: {enabled: true, earlyReady: true, stopGrace: 900s} # The longest request.
metrics: {enabled: true, pullInterval: 15s, pullRetryInterval: 5s}
replicas: {min: 1, max: 8}
scaleUp: {window: 30s}
scaleDown: {window: 300s, stepMax: 1}
schedule: {period: 65s}
scaleUpPublish: early
unavailableTimeout: 20m # Longer than a node and the model take to start.
application:
  requests:
    url: http://127.0.0.1:8000/metrics
    health: http://127.0.0.1:8000/health
    gauges: ["vllm:num_requests_running", "vllm:num_requests_waiting"]
    quietTime: 35s # Longer than a prefill pod's KV lease.
policies:
  custom:
    - metric: hpa_inflight_requests
      aggregation: {operator: sum}
      thresholds: {up: 32, down: 24} # `up` is the server's --max-num-seqs.
store:
  kubernetes: {selector: app=llm, container: replicas}
prometheus: {url: "http://prometheus.monitoring:9090"}
process: {prestopOnMetrics: true}
