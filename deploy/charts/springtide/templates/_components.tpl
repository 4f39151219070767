{{/*
The enabled components by values key, as YAML. Each has its values, `common`, the settings of the release
and the constants below. The other named templates take one such component.
*/}}
{{- define "springtide.components" -}}
{{- $all := dict
  "extender" (dict "httpsPort" 8443 "servicePort" 443 "metricsPort" 9395)
  "simulation" (dict "httpsPort" 9444 "servicePort" 9444 "metricsPort" 9395)
  "autoscaler" (dict "metricsPort" 8085)
  "gang" (dict "metricsPort" 8086)
  "replicasAdapter" (dict "httpsPort" 6443 "servicePort" 443 "metricsPort" 9396)
  "replicasGuard" (dict "httpsPort" 8443 "servicePort" 443 "metricsPort" 9397)
}}
{{- $repository := required "image.repository is required: build an image with `make image` and push it" .Values.image.repository }}
{{- $release := dict
  "namespace" .Release.Namespace
  "release" .Release.Name
  "version" .Chart.AppVersion
  "image" (printf "%s:%s" $repository (.Values.image.tag | default .Chart.AppVersion))
  "pullPolicy" .Values.image.pullPolicy
}}
{{- range $key, $component := $all }}
  {{- $names := dict "name" (print "springtide-" (kebabcase $key)) "container" (trimPrefix "replicas-" (kebabcase $key)) }}
  {{- range list $.Values.common (get $.Values $key) $release $names }}
    {{- range $field, $value := . }}{{ $_ := set $component $field $value }}{{ end }}
  {{- end }}
  {{- if not $component.enabled }}{{ $_ := unset $all $key }}{{ end }}
{{- end }}
{{- toYaml $all }}
{{- end }}

{{/* The extender's replicas, `why` and `plan` find the scheduler's objects by HAMi's component label. */}}
{{- define "springtide.selector" -}}
app.kubernetes.io/name: {{ .name }}
{{- if eq .container "extender" }}
app.kubernetes.io/component: hami-scheduler
{{- end }}
{{- end }}

{{- define "springtide.labels" -}}
{{ include "springtide.selector" . }}
app.kubernetes.io/part-of: springtide
app.kubernetes.io/instance: {{ quote .release }}
app.kubernetes.io/version: {{ quote .version }}
{{- end }}

{{- define "springtide.metadata" -}}
metadata:
  name: {{ .name }}
  namespace: {{ quote .namespace }}
  labels:
    {{- include "springtide.labels" . | nindent 4 }}
{{- end }}

{{/* Takes the root context. */}}
{{- define "springtide.deviceConfig" -}}
{{- $defaults := .Files.Get "files/vendors.json" | fromJson }}
{{- $config := dict }}
{{- range .Values.vendors }}{{ $_ := set $config . (get $defaults .) }}{{ end }}
{{- mergeOverwrite $config .Values.deviceConfig | toYaml }}
{{- end }}

{{/* The resource names at any depth of a device configuration, separated by spaces. */}}
{{- define "springtide.resourceNames" -}}
{{- range $key, $value := . }}
  {{- if or (kindIs "map" $value) (kindIs "slice" $value) }}{{ include "springtide.resourceNames" $value }}
  {{- else if and $value (hasPrefix "resource" (toString $key)) }} {{ $value }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "springtide.listeners" -}}
bindAddress: :{{ .httpsPort }}
metricsBindAddress: :{{ .metricsPort }}
tls:
  certFile: /tls/tls.crt
  keyFile: /tls/tls.key
  {{- if .clientCASecret }}
  clientCAFile: /clients/ca.crt
  {{- end }}
{{- end }}
