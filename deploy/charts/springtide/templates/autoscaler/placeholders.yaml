{{- with (include "springtide.components" . | fromYaml).autoscaler }}
{{- if eq .cloudProvider "placeholder" }}
{{- $namespace := "springtide-placeholders" }}
# Whoever may create pods in a namespace can use its accounts and Secrets. This one has none of value.
apiVersion: v1
kind: Namespace
metadata:
  name: {{ $namespace }}
  labels:
    app.kubernetes.io/part-of: springtide
    pod-security.kubernetes.io/enforce: restricted
    hami.io/webhook: ignore
---
# It only owns the placeholders. After a rollback they go with it at once, while a namespace is emptied seconds later.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $namespace }}
{{ include "springtide.role" (list (merge (dict "roleNamespace" $namespace) .) "-placeholders") }}
  - {apiGroups: [""], resources: [pods], verbs: [create, delete]}
  # To see that Cluster Autoscaler refuses a placeholder.
  - {apiGroups: [""], resources: [events], verbs: [list]}
{{- end }}
{{- end }}

{{/* The settings of placeholders, as JSON. Takes the root context and the autoscaler. */}}
{{- define "springtide.placeholderDefaults" -}}
{{- $secrets := list }}
{{- range (include "springtide.podSettings" . | fromYaml).imagePullSecrets }}{{ $secrets = append $secrets .name }}{{ end }}
{{- $defaults := dict
  "namespace" "springtide-placeholders"
  "ownerClusterRole" "springtide-placeholders"
  "image" (include "springtide.image" (list (first .) "" "registry.k8s.io/pause" "3.10"))
  "imagePullSecrets" $secrets
  "labels" ((last .).podLabels | default dict)
}}
{{- if (last .).isOpenShift }}{{ $_ := set $defaults "runAsUser" nil }}{{ end }}
{{- toJson $defaults }}
{{- end }}
