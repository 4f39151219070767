autoscaling:
  # KEDA's ScaledObject. Turn it off for `springtide replicas inject --target-load`.
  enabled: true
service:
  # In the full mode, add the sidecar's two labels once every pod has them.
  selector: {app: chat}
