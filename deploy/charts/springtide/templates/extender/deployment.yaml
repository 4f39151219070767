{{- with (include "springtide.components" . | fromYaml).extender }}
{{ include "springtide.workload" (list $ . (list "extender" "--config=/config/extender.yaml")) }}
{{- end }}
