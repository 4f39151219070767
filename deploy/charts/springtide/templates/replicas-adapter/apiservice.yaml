{{- with (include "springtide.components" . | fromYaml).replicasAdapter }}
{{- $component := . }}
{{- $versions := dict "external.metrics.k8s.io" "v1beta1" }}
{{- if not .externalMetrics }}{{ $versions = dict }}{{ end }}
{{- if .config.servesCustomMetrics }}{{ $_ := set $versions "custom.metrics.k8s.io" "v1beta2" }}{{ end }}
{{- range $group, $version := $versions }}
{{- /* Helm sees no conflict with another version of the group, but the HPA controller asks only one. */}}
{{- $other := "" }}
{{- $installed := (lookup "apiregistration.k8s.io/v1" "APIService" "" "").items }}
{{- range $installed }}
  {{- $service := .spec.service | default dict }}
  {{- if and (eq (toString .spec.group) $group) (ne (toString $service.name) $component.name) }}
    {{- $other = printf "the APIService %s" .metadata.name }}
    {{- with $service }}{{ $other = printf "the Service %s/%s" .namespace .name }}{{ end }}
    {{- $name := .metadata.name }}
    {{- range dig "status" "conditions" list . }}
      {{- if eq (toString .reason) "ServiceNotFound" }}
        {{- fail (printf "replicasAdapter: %s is registered for %s, which does not exist. If that server was uninstalled, delete the APIService %s. Otherwise set replicasAdapter.enabled=false and use replicasExecutor, which registers no API, or with KEDA `springtide replicas manifest --metrics-api keda`" $group $other $name) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- /* Argo CD allows no lookup, but passes the cluster's API versions. */}}
{{- if and (not $installed) (eq $version "v1beta2") ($.Capabilities.APIVersions.Has (print $group "/v1beta1")) }}
  {{- $other = "another server" }}
{{- end }}
{{- if $other }}
  {{- fail (printf "replicasAdapter would take %s from %s, whose HPAs would stop. Set replicasAdapter.enabled=false and use replicasExecutor, which registers no API, or with KEDA `springtide replicas manifest --metrics-api keda`: see docs/reference/replicas-adapter.md" $group $other) }}
{{- end }}
---
# A cluster has only one server for this API. If KEDA or another one owns it, do not apply this:
# that server's HPAs would stop. See docs/reference/replicas-adapter.md.
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata:
  name: {{ $version }}.{{ $group }}
  {{- include "springtide.injectCA" (list $ $component) }}
spec:
  group: {{ $group }}
  version: {{ $version }}
  groupPriorityMinimum: 100
  versionPriority: 100
  {{- include "springtide.clientConfig" (list $ $component) | nindent 2 }}
{{- end }}
{{- end }}
