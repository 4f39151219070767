# Limits what a sidecar's account may change on pods, which RBAC cannot do. Needs Kubernetes 1.30.
# Apply it once for the cluster. It covers every ServiceAccount named NAME-replicas, as `replicas inject` creates them.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: springtide-own-pod
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [pods]
  matchConditions:
    # Add a chart's own account to this list.
    - name: sidecar-account
      expression: >-
        request.userInfo.username in [
          'system:serviceaccount:NAMESPACE:ACCOUNT',
        ] || request.userInfo.username.matches('^system:serviceaccount:[^:]+:[^:]+-replicas$')
  variables:
    - name: ownLabels
      expression: "['hpa_scaling_target', 'hpa_scaling_ready']"
    - name: ownAnnotations
      expression: >-
        ['controller.kubernetes.io/pod-deletion-cost',
        'springtide.io/load-deletion-cost',
        'springtide.io/managed-deletion-cost',
        'springtide.io/never-counted',
        'springtide.io/drained-at',
        'springtide.io/work-left',
        'springtide.io/replica']
    - name: peerAnnotations
      expression: "['controller.kubernetes.io/pod-deletion-cost']"
    - name: tokenPods
      expression: request.userInfo.?extra[?'authentication.kubernetes.io/pod-uid'].orValue([])
    - name: isOwn
      expression: oldObject.metadata.uid in variables.tokenPods
    - name: account
      expression: request.userInfo.username.split(':')[3]
    # In the full mode, whose Role alone may watch pods, a Deployment's leader sets the costs of its peers.
    # They have its account, or are the pods of the Deployment NAME from before the sidecar.
    - name: isPeer
      expression: >-
        size(variables.tokenPods) > 0 &&
        request.userInfo.username.split(':')[2] == request.namespace &&
        oldObject.metadata.?ownerReferences.orValue([]).exists(owner, owner.kind == 'ReplicaSet' && (
        oldObject.spec.?serviceAccountName.orValue('') == variables.account ||
        string(owner.name).find('^.*-') + 'replicas' == variables.account)) &&
        authorizer.group('').resource('pods').namespace(request.namespace).check('watch').allowed()
    - name: labels
      expression: "[oldObject, object].map(pod, pod.metadata.?labels.orValue({}))"
    - name: annotations
      expression: "[oldObject, object].map(pod, pod.metadata.?annotations.orValue({}))"
  validations:
    - message: A Springtide sidecar may change only its own pod.
      reason: Forbidden
      expression: variables.isOwn || variables.isPeer
    - message: A Springtide sidecar may change only labels and annotations.
      reason: Forbidden
      expression: >-
        object.spec == oldObject.spec &&
        object.metadata.?generateName == oldObject.metadata.?generateName &&
        object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences &&
        object.metadata.?finalizers == oldObject.metadata.?finalizers
    - message: A Springtide sidecar may change only its own labels.
      reason: Forbidden
      expression: >-
        variables.labels.all(side, side.all(key,
        variables.labels[0][?key] == variables.labels[1][?key] ||
        (variables.isOwn && key in variables.ownLabels)))
    - message: A Springtide sidecar may change only its own annotations, and the deletion cost of a peer.
      reason: Forbidden
      expression: >-
        variables.annotations.all(side, side.all(key,
        variables.annotations[0][?key] == variables.annotations[1][?key] ||
        key in (variables.isOwn ? variables.ownAnnotations : variables.peerAnnotations)))
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: springtide-own-pod
spec:
  policyName: springtide-own-pod
  validationActions: [Deny]
