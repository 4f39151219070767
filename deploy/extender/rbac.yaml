# RBAC for `springtide extender`. The Lease in `resourceNames` must match --leader-elect-resource-name.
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
  # Watched for devices, node locks, pod requests and allocations, and namespace quotas.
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
  # Only with deviceProfiles.enabled: watch profiles and update their status. Tainting mismatched nodes uses the node
  # patch permission above.
  - apiGroups: [springtide.io]
    resources: [deviceprofiles]
    verbs: [list, watch]
  - apiGroups: [springtide.io]
    resources: [deviceprofiles/status]
    verbs: [patch]
  # Record events on pods and nodes, and update the count of repeated ones.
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
# Permissions of the kube-scheduler in the same pod.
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
# Bind this to users of 'springtide why'. It lets them find the extender's Service and reach it through the API
# server's proxy.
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
