{{- with (include "springtide.components" . | fromYaml).replicasAdapter }}
{{- $component := . }}
{{- $versions := dict "external.metrics.k8s.io" "v1beta1" }}
{{- if not .externalMetrics }}{{ $versions = dict }}{{ end }}
{{- if .config.servesCustomMetrics }}{{ $_ := set $versions "custom.metrics.k8s.io" "v1beta2" }}{{ end }}
{{- range $group, $version := $versions }}
---
# A cluster has only one server for this API. If KEDA or another one owns it, read
# docs/guides/replicas-adapter.md first.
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
