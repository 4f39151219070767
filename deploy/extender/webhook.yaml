# Set caBundle to the base64-encoded CA that signed tls.crt.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: springtide-extender
webhooks:
  - name: vgpu.hami.io
    admissionReviewVersions: [v1, v1beta1]
    clientConfig:
      caBundle: ""
      service:
        name: springtide-extender
        namespace: kube-system
        path: /webhook
        port: 443
    failurePolicy: Ignore
    matchPolicy: Equivalent
    namespaceSelector:
      matchExpressions:
        - {key: hami.io/webhook, operator: NotIn, values: [ignore]}
    objectSelector:
      matchExpressions:
        - {key: hami.io/webhook, operator: NotIn, values: [ignore]}
    reinvocationPolicy: Never
    rules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods]
        scope: Namespaced
    sideEffects: None
    timeoutSeconds: 10
