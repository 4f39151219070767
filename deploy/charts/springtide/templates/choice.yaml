{{- /* Renders nothing. Fails unless the values say which components to run. */}}
{{- if not (hasKey .Values.extender "enabled") }}
  {{- $running := lookup "apps/v1" "Deployment" .Release.Namespace "springtide-extender" }}
  {{- if eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $running) .Release.Name }}
    {{- fail "this release runs the extender, which is not on by default. Set extender.enabled=true to keep it, or extender.enabled=false to remove it. Without it, pods that share a device do not start" }}
  {{- end }}
{{- end }}
{{- if not (include "springtide.components" . | fromYaml) }}
  {{- fail "no component is enabled. Set NAME.enabled=true for at least one of extender, gang, autoscaler, simulation, replicasAdapter, replicasExecutor and replicasGuard: see docs/guides/install.md. To remove the last component, use `helm uninstall`" }}
{{- end }}
