# Set caBundle to the base64-encoded CA that signed tls.crt.
#
# With failurePolicy Fail, a guard outage would block every scale-down in the cluster, including those of HPAs, which
# already spare stateful replicas. Use Fail only if losing a replica is worse, and narrow namespaceSelector.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: springtide-replicas-guard
webhooks:
  - name: replicas.guard.springtide.io
    admissionReviewVersions: [v1]
    clientConfig: &guard
      caBundle: ""
      service:
        name: springtide-replicas-guard
        namespace: kube-system
        path: /validate
        port: 443
    failurePolicy: Ignore
    matchPolicy: Equivalent
    namespaceSelector: &namespaces
      matchExpressions:
        - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system]}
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
    failurePolicy: Ignore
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
