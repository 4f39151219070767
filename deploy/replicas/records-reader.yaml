# Lets the adapter and the guard read the protection records of `chat`, for `coverage: records`. Replace `chat` and
# `default` with your workload and namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: chat-replicas-records
  namespace: default
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [chat-hpa-records]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: chat-replicas-records
  namespace: default
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: chat-replicas-records
subjects:
  - kind: ServiceAccount
    name: springtide-replicas-adapter
    namespace: kube-system
  - kind: ServiceAccount
    name: springtide-replicas-guard
    namespace: kube-system
