{{- with (include "springtide.components" . | fromYaml).gang }}
{{ include "springtide.clusterRole" . }}
  {{- include "springtide.watchRules" $ }}
  - {apiGroups: [""], resources: [pods], verbs: [get, patch, delete]}
  - {apiGroups: [""], resources: [pods/binding, pods/eviction], verbs: [create]}
  - {apiGroups: [""], resources: [pods/status], verbs: [patch]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch]}
  - apiGroups: [scheduling.k8s.io, scheduling.x-k8s.io, scheduling.volcano.sh]
    resources: [podgroups, podgroups/status]
    verbs: [get, patch]
{{ include "springtide.role" (list . "") }}
  {{- include "springtide.leaseRules" .schedulerName | nindent 2 }}
  - {apiGroups: [""], resources: [configmaps], verbs: [create]}
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ .schedulerName }}-status, {{ .schedulerName }}-cache]
    verbs: [get, patch]
{{- end }}
