# RBAC for `springtide replicas adapter` and for the HPA controller that queries it.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: springtide-replicas-adapter
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: springtide-replicas-adapter
rules:
  # Validate the stateful index against the workload, and against its pods when samples are missing.
  - apiGroups: [apps]
    resources: [statefulsets/scale, deployments/scale, replicasets/scale]
    verbs: [get]
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: springtide-replicas-adapter
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: springtide-replicas-adapter
subjects:
  - kind: ServiceAccount
    name: springtide-replicas-adapter
    namespace: kube-system
---
# Delegated authentication and authorization.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: springtide-replicas-adapter-delegator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:auth-delegator
subjects:
  - kind: ServiceAccount
    name: springtide-replicas-adapter
    namespace: kube-system
---
# Read the API server's front-proxy CA.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: springtide-replicas-adapter-authentication-reader
  namespace: kube-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: extension-apiserver-authentication-reader
subjects:
  - kind: ServiceAccount
    name: springtide-replicas-adapter
    namespace: kube-system
---
# For the HPA controller.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: springtide-external-metrics-reader
rules:
  - apiGroups: [external.metrics.k8s.io]
    resources: ["*"]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: springtide-external-metrics-reader
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: springtide-external-metrics-reader
subjects:
  - kind: ServiceAccount
    name: horizontal-pod-autoscaler
    namespace: kube-system
  # An `upstream` such as KEDA authorizes the adapter's own account.
  - kind: ServiceAccount
    name: springtide-replicas-adapter
    namespace: kube-system
