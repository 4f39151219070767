{{- with (include "springtide.components" . | fromYaml).gang }}
{{ include "springtide.clusterRole" . }}
  {{- include "springtide.watchRules" $ }}
  {{- range $group, $resources := $.Files.Get "files/owners.json" | fromJson }}
  - {apiGroups: [{{ quote $group }}], resources: {{ toJson $resources }}, verbs: [get]}
  {{- end }}
  {{- range $group, $resources := $.Files.Get "files/gang-workloads.json" | fromJson }}
  - {apiGroups: [{{ quote $group }}], resources: {{ toJson $resources }}, verbs: [list, watch]}
  {{- end }}
  # To tell which pods an update needs, and to address an event to an evicted Deployment.
  - {apiGroups: [apps], resources: [deployments], verbs: [get, list, watch]}
  # To suspend a victim while its pods end.
  {{- range $group, $resources := $.Files.Get "files/suspended.json" | fromJson }}
  - {apiGroups: [{{ quote $group }}], resources: {{ toJson $resources }}, verbs: [patch]}
  {{- end }}
  # To fail a Job that would be Complete without its evicted pods' work.
  - {apiGroups: [batch], resources: [jobs/status], verbs: [patch]}
  - {apiGroups: [""], resources: [pods], verbs: [get, patch, delete]}
  {{- if or .prePullLimit .moveReplicas }}
  - {apiGroups: [""], resources: [pods], verbs: [create]}
  {{- end }}
  {{- if .moveReplicas }}
  - {apiGroups: [apps], resources: [replicasets], verbs: [get]}
  - {apiGroups: [autoscaling], resources: [horizontalpodautoscalers], verbs: [list, watch]}
  {{- end }}
  - {apiGroups: [""], resources: [pods/binding, pods/eviction], verbs: [create]}
  - {apiGroups: [""], resources: [pods/status], verbs: [patch]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch, list, watch]}
  - apiGroups: [scheduling.k8s.io, scheduling.x-k8s.io, scheduling.volcano.sh]
    resources: [podgroups, podgroups/status]
    verbs: [get, patch]
  {{- if .enqueue }}
  - {apiGroups: [scheduling.volcano.sh], resources: [queues], verbs: [create]}
  {{- end }}
  - {apiGroups: [""], resources: [persistentvolumes, persistentvolumeclaims], verbs: [get, patch]}
  - {apiGroups: [resource.k8s.io], resources: [resourceclaims], verbs: [get, update, create, delete]}
  - {apiGroups: [authorization.k8s.io], resources: [selfsubjectaccessreviews], verbs: [create]}
  - {apiGroups: [resource.k8s.io], resources: [resourceclaims/status, resourceclaims/binding], verbs: [patch]}
{{ include "springtide.role" (list . "") }}
  {{- include "springtide.leaseRules" .schedulerName | nindent 2 }}
  - {apiGroups: [""], resources: [configmaps], verbs: [create]}
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ .schedulerName }}-status, {{ .schedulerName }}-cache]
    verbs: [get, patch]
{{- if .faultRetries }}
{{ include "springtide.binding" (list . "-faults" (print .name "-faults") "volcano-system") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: {{ .name }}-faults, namespace: volcano-system}
rules:
  - {apiGroups: [""], resources: [configmaps], verbs: [create]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [vcjob-fault-npu-cm], verbs: [get, patch]}
{{- end }}
{{- end }}
