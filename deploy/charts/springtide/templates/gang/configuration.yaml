{{- with $gang := (include "springtide.components" . | fromYaml).gang }}
apiVersion: v1
kind: ConfigMap
{{ include "springtide.metadata" . }}
data:
  {{- /* Both the scheduler and the reports read the settings here. */}}
  volcano-scheduler.conf: {{ quote .volcanoConfig }}
  {{- range $key, $name := $.Files.Get "files/gang-settings.json" | fromJson }}
  {{- if hasKey $gang $name }}
  {{ $key }}: {{ get $gang $name | quote }}
  {{- end }}
  {{- end }}
{{- end }}
