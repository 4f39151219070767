# RBAC for `springtide replicas guard`. It is read-only.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: springtide-replicas-guard
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: springtide-replicas-guard
rules:
  # Read a workload's guard marker and replica count, and check that its pods report metrics.
  - apiGroups: [apps]
    resources: [statefulsets, deployments, statefulsets/scale, deployments/scale]
    verbs: [get]
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: springtide-replicas-guard
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: springtide-replicas-guard
subjects:
  - kind: ServiceAccount
    name: springtide-replicas-guard
    namespace: kube-system
