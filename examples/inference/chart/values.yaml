autoscaling:
  # KEDA's ScaledObject. Turn it off for `springtide replicas inject --target-load`.
  enabled: true
