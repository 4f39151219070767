{{- with (include "springtide.components" . | fromYaml).replicasAdapter }}
{{ include "springtide.workload" (list $ . (list "replicas" "adapter" "--config=/config/adapter.yaml")) }}
{{- end }}
