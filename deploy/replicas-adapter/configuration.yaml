# The served metrics and their source. Both are selected by the labels that the pods export.
apiVersion: v1
kind: ConfigMap
metadata:
  name: springtide-replicas-adapter
  namespace: kube-system
data:
  adapter.yaml: |
    apiVersion: springtide.io/v1alpha1
    kind: ReplicasAdapterConfiguration
    bindAddress: :6443
    metricsBindAddress: :9396
    tls:
      certFile: /tls/tls.crt
      keyFile: /tls/tls.key
    prometheus:
      url: http://prometheus.monitoring:9090
    metrics:
      # The desired replica count.
      - name: hpa_expect_replicas
        role: expected
      # The highest member index that still holds state.
      - name: hpa_stateful_index
        role: index
