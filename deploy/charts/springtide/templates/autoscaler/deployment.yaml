{{- with (include "springtide.components" . | fromYaml).autoscaler }}
{{- $flags := dict
  "cloud-provider" (required "autoscaler.cloudProvider is required: set aws, clusterapi, externalgrpc or kwok, or to keep your own autoscaler, karpenter or placeholder" .cloudProvider)
  "namespace" .namespace
  "address" (print ":" .metricsPort)
}}
{{- if .groups }}{{ $_ := set $flags "filename" "/config/groups.yaml" }}{{ end }}
{{- with $.Values.extender.config.nodeSchedulerPolicy }}{{ $_ := set $flags "node-policy" . }}{{ end }}
{{- with $.Values.extender.config.gpuSchedulerPolicy }}{{ $_ := set $flags "device-policy" . }}{{ end }}
{{- $args := list "autoscaler" }}
{{- range $flag, $value := mergeOverwrite $flags .flags }}
  {{- range kindIs "slice" $value | ternary $value (list $value) }}
    {{- $args = append $args (printf "--%s=%s" $flag (kindIs "string" . | ternary . (toJson .))) }}
  {{- end }}
{{- end }}
{{- if eq .cloudProvider "placeholder" }}
  {{- $defaults := dict "name" "SPRINGTIDE_PLACEHOLDER_DEFAULTS" "value" (include "springtide.placeholderDefaults" (list $ .)) }}
  {{- $_ := set . "env" (prepend (.env | default list) $defaults) }}
{{- end }}
{{ include "springtide.workload" (list $ . $args) }}
{{- end }}
