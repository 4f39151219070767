apiVersion: v1
kind: ServiceAccount
metadata:
  name: chat
  namespace: game
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: chat-replicas
  namespace: game
rules:
- apiGroups:
  - ''
  resources:
  - pods
  verbs:
  - get
  - list
  - watch
  - patch
- apiGroups:
  - ''
  resources:
  - configmaps
  resourceNames:
  - chat-hpa-status
  - chat-hpa-records
  - chat-hpa-values
  - chat-hpa-status-observe
  verbs:
  - get
  - list
  - watch
  - patch
- apiGroups:
  - coordination.k8s.io
  resources:
  - leases
  resourceNames:
  - chat-hpa-leader
  - chat-hpa-leader-observe
  verbs:
  - get
  - list
  - watch
  - update
- apiGroups:
  - ''
  resources:
  - configmaps
  verbs:
  - create
- apiGroups:
  - coordination.k8s.io
  resources:
  - leases
  verbs:
  - create
- apiGroups:
  - apps
  resources:
  - statefulsets
  - statefulsets/scale
  resourceNames:
  - chat
  verbs:
  - get
- apiGroups:
  - autoscaling
  resources:
  - horizontalpodautoscalers
  resourceNames:
  - chat
  verbs:
  - get
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: chat-replicas
  namespace: game
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: chat-replicas
subjects:
- kind: ServiceAccount
  name: chat
  namespace: game
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: chat
  namespace: game
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: chat
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: chat-replicas
  namespace: game
spec:
  selector:
    matchLabels:
      app: chat
  podMetricsEndpoints:
  - port: metrics
    path: /metrics
    interval: 15s
    scrapeTimeout: 10s
    honorLabels: false
    relabelings:
    - sourceLabels:
      - __meta_kubernetes_namespace
      targetLabel: k8s_namespace_name
    - sourceLabels:
      - __meta_kubernetes_pod_name
      targetLabel: instance
    - targetLabel: hpa_target_kind
      replacement: StatefulSet
    - targetLabel: hpa_target_name
      replacement: chat
    metricRelabelings:
    - action: labeldrop
      regex: exported_(k8s_namespace_name|hpa_target_kind|hpa_target_name|instance|job)
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: chat
  namespace: game
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: StatefulSet
    name: chat
  minReplicas: 2
  maxReplicas: 40
  metrics:
  - type: External
    external:
      metric:
        name: hpa_expect_replicas
        selector:
          matchLabels:
            hpa_target_kind: StatefulSet
            hpa_target_name: chat
      target:
        type: AverageValue
        averageValue: '1'
  - type: External
    external:
      metric:
        name: hpa_stateful_index
        selector:
          matchLabels:
            hpa_target_kind: StatefulSet
            hpa_target_name: chat
      target:
        type: AverageValue
        averageValue: '1'
  behavior:
    scaleUp:
      stabilizationWindowSeconds: 0
      selectPolicy: Max
      policies:
      - type: Pods
        value: 40
        periodSeconds: 15
    scaleDown:
      stabilizationWindowSeconds: 60
      selectPolicy: Disabled
      policies:
      - type: Pods
        value: 1
        periodSeconds: 30
