# RBAC for the members of the StatefulSet `chat`: patch their pods and coordinate through four objects in their
# namespace. They cannot scale anything. Replace `chat` and `default` with your workload and namespace, and update the
# object names if the store configuration overrides them.
# This Role alone lets a member change any pod's image in the namespace. `springtide replicas manifest` prints it with an
# admission policy that prevents this, so prefer that output.
# No container gets the token by itself. `springtide replicas manifest --patch` mounts it in a sidecar alone, and a pod
# that embeds the library sets `automountServiceAccountToken: true`.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: chat
  namespace: default
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: chat-replicas
  namespace: default
rules:
  # RBAC cannot restrict a member to its own pod.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, patch]
  # The status, protection records and application values.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [chat-hpa-status, chat-hpa-records, chat-hpa-values, chat-hpa-status-observe]
    verbs: [get, list, watch, patch]
  # The leader lock.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [chat-hpa-leader, chat-hpa-leader-observe]
    verbs: [get, list, watch, update]
  # `create` cannot be restricted by name. To drop this rule, create the four objects yourself.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  # Optional: read the start ordinal, unless it is configured, and the replica count.
  - apiGroups: [apps]
    resources: [statefulsets, statefulsets/scale]
    resourceNames: [chat]
    verbs: [get]
  # Optional: read `minReplicas`, so that no pod is drained that the HPA keeps.
  - apiGroups: [autoscaling]
    resources: [horizontalpodautoscalers]
    resourceNames: [chat]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: chat-replicas
  namespace: default
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: chat-replicas
subjects:
  - kind: ServiceAccount
    name: chat
    namespace: default
