{{- range include "springtide.components" . | fromYaml }}
{{- if .target }}
---
{{ include "springtide.serviceAccount" . }}
{{ include "springtide.binding" (list . "" .name .target.namespace) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ .name }}
  namespace: {{ quote .target.namespace }}
rules:
  {{- with .extraRules }}{{ toYaml . | nindent 2 }}{{ end }}
  - {apiGroups: [apps], resources: [statefulsets/scale], resourceNames: [{{ quote .target.name }}], verbs: [get, patch]}
  # Find the pods that never started, and so cannot report that they hold no state.
  - {apiGroups: [""], resources: [pods], verbs: [list]}
{{- end }}
{{- end }}
