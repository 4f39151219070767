{{- with (include "springtide.components" . | fromYaml).autoscaler }}
apiVersion: v1
kind: ConfigMap
{{ include "springtide.metadata" . }}
data:
  groups.yaml: {{ quote .groups }}
{{- end }}
