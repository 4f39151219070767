# RBAC for the simulation server: read device profiles, nodes and pods, and review tokens. It writes nothing.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: springtide-simulation
  namespace: kube-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: springtide-simulation
rules:
  - apiGroups: [springtide.io]
    resources: [deviceprofiles]
    verbs: [list, watch]
  # Only with liveNodes.
  - apiGroups: [""]
    resources: [nodes, pods]
    verbs: [list, watch]
  # Only with tokenReview. TokenReviews are not persisted.
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: springtide-simulation
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: springtide-simulation
subjects:
  - kind: ServiceAccount
    name: springtide-simulation
    namespace: kube-system
