{{- with (include "springtide.components" . | fromYaml).replicasGuard }}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: {{ .name }}
  {{- include "springtide.injectCA" (list $ .) }}
webhooks:
  - name: replicas.guard.springtide.io
    admissionReviewVersions: [v1]
    clientConfig: &guard
      {{- include "springtide.clientConfig" (list $ .) | nindent 6 }}
        path: /validate
    failurePolicy: {{ .failurePolicy }}
    matchPolicy: Equivalent
    namespaceSelector: &namespaces
      matchExpressions:
        - {key: kubernetes.io/metadata.name, operator: NotIn, values: {{ list "kube-system" .namespace | uniq | toJson }}}
    rules:
      - apiGroups: [apps]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [statefulsets, deployments, statefulsets/scale, deployments/scale]
        scope: Namespaced
    # Call the guard only for scale-downs. A Scale omits `replicas` when it is zero.
    matchConditions:
      - name: fewer-replicas
        expression: >-
          (has(object.spec.replicas) ? object.spec.replicas : 0) <
          (has(oldObject.spec.replicas) ? oldObject.spec.replicas : 0)
    sideEffects: None
    timeoutSeconds: 10
  - name: autoscalers.guard.springtide.io
    admissionReviewVersions: [v1]
    clientConfig: *guard
    failurePolicy: {{ .failurePolicy }}
    matchPolicy: Equivalent
    namespaceSelector: *namespaces
    rules:
      - apiGroups: [autoscaling]
        apiVersions: [v2]
        operations: [CREATE, UPDATE]
        resources: [horizontalpodautoscalers]
        scope: Namespaced
    sideEffects: None
    timeoutSeconds: 10
{{- end }}
