apiVersion: v1
kind: ServiceAccount
metadata:
  name: chat
  namespace: game
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: springtide-replicas.game.chat
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups:
      - ''
      apiVersions:
      - v1
      resources:
      - pods
      operations:
      - UPDATE
    - apiGroups:
      - ''
      apiVersions:
      - v1
      resources:
      - configmaps
      operations:
      - CREATE
    - apiGroups:
      - coordination.k8s.io
      apiVersions:
      - v1
      resources:
      - leases
      operations:
      - CREATE
  matchConditions:
  - name: has-mark
    expression: request.userInfo.?username.orValue('').startsWith('system:serviceaccount:' + request.namespace + ':') && authorizer.group('').resource('pods').namespace(request.namespace).name("limited-by:springtide-replicas.game.chat").check('update').allowed() && !authorizer.group('').resource('pods').namespace(request.namespace).check('update').allowed()
  variables:
  - name: isPod
    expression: request.resource.resource == 'pods'
  - name: old
    expression: dyn(oldObject)
  - name: new
    expression: dyn(object)
  - name: tokenPods
    expression: request.userInfo.?extra[?'authentication.kubernetes.io/pod-uid'].orValue([])
  - name: isOwn
    expression: variables.old.metadata.uid in variables.tokenPods
  - name: isPeer
    expression: size(variables.tokenPods) > 0 && variables.old.metadata.?ownerReferences.orValue([]).exists(owner, owner.kind == 'ReplicaSet' && string(owner.name).contains('-') && authorizer.group('apps').resource('deployments').subresource('scale').namespace(request.namespace).name(string(owner.name).substring(0, string(owner.name).lastIndexOf('-'))).check('get').allowed())
  - name: labels
    expression: '[variables.old, variables.new].map(pod, pod.metadata.?labels.orValue({}))'
  - name: annotations
    expression: '[variables.old, variables.new].map(pod, pod.metadata.?annotations.orValue({}))'
  - name: target
    expression: authorizer.group(request.resource.group).resource(request.resource.resource).namespace(request.namespace).name(object.metadata.name)
  validations:
  - message: A Springtide sidecar may change only its own pod, with that pod's token.
    reason: Forbidden
    expression: '!variables.isPod || (variables.isOwn || variables.isPeer)'
  - message: A Springtide sidecar may change only labels and annotations.
    reason: Forbidden
    expression: '!variables.isPod || (variables.new.spec == variables.old.spec && variables.new.metadata.?generateName == variables.old.metadata.?generateName && variables.new.metadata.?ownerReferences == variables.old.metadata.?ownerReferences && variables.new.metadata.?finalizers == variables.old.metadata.?finalizers)'
  - message: A Springtide sidecar may change only its own labels.
    reason: Forbidden
    expression: '!variables.isPod || (variables.labels.all(side, side.all(key, variables.labels[0][?key] == variables.labels[1][?key] || key in (variables.isOwn ? ["hpa_scaling_target","hpa_scaling_ready"] : []))))'
  - message: A Springtide sidecar may change only its own annotations, and the deletion cost of a peer.
    reason: Forbidden
    expression: '!variables.isPod || (variables.annotations.all(side, side.all(key, variables.annotations[0][?key] == variables.annotations[1][?key] || key in (variables.isOwn ? ["controller.kubernetes.io/pod-deletion-cost","springtide.io/load-deletion-cost","springtide.io/managed-deletion-cost","springtide.io/never-counted","springtide.io/drained-at","springtide.io/work-left","springtide.io/replica"] : ["controller.kubernetes.io/pod-deletion-cost"]))))'
  - message: A Springtide sidecar may create only what its Role lets it change.
    reason: Forbidden
    expression: variables.isPod || variables.target.check('patch').allowed() || variables.target.check('update').allowed()
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: springtide-replicas.game.chat
spec:
  policyName: springtide-replicas.game.chat
  validationActions:
  - Deny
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
- apiGroups:
  - ''
  resources:
  - pods
  resourceNames:
  - limited-by:springtide-replicas.game.chat
  verbs:
  - update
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
    - alert: SpringtideReplicasNoTarget
      expr: count by (k8s_namespace_name, hpa_target_name) (count by (k8s_namespace_name, hpa_target_name, instance) (hpa_could_serve{k8s_namespace_name="game",hpa_target_name="chat"} == 1)) unless on (k8s_namespace_name, hpa_target_name) (hpa_scaling_target{k8s_namespace_name="game",hpa_target_name="chat"} == 1 and on (k8s_namespace_name, hpa_target_name, instance) hpa_could_serve{k8s_namespace_name="game",hpa_target_name="chat"} == 1)
      for: 3m
      labels:
        severity: critical
      annotations:
        summary: None of the {{ $value }} ready pods of {{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }} is Target.
        description: Nothing takes new work, and a Service that selects the labels is empty. Check `springtide replicas status` in a pod, and restart members that were told to drain.
    - alert: SpringtideReplicasInputUnknown
      expr: max by (k8s_namespace_name, hpa_target_name, policy, direction) (hpa_policy_valid{k8s_namespace_name="game",hpa_target_name="chat"}) == 0
      for: 1m
      labels:
        severity: warning
      annotations:
        summary: The metric {{ $labels.policy }} of {{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }} is unknown.
        description: This metric cannot trigger a scale-{{ $labels.direction }}, and an unknown required metric blocks all scale-down. Check hpa_policy_unknown_total for the reason, and that Prometheus is up and scrapes all members.
    - alert: SpringtideReplicasNeverScalesDown
      expr: max by (k8s_namespace_name, hpa_target_name, policy) (hpa_policy_never_scales_down{k8s_namespace_name="game",hpa_target_name="chat"}) == 1
      labels:
        severity: warning
      annotations:
        summary: The policy {{ $labels.policy }} of {{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }} never allows a scale-down.
        description: The total of its query may lack members. Check that it covers all of them with coverageQuery, or accept a partial total with validity.sparse.
    - alert: SpringtideReplicasStatusOld
      expr: max by (k8s_namespace_name, hpa_target_name) (hpa_status_age_seconds{k8s_namespace_name="game",hpa_target_name="chat"}) > 120
      labels:
        severity: warning
      annotations:
        summary: A member of {{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }} has not seen the status for {{ $value | humanizeDuration }}.
        description: It keeps its labels and misses new rounds. Check hpa_backend_errors_total for its pod, and its connection to the store.
    - alert: SpringtideReplicasNoLeader
      expr: sum by (k8s_namespace_name, hpa_target_name) (hpa_leader{k8s_namespace_name="game",hpa_target_name="chat"}) == 0
      for: 1m
      labels:
        severity: critical
      annotations:
        summary: '{{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }} has no leader.'
        description: No scaling decisions are made. Check that the store is reachable, which member holds the lock, and that at least one member is enabled and not stopping.
    - alert: SpringtideReplicasTwoLeaders
      expr: sum by (k8s_namespace_name, hpa_target_name) (hpa_leader{k8s_namespace_name="game",hpa_target_name="chat"}) > 1
      for: 1m
      labels:
        severity: critical
      annotations:
        summary: '{{ $value }} members of {{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }} claim to be the leader.'
        description: Only one of them can write, but a member is partitioned or its clock has stalled. Restart the one whose hpa_status_age_seconds is increasing.
    - alert: SpringtideReplicasDrainOverdue
      expr: max by (k8s_namespace_name, hpa_target_name, instance) (hpa_drain_overdue_seconds{k8s_namespace_name="game",hpa_target_name="chat"}) > 300
      labels:
        severity: warning
      annotations:
        summary: The drain of {{ $labels.instance }} of {{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }} is overdue by {{ $value | humanizeDuration }}.
        description: This member and all lower indexes stay until it drains. Check its remaining state; if that cannot be saved, make its stateful check return false.
    - alert: SpringtideReplicasScaleDownHeld
      expr: max by (k8s_namespace_name, hpa_target_name) (hpa_scale_down_held{k8s_namespace_name="game",hpa_target_name="chat"}) == 1
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: '{{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }} keeps more pods than its load needs.'
        description: An update, a pod that does not serve, or an outage holds the scale-down. Check the reason with `springtide replicas status` on the leader.
    - alert: SpringtideReplicasScaleDownFrozen
      expr: max by (k8s_namespace_name, hpa_target_name) (hpa_scale_down_frozen{k8s_namespace_name="game",hpa_target_name="chat"}) == 1
      labels:
        severity: warning
      annotations:
        summary: Scale-down of {{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }} is frozen, because a serving pod was deleted.
        description: Idle pods stay until you resume it. Check who lowered the Deployment's replicas, then run `springtide replicas resume` on the leader.
    - alert: SpringtideReplicasIndexAboveLimit
      expr: max by (k8s_namespace_name, hpa_target_name) (hpa_stateful_index{k8s_namespace_name="game",hpa_target_name="chat"}) > on (k8s_namespace_name, hpa_target_name) (max by (k8s_namespace_name, hpa_target_name) (label_replace(label_replace(kube_horizontalpodautoscaler_spec_max_replicas{namespace="game",horizontalpodautoscaler="chat"}, "k8s_namespace_name", "$1", "namespace", "(.*)"), "hpa_target_name", "$1", "horizontalpodautoscaler", "(.*)")) or max by (k8s_namespace_name, hpa_target_name) (hpa_stateful_index{k8s_namespace_name="game",hpa_target_name="chat"}) * 0 + 40)
      labels:
        severity: critical
      annotations:
        summary: Index {{ $value }} of {{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }} holds state and exceeds maxReplicas.
        description: The HPA immediately deletes pods above its limit. Raise maxReplicas now, and lower it again after hpa_stateful_index has dropped.
    - alert: SpringtideReplicasNotFollowed
      expr: max by (k8s_namespace_name, hpa_target_name) (hpa_expect_replicas{k8s_namespace_name="game",hpa_target_name="chat"}) != on (k8s_namespace_name, hpa_target_name) max by (k8s_namespace_name, hpa_target_name) (label_replace(label_replace(kube_statefulset_replicas{namespace="game",statefulset="chat"}, "k8s_namespace_name", "$1", "namespace", "(.*)"), "hpa_target_name", "$1", "statefulset", "(.*)"))
      for: 15m
      labels:
        severity: warning
      annotations:
        summary: '{{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }} has not reached its desired {{ $value }} replicas.'
        description: Check the HPA's conditions and the log of the adapter, KEDA or the executor, and whether a member with a higher hpa_stateful_index blocks the scale-down.
    - alert: SpringtideReplicasNumberMissing
      expr: count by (k8s_namespace_name, hpa_target_name) (count by (k8s_namespace_name, hpa_target_name, instance) (up{k8s_namespace_name="game",hpa_target_name="chat"})) unless on (k8s_namespace_name, hpa_target_name) hpa_expect_replicas{k8s_namespace_name="game",hpa_target_name="chat"}
      for: 5m
      labels:
        severity: critical
      annotations:
        summary: None of the {{ $value }} pods of {{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }} exports a desired replica count.
        description: The HPA keeps its current count. Check that the pods are scraped, that hpa_expect_replicas is exported under this name, and that a status exists.
    - alert: SpringtideReplicasIndexMissing
      expr: count by (k8s_namespace_name, hpa_target_name) (count by (k8s_namespace_name, hpa_target_name, instance) (up{k8s_namespace_name="game",hpa_target_name="chat"})) > on (k8s_namespace_name, hpa_target_name) (count by (k8s_namespace_name, hpa_target_name) (count by (k8s_namespace_name, hpa_target_name, instance) (hpa_stateful_index{k8s_namespace_name="game",hpa_target_name="chat"})) or count by (k8s_namespace_name, hpa_target_name) (count by (k8s_namespace_name, hpa_target_name, instance) (up{k8s_namespace_name="game",hpa_target_name="chat"})) * 0)
      for: 5m
      labels:
        severity: warning
      annotations:
        summary: Some of the {{ $value }} pods of {{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }} do not export a stateful index.
        description: This can block scale-down. Check which pod is not scraped or does not export hpa_stateful_index.
    - alert: SpringtideReplicasClockOff
      expr: max by (k8s_namespace_name, hpa_target_name, instance) (abs(hpa_clock_offset_seconds{k8s_namespace_name="game",hpa_target_name="chat"})) > 5
      for: 1m
      labels:
        severity: warning
      annotations:
        summary: The clock of {{ $labels.instance }} of {{ $labels.k8s_namespace_name }}/{{ $labels.hpa_target_name }} is off by {{ $value | humanizeDuration }}.
        description: Its labels change that much earlier or later than those of its peers. Check NTP on its node.
    - alert: SpringtideAdapterErrors
      expr: sum by (metric) (rate(springtide_adapter_answers_total{metric=~"hpa_expect_replicas|hpa_stateful_index",reason!="answered"}[5m])) / sum by (metric) (rate(springtide_adapter_answers_total{metric=~"hpa_expect_replicas|hpa_stateful_index"}[5m])) > 0.05
      for: 1m
      labels:
        severity: warning
      annotations:
        summary: '{{ $value | humanizePercentage }} of the requests for {{ $labels.metric }} fail.'
        description: HPAs keep their current count. Check springtide_adapter_answers_total for the reasons, and springtide_adapter_queries_total for Prometheus errors.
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
