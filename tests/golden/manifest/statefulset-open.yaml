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
  labels:
    release: prometheus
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
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: chat-replicas
  namespace: game
  labels:
    release: prometheus
spec:
  groups:
  - name: chat-replicas
    rules:
    - alert: SpringtideReplicasInputUnknown
      expr: max by (k8s_namespace_name, hpa_target_name, policy, direction) (hpa_policy_valid{k8s_namespace_name="game",hpa_target_name="chat"}) == 0
      for: 1m
      labels:
        severity: warning
      annotations:
        summary: The metric {{ $labels.policy }} of {{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }} is unknown.
        description: Nothing is scaled {{ $labels.direction }} by it, and nothing is scaled down at all while a metric that is required is unknown. Look at hpa_policy_unknown_total for the reason, and whether Prometheus answers and all members are scraped.
    - alert: SpringtideReplicasStatusOld
      expr: max by (k8s_namespace_name, hpa_target_name) (hpa_status_age_seconds{k8s_namespace_name="game",hpa_target_name="chat"}) > 120
      labels:
        severity: warning
      annotations:
        summary: A member of {{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }} has not seen the status for {{ $value | humanizeDuration }}.
        description: It keeps its labels and follows no new round. Look at hpa_backend_errors_total of its pod, and whether it reaches the store.
    - alert: SpringtideReplicasNoLeader
      expr: sum by (k8s_namespace_name, hpa_target_name) (hpa_leader{k8s_namespace_name="game",hpa_target_name="chat"}) == 0
      for: 1m
      labels:
        severity: critical
      annotations:
        summary: Nobody leads {{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }}.
        description: No number of replicas is decided until somebody does. Look whether the store answers, whether anybody holds the lock, and whether any member is neither stopping nor switched off.
    - alert: SpringtideReplicasTwoLeaders
      expr: sum by (k8s_namespace_name, hpa_target_name) (hpa_leader{k8s_namespace_name="game",hpa_target_name="chat"}) > 1
      for: 1m
      labels:
        severity: critical
      annotations:
        summary: '{{ $value }} members of {{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }} hold themselves for the leader.'
        description: Only one of them can write, so nothing is decided twice, but a member is cut off or its clock stands. Restart the one whose hpa_status_age_seconds grows.
    - alert: SpringtideReplicasDrainOverdue
      expr: max by (k8s_namespace_name, hpa_target_name, instance) (hpa_drain_overdue_seconds{k8s_namespace_name="game",hpa_target_name="chat"}) > 300
      labels:
        severity: warning
      annotations:
        summary: '{{ $labels.instance }} of {{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }} has not handed over for {{ $value | humanizeDuration }}.'
        description: It stays until it has, and so do all members below it. Look at what it still holds; if nothing can be saved any more, make its stateful check return false.
    - alert: SpringtideReplicasIndexAboveLimit
      expr: max by (k8s_namespace_name, hpa_target_name) (hpa_stateful_index{k8s_namespace_name="game",hpa_target_name="chat"}) > on (k8s_namespace_name, hpa_target_name) (max by (k8s_namespace_name, hpa_target_name) (label_replace(label_replace(kube_horizontalpodautoscaler_spec_max_replicas{namespace="game",horizontalpodautoscaler="chat"}, "k8s_namespace_name", "$1", "namespace", "(.*)"), "hpa_target_name", "$1", "horizontalpodautoscaler", "(.*)")) or max by (k8s_namespace_name, hpa_target_name) (hpa_stateful_index{k8s_namespace_name="game",hpa_target_name="chat"}) * 0 + 40)
      labels:
        severity: critical
      annotations:
        summary: Index {{ $value }} of {{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }} holds state and is above the most replicas.
        description: An autoscaler deletes whatever is above its limit at once. Raise maxReplicas of the autoscaler now, and lower it again when hpa_stateful_index has fallen.
    - alert: SpringtideReplicasNotFollowed
      expr: max by (k8s_namespace_name, hpa_target_name) (hpa_expect_replicas{k8s_namespace_name="game",hpa_target_name="chat"}) != on (k8s_namespace_name, hpa_target_name) max by (k8s_namespace_name, hpa_target_name) (label_replace(label_replace(kube_statefulset_replicas{namespace="game",statefulset="chat"}, "k8s_namespace_name", "$1", "namespace", "(.*)"), "hpa_target_name", "$1", "statefulset", "(.*)"))
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: '{{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }} should have {{ $value }} replicas and has not.'
        description: Look at the conditions of its autoscaler, whether the adapter answers, and whether a member with a higher hpa_stateful_index keeps the workload from shrinking.
    - alert: SpringtideReplicasNumberMissing
      expr: count by (k8s_namespace_name, hpa_target_name) (count by (k8s_namespace_name, hpa_target_name, instance) (up{k8s_namespace_name="game",hpa_target_name="chat"})) unless on (k8s_namespace_name, hpa_target_name) hpa_expect_replicas{k8s_namespace_name="game",hpa_target_name="chat"}
      for: 5m
      labels:
        severity: critical
      annotations:
        summary: No member of {{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }} says how many replicas are wanted, though there are {{ $value }} pods.
        description: The autoscaler holds meanwhile. Look whether the pods are scraped, whether hpa_expect_replicas is exported under this name, and whether there is a status.
    - alert: SpringtideReplicasIndexMissing
      expr: count by (k8s_namespace_name, hpa_target_name) (count by (k8s_namespace_name, hpa_target_name, instance) (up{k8s_namespace_name="game",hpa_target_name="chat"})) > on (k8s_namespace_name, hpa_target_name) (count by (k8s_namespace_name, hpa_target_name) (count by (k8s_namespace_name, hpa_target_name, instance) (hpa_stateful_index{k8s_namespace_name="game",hpa_target_name="chat"})) or count by (k8s_namespace_name, hpa_target_name) (count by (k8s_namespace_name, hpa_target_name, instance) (up{k8s_namespace_name="game",hpa_target_name="chat"})) * 0)
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: Not every one of the {{ $value }} pods of {{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }} says whether it holds state.
        description: The autoscaler may not shrink meanwhile. Look which pod is not scraped or exports no hpa_stateful_index.
    - alert: SpringtideReplicasClockOff
      expr: max by (k8s_namespace_name, hpa_target_name, instance) (abs(hpa_clock_offset_seconds{k8s_namespace_name="game",hpa_target_name="chat"})) > 5
      for: 1m
      labels:
        severity: warning
      annotations:
        summary: The clock of {{ $labels.instance }} of {{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }} is off by {{ $value | humanizeDuration }}.
        description: It moves its labels earlier or later than the others by as much. Look whether its node keeps its time by NTP.
    - alert: SpringtideAdapterErrors
      expr: sum by (metric) (rate(springtide_adapter_answers_total{metric=~"hpa_expect_replicas|hpa_stateful_index",reason!="answered"}[5m])) / sum by (metric) (rate(springtide_adapter_answers_total{metric=~"hpa_expect_replicas|hpa_stateful_index"}[5m])) > 0.05
      for: 1m
      labels:
        severity: warning
      annotations:
        summary: '{{ $value | humanizePercentage }} of the questions for {{ $labels.metric }} are not answered.'
        description: Autoscalers hold meanwhile. Look at springtide_adapter_answers_total for the reasons, and at springtide_adapter_queries_total for whether Prometheus answers.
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
      tolerance: '0'
      stabilizationWindowSeconds: 0
      selectPolicy: Max
      policies:
      - type: Pods
        value: 40
        periodSeconds: 15
    scaleDown:
      tolerance: '0'
      stabilizationWindowSeconds: 60
      selectPolicy: Max
      policies:
      - type: Pods
        value: 2
        periodSeconds: 30
