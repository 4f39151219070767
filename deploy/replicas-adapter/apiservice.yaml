# Set caBundle to the base64-encoded CA that signed tls.crt. A cluster has only one external metrics server:
# if KEDA or another server owns it, read "Running with KEDA" in docs/guides/replicas-adapter.md before applying this file.
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata:
  name: v1beta1.external.metrics.k8s.io
spec:
  group: external.metrics.k8s.io
  version: v1beta1
  groupPriorityMinimum: 100
  versionPriority: 100
  caBundle: ""
  service:
    name: springtide-replicas-adapter
    namespace: kube-system
    port: 443
