# The metrics name pods and their devices, so only the monitoring namespace may read them; adjust its name. The HTTPS
# port stays reachable because no selector matches the API server. The extender authorizes requests there itself.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: springtide-extender
  namespace: kube-system
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: springtide-extender
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {protocol: TCP, port: https}
    - from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: monitoring}
      ports:
        - {protocol: TCP, port: metrics}
