{{- with (include "springtide.components" . | fromYaml).gang }}
{{- $args := list "gang" "run"
  (print "--scheduler-name=" .schedulerName)
  (print "--namespace=" .namespace)
  (print "--address=:" .metricsPort)
  "--config=/config"
}}
{{ include "springtide.workload" (list $ . $args) }}
{{- end }}
