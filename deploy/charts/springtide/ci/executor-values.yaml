image: {repository: springtide}
replicasExecutor:
  enabled: true
  workloads:
    chat: {namespace: default, bounds: {min: 2, max: 12}}
