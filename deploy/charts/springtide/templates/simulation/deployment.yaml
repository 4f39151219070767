{{- with (include "springtide.components" . | fromYaml).simulation }}
{{ include "springtide.workload" (list $ . (list "extender" "--simulation-only" "--config=/config/simulation.yaml")) }}
{{- end }}
