{{- with (include "springtide.components" . | fromYaml).gang }}
apiVersion: v1
kind: ConfigMap
{{ include "springtide.metadata" . }}
data:
  volcano-scheduler.conf: {{ quote .volcanoConfig }}
  {{- /* The scheduler gets these as flags. The reports read them here. */}}
  preempt: {{ quote .preempt }}
  reclaim: {{ quote .reclaim }}
  move-replicas: {{ empty .moveReplicas | not | quote }}
{{- end }}
