apiVersion: springtide.io/v1alpha1
kind: ReplicasConfiguration
prometheus: {url: "http://prometheus.monitoring:9090"}
metrics: {pullInterval: 15s}
replicas: {min: 1, max: 8}
scaleUpPublish: early
scaleDown: {window: 300s}
schedule: {period: 65s}
unavailableTimeout: 20m # Longer than a node and the model take to start.
policies:
  custom:
    - metric: hpa_inflight_requests
      aggregation: {operator: sum}
      thresholds: {up: 32, down: 24} # `up` is the server's --max-num-seqs.
