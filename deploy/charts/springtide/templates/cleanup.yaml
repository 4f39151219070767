{{- /*
Runs `springtide cleanup` once the servers' Deployments are deleted. Helm removes a release even if a post-delete
hook fails, which is not so for pre-delete. A failed post-rollback hook would block every later upgrade, so there is none.
*/}}
{{- $components := include "springtide.components" . | fromYaml }}
{{- $events := list "post-delete" }}
{{- $names := dict
  "scheduler-name" .Values.gang.schedulerName
  "status-config-map-name" (get (.Values.autoscaler.flags | default dict) "status-config-map-name")
}}
{{- $server := "" }}
{{- range $key := list "gang" "autoscaler" "extender" }}
  {{- if hasKey $components $key }}
    {{- $server = $key }}
  {{- else if $.Release.IsUpgrade }}
    {{- with lookup "apps/v1" "Deployment" $.Release.Namespace (print "springtide-" $key) }}
      {{- $server = $server | default $key }}
      {{- $events = append $events "post-upgrade" | uniq }}
      {{- /* The new values may no longer have its names. */}}
      {{- range (first .spec.template.spec.containers).args }}
        {{- $flag := trimPrefix "--" . | splitn "=" 2 }}
        {{- if hasKey $names $flag._0 }}{{ $_ := set $names $flag._0 $flag._1 }}{{ end }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if $server }}
{{- $namespace := .Release.Namespace }}
{{- $args := list "cleanup" (print "--namespace=" $namespace) }}
{{- range $flag, $name := $names }}{{ with $name }}{{ $args = append $args (printf "--%s=%v" $flag .) }}{{ end }}{{ end }}
{{- $gang := get $names "scheduler-name" }}
{{- $leases := list "springtide-autoscaler" $gang | toJson }}
{{- $statuses := list "cluster-autoscaler-status" "springtide-autoscaler-status" (get $names "status-config-map-name" | toString) }}
{{- $configMaps := concat $statuses (list (print $gang "-status") (print $gang "-cache")) | compact | toJson }}
{{- /* It runs where a server does. Its permissions exist only meanwhile. */}}
{{- $pod := dict }}
{{- range list .Values.common (get .Values $server) }}{{ range $field, $value := . }}{{ $_ := set $pod $field $value }}{{ end }}{{ end }}
{{- $hook := dict "helm.sh/hook" (join "," $events) "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
{{- $early := merge (dict "helm.sh/hook-weight" "-1") $hook }}
{{- $global := dict "name" "springtide-cleanup" "annotations" $early }}
{{- $local := merge (dict "namespace" $namespace) $global }}
{{- /* The release's policy is gone by then. This one comes before the permissions. */}}
{{- $policy := dict "name" "springtide-cleanup" "annotations" (merge (dict "helm.sh/hook-weight" "-2") $hook) }}
{{ include "springtide.policy" (list . $policy (dict "cleanup" (dict "account" "springtide-cleanup"))) }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{ toJson $local }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {{ toJson $global }}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get, list, patch]}
  - {apiGroups: [""], resources: [pods], verbs: [get, list, patch, delete]}
  - {apiGroups: [""], resources: [pods/status], verbs: [patch]}
  - {apiGroups: [karpenter.sh], resources: [nodeclaims], verbs: [get, list, patch]}
  - {apiGroups: [cluster.x-k8s.io], resources: [machines], verbs: [get, list, patch]}
  {{- range $group, $resources := $.Files.Get "files/suspended.json" | fromJson }}
  - {apiGroups: [{{ quote $group }}], resources: {{ toJson $resources }}, verbs: [list, patch]}
  {{- end }}
  # To see which servers still run.
  - {apiGroups: [apps], resources: [deployments], verbs: [list]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: {{ $leases }}, verbs: [list]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: {{ $configMaps }}, verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{ toJson $local }}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: {{ $leases }}, verbs: [delete]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: {{ $configMaps }}, verbs: [patch, delete]}
{{- range $kind, $metadata := dict "ClusterRole" $global "Role" $local }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata: {{ toJson $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: springtide-cleanup}
subjects:
  - {kind: ServiceAccount, name: springtide-cleanup, namespace: {{ quote $namespace }}}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata: {name: springtide-cleanup, namespace: {{ quote $namespace }}, annotations: {{ toJson $hook }}}
spec:
  backoffLimit: 2
  # It fails before Helm's default timeout, and then stays for a while with its log.
  activeDeadlineSeconds: 240
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels: {{ include "springtide.commandLabels" $pod }}
      annotations: {{ $pod.podAnnotations | default dict | toJson }}
    spec:
      {{- include "springtide.commandPod" (list . $pod "springtide-cleanup" $args) | nindent 6 }}
{{- end }}
