{{- range $component := include "springtide.components" . | fromYaml }}
{{- with $target := .target }}
{{- range (lookup "autoscaling/v2" "HorizontalPodAutoscaler" .namespace "").items }}
  {{- if and (eq .spec.scaleTargetRef.kind "StatefulSet") (eq .spec.scaleTargetRef.name $target.name) }}
    {{- fail (printf "replicasExecutor.workloads: the HorizontalPodAutoscaler %s/%s already scales the StatefulSet %s, and would undo the executor's changes. Delete it, or the ScaledObject that owns it" $target.namespace .metadata.name $target.name) }}
  {{- end }}
{{- end }}
---
{{ include "springtide.workload" (list $ $component (list "replicas" "execute" "--config=/config/executor.yaml")) }}
{{- end }}
{{- end }}
