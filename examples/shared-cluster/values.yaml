# The chart's values for docs/guides/share-a-cluster.md. Set your own provider and Prometheus.

# Places the pods that share cards, outside the gang scheduler's node groups.
extender:
  enabled: true

# Places training and inference on the node groups with the taint
# springtide.io/scheduler=springtide-gang:NoSchedule.
gang:
  enabled: true
  volcanoConfig: |
    configurations:
      - name: init-params
        arguments:
          # Give the autoscaler time to request a node before training is evicted.
          eviction-delay: 1m

autoscaler:
  enabled: true
  cloudProvider: clusterapi
  flags:
    node-group-auto-discovery: "clusterapi:namespace=prod,clusterName=gpu"

# Scales inference to the count that its sidecars ask for.
replicasExecutor:
  enabled: true
  workloads:
    llm: {namespace: default, bounds: {min: 1, max: 8}}
  config:
    source:
      prometheus: {url: "http://prometheus.monitoring:9090"}

# Refuses a scale-down that would remove a replica before it has drained.
replicasGuard:
  enabled: true
  config:
    prometheus: {url: "http://prometheus.monitoring:9090"}
