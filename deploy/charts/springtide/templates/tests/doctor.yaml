{{- $namespace := (.Values.test).namespace | default "default" }}
{{- $pod := .Values.common }}
{{- /* The permissions exist only while the test runs. */}}
{{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-weight" "-1" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded,hook-failed" | toJson }}
{{- $subjects := list (dict "kind" "ServiceAccount" "name" "springtide-test" "namespace" .Release.Namespace) | toJson }}
apiVersion: v1
kind: ServiceAccount
metadata: {name: springtide-test, namespace: {{ quote .Release.Namespace }}, annotations: {{ $hook }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: springtide-test, annotations: {{ $hook }}}
rules:
  - {apiGroups: [authorization.k8s.io], resources: [subjectaccessreviews], verbs: [create]}
{{- range $suffix, $role := dict "reviews" "springtide-test" "reader" "springtide-reader" }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: springtide-test-{{ $suffix }}, annotations: {{ $hook }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $role }}}
subjects: {{ $subjects }}
{{- end }}
---
# A dry run needs the same permission as a real pod.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: springtide-test, namespace: {{ quote $namespace }}, annotations: {{ $hook }}}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: springtide-test, namespace: {{ quote $namespace }}, annotations: {{ $hook }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: springtide-test}
subjects: {{ $subjects }}
---
apiVersion: v1
kind: Pod
metadata:
  name: springtide-test
  namespace: {{ quote .Release.Namespace }}
  labels: {{ include "springtide.commandLabels" $pod }}
  annotations: {{ merge (dict "helm.sh/hook" "test") ($pod.podAnnotations | default dict) | toJson }}
spec:
  {{- include "springtide.commandPod" (list . $pod "springtide-test" (list "doctor" (print "--namespace=" $namespace))) | nindent 2 }}
