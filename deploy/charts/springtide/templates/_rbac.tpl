{{/* Takes a component, a suffix for the binding's name, a ClusterRole or Role, and the Role's namespace or "". */}}
{{- define "springtide.binding" -}}
{{- $component := index . 0 }}
{{- $namespace := index . 3 }}
{{- $kind := empty $namespace | ternary "ClusterRole" "Role" -}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata:
  name: {{ $component.name }}{{ index . 1 }}
  {{- with $namespace }}
  namespace: {{ quote . }}
  {{- end }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: {{ index . 2 | quote }}}
subjects:
  - {kind: ServiceAccount, name: {{ quote $component.account }}, namespace: {{ quote $component.namespace }}}
{{- end }}

{{- define "springtide.serviceAccount" -}}
{{- if ne (toString (.serviceAccount).create) "false" -}}
apiVersion: v1
kind: ServiceAccount
{{ include "springtide.metadata" (merge (dict "objectName" .account) .) }}
  {{- with .serviceAccountAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
{{- end }}

{{/* A ServiceAccount and its ClusterRole. The caller appends the rules. */}}
{{- define "springtide.clusterRole" -}}
{{ include "springtide.serviceAccount" . }}
{{ include "springtide.binding" (list . "" .name "") }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ .name }}
rules:
  {{- with .extraRules }}{{ toYaml . | nindent 2 }}{{ end }}
{{- end }}

{{/* A bound Role in the release's namespace, or in `roleNamespace`. Takes a component and a name suffix; the caller appends the rules. */}}
{{- define "springtide.role" -}}
{{- $component := first . }}
{{- $namespace := $component.roleNamespace | default $component.namespace }}
{{- $name := print $component.name (last .) -}}
{{ include "springtide.binding" (list $component (last .) $name $namespace) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ quote $namespace }}
rules:
{{- end }}

{{/* Rules to hold the named Lease. RBAC cannot restrict `create` by name. */}}
{{- define "springtide.leaseRules" -}}
- {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
- {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [{{ quote . }}], verbs: [get, list, watch, update]}
{{- end }}

{{/* Rules to watch everything that affects scheduling. Takes the root context. */}}
{{- define "springtide.watchRules" -}}
{{- range $group, $resources := .Files.Get "files/watched.json" | fromJson }}
  - {apiGroups: [{{ quote $group }}], resources: {{ toJson $resources }}, verbs: [list, watch]}
{{- end }}
{{- end }}
