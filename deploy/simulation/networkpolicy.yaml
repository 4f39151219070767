# Allows ingress from the autoscaler and from Prometheus; adjust the labels. Probes come from the node and are always
# allowed. Egress is needed only to the API server and DNS.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: springtide-simulation
  namespace: kube-system
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: springtide-simulation
  policyTypes: [Ingress, Egress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: cluster-autoscaler}
      ports:
        - {protocol: TCP, port: https}
    - from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: monitoring}
      ports:
        - {protocol: TCP, port: metrics}
  egress:
    - ports:
        - {protocol: TCP, port: 443}
        - {protocol: TCP, port: 6443}
        - {protocol: UDP, port: 53}
        - {protocol: TCP, port: 53}
