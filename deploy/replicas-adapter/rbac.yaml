# All that `springtide replicas adapter` may do, and what lets autoscalers ask it.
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
  # An index is held against its workload, and against the pods that have been ready where some have not spoken.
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
# To ask who has a token, and who may do what.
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
# To know the front proxy of the API server.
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
# For autoscalers.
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
