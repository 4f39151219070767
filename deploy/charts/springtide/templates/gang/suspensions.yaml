{{- if .Values.gang.enabled }}
# The gang scheduler suspends a victim while its pods stop, and then resumes it. A user's `suspend: true` would change
# nothing meanwhile, so nobody could know to keep it. The policy cannot see a patch, only its result, so it refuses
# every update that may contain that field. A server-side apply passes, because it shares the field if it sets it.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: springtide-suspensions
spec:
  failurePolicy: Ignore
  matchConstraints:
    objectSelector:
      matchExpressions:
        - {key: springtide.io/suspended, operator: Exists}
    resourceRules:
      {{- include "springtide.suspendedRules" . | nindent 6 }}
  validations:
    - reason: Forbidden
      message: >-
        Springtide has suspended this job while its evicted pods stop, and would then undo a suspension of yours.
        Try again in a minute. To keep the job suspended, remove its label springtide.io/suspended.
      expression: >-
        ![oldObject, object].all(job, job.metadata.?labels[?'springtide.io/suspended'].hasValue() &&
        (job.spec.?suspend.orValue(false) || job.spec.?runPolicy.?suspend.orValue(false))) ||
        object.metadata.?finalizers != oldObject.metadata.?finalizers ||
        object.metadata.?ownerReferences != oldObject.metadata.?ownerReferences ||
        object.metadata.?managedFields.orValue([]).exists(entry, entry.operation == 'Apply' &&
        entry.manager == request.options.?fieldManager.orValue('')) ||
        request.?dryRun.orValue(false)
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: springtide-suspensions
spec:
  policyName: springtide-suspensions
  validationActions: [Deny]
{{- end }}
