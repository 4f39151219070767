{{- with (include "springtide.components" . | fromYaml).autoscaler }}
{{- if has .cloudProvider (list "karpenter" "placeholder") }}
# RBAC cannot limit a patch to annotations, and changing a pod's image would run code as that pod's account.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ .name }}
spec:
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [UPDATE, DELETE], resources: [pods, pods/status]}
  matchConditions:
    - name: companion
      expression: {{ printf "system:serviceaccount:%s:%s" .namespace .account | toJson | print "request.userInfo.username == " | quote }}
  validations:
    - message: Springtide's autoscaler may change only the annotations and the status of a pod.
      reason: Forbidden
      expression: >-
        request.operation != 'UPDATE' || object.spec == oldObject.spec &&
        object.metadata.?labels == oldObject.metadata.?labels &&
        object.metadata.?ownerReferences == oldObject.metadata.?ownerReferences &&
        object.metadata.?finalizers == oldObject.metadata.?finalizers
    - message: Springtide's autoscaler may delete only its placeholders.
      reason: Forbidden
      expression: >-
        request.operation != 'DELETE' || 'springtide.io/capacity-request' in oldObject.metadata.?labels.orValue({})
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ .name }}
spec:
  policyName: {{ .name }}
  validationActions: [Deny]
{{- end }}
{{- end }}
