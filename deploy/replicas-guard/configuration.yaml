# Configuration of the scale-down guard. It uses the same stateful index metric as the HPAs.
apiVersion: v1
kind: ConfigMap
metadata:
  name: springtide-replicas-guard
  namespace: kube-system
data:
  guard.yaml: |
    apiVersion: springtide.io/v1alpha1
    kind: ReplicasGuardConfiguration
    bindAddress: :8443
    metricsBindAddress: :9397
    tls:
      certFile: /tls/tls.crt
      keyFile: /tls/tls.key
    prometheus:
      url: http://prometheus.monitoring:9090
    exempt:
      groups: ["system:masters"]
    # Workloads with this label or annotation set to "true" are guarded.
    mark: springtide.io/guard-replicas
