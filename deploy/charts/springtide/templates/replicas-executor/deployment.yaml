{{- range $component := include "springtide.components" . | fromYaml }}
{{- with $target := .target }}
{{- /* A paused ScaledObject has no HPA, and still sets the replicas. */}}
{{- if $.Capabilities.APIVersions.Has "keda.sh/v1alpha1/ScaledObject" }}
{{- range (lookup "keda.sh/v1alpha1" "ScaledObject" .namespace "").items }}
  {{- if and (eq (dig "spec" "scaleTargetRef" "kind" "" .) "StatefulSet") (eq (dig "spec" "scaleTargetRef" "name" "" .) $target.name) }}
    {{- fail (printf "replicasExecutor.workloads: the ScaledObject %s/%s already scales the StatefulSet %s, and would undo the executor's changes, even while paused. Delete it" $target.namespace .metadata.name $target.name) }}
  {{- end }}
{{- end }}
{{- end }}
{{- range (lookup "autoscaling/v2" "HorizontalPodAutoscaler" .namespace "").items }}
  {{- if and (eq .spec.scaleTargetRef.kind "StatefulSet") (eq .spec.scaleTargetRef.name $target.name) }}
    {{- fail (printf "replicasExecutor.workloads: the HorizontalPodAutoscaler %s/%s already scales the StatefulSet %s, and would undo the executor's changes. Delete it" $target.namespace .metadata.name $target.name) }}
  {{- end }}
{{- end }}
---
{{ include "springtide.workload" (list $ $component (list "replicas" "execute" "--config=/config/executor.yaml")) }}
{{- end }}
{{- end }}
