{{- with (include "springtide.components" . | fromYaml).replicasGuard }}
{{ include "springtide.workload" (list $ . (list "replicas" "guard" "--config=/config/guard.yaml")) }}
{{- end }}
