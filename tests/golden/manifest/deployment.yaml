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
  - deployments/scale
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
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: chat
  namespace: game
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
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
            hpa_target_kind: Deployment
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
            hpa_target_kind: Deployment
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
      selectPolicy: Disabled
      policies:
      - type: Pods
        value: 1
        periodSeconds: 30
