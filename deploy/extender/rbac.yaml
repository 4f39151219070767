# All that `springtide extender` may do. `resourceNames` of the lease is the one of --leader-elect-resource-name.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: springtide-extender
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: springtide-extender
rules:
  # What is followed: devices and locks of nodes, what pods ask and hold, limits of namespaces.
  - apiGroups: [""]
    resources: [nodes, pods]
    verbs: [get, list, watch, patch]
  - apiGroups: [""]
    resources: [resourcequotas]
    verbs: [list, watch]
  - apiGroups: [""]
    resources: [pods/binding]
    verbs: [create]
  # Only with preemption.evict.
  - apiGroups: [""]
    resources: [pods/eviction]
    verbs: [create]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list, watch]
  # Only with deviceProfiles.enabled: profiles are followed, and what is found out is said on them. The taint of a
  # node that differs is patched as the node's locks are.
  - apiGroups: [springtide.io]
    resources: [deviceprofiles]
    verbs: [list, watch]
  - apiGroups: [springtide.io]
    resources: [deviceprofiles/status]
    verbs: [patch]
  # What happened to a pod or node is told on it; what happens again is counted.
  - apiGroups: [""]
    resources: [events]
    verbs: [create, patch]
  # Only with access.whyIdentities: authenticates clients of /v1/why.
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: springtide-extender
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: springtide-extender
subjects:
  - kind: ServiceAccount
    name: springtide-extender
    namespace: kube-system
---
# Only with --leader-elect: the lease of the kube-scheduler in the same pod is read, never written.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: springtide-extender
  namespace: kube-system
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [hami-scheduler]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: springtide-extender
  namespace: kube-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: springtide-extender
subjects:
  - kind: ServiceAccount
    name: springtide-extender
    namespace: kube-system
---
# What the kube-scheduler in the same pod needs.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: springtide-extender-kube-scheduler
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:kube-scheduler
subjects:
  - kind: ServiceAccount
    name: springtide-extender
    namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: springtide-extender-volume-scheduler
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: system:volume-scheduler
subjects:
  - kind: ServiceAccount
    name: springtide-extender
    namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: springtide-extender-lease
  namespace: kube-system
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [hami-scheduler]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: springtide-extender-lease
  namespace: kube-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: springtide-extender-lease
subjects:
  - kind: ServiceAccount
    name: springtide-extender
    namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: springtide-extender-authentication-reader
  namespace: kube-system
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: extension-apiserver-authentication-reader
subjects:
  - kind: ServiceAccount
    name: springtide-extender
    namespace: kube-system
---
# The identity of 'springtide why' towards the extender. It has no permissions in the cluster.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: springtide-why
  namespace: kube-system
automountServiceAccountToken: false
---
# For people, to be bound to whoever may ask the extender why a pod has no node ('springtide why'): they find
# its Service, and are let through to it by the API server.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: springtide-extender-asking
rules:
  - apiGroups: [""]
    resources: [services]
    verbs: [list]
  - apiGroups: [""]
    resources: [services/proxy]
    resourceNames: ["https:springtide-extender:443"]
    verbs: [get]
  - apiGroups: [""]
    resources: [serviceaccounts/token]
    resourceNames: [springtide-why]
    verbs: [create]
