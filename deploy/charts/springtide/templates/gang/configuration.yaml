{{- with (include "springtide.components" . | fromYaml).gang }}
apiVersion: v1
kind: ConfigMap
{{ include "springtide.metadata" . }}
data:
  volcano-scheduler.conf: {{ quote .volcanoConfig }}
{{- end }}
