{{- range include "springtide.components" . | fromYaml }}
{{- if .target }}
---
apiVersion: v1
kind: ConfigMap
{{ include "springtide.metadata" . }}
data:
  executor.yaml: |
    {{- toYaml .config | nindent 4 }}
{{- end }}
{{- end }}
