{{/*
The enabled components by values key, as YAML. Each has its values, `common`, the settings of the release
and the constants below. The other named templates take one such component.
After `helm upgrade --reuse-values`, a value that the installed chart lacked is missing, so each needs a default here.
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
{{- $values := dict }}
{{- range $key, $_ := $all }}{{ $_ := set $values $key (get $.Values $key) }}{{ end }}
{{- range $key, $executor := include "springtide.executors" . | fromYaml }}
  {{- $_ := set $values $key $executor }}
  {{- $_ := set $all $key dict }}
{{- end }}
{{- $release := dict
  "namespace" .Release.Namespace
  "release" .Release.Name
  "version" .Chart.AppVersion
  "image" (include "springtide.ownImage" .)
  "isOpenShift" (.Capabilities.APIVersions.Has "security.openshift.io/v1")
  "pullPolicy" .Values.image.pullPolicy
}}
{{- $accounts := dict }}
{{- range $key, $component := $all }}
  {{- $names := dict "name" (print "springtide-" (kebabcase $key)) "container" (trimPrefix "replicas-" (kebabcase $key)) }}
  {{- range list $.Values.common $release $names (get $values $key) }}
    {{- range $field, $value := . }}{{ $_ := set $component $field $value }}{{ end }}
  {{- end }}
  {{- with $component.port }}{{ $_ := set $component "httpsPort" . }}{{ end }}
  {{- $_ := set $component "account" (($component.serviceAccount).name | default $component.name) }}
  {{- if not $component.enabled }}
    {{- $_ := unset $all $key }}
  {{- else if hasKey $accounts $component.account }}
    {{- fail (printf "%s.serviceAccount.name is also that of %s: set it under one component, not under common" $key (get $accounts $component.account)) }}
  {{- else if and $component.hostNetwork (eq (int $component.httpsPort) 10250) }}
    {{- fail (printf "%s.port is the kubelet's, so it cannot be used with hostNetwork" $key) }}
  {{- else }}
    {{- $_ := set $accounts $component.account $key }}
  {{- end }}
{{- end }}
{{- toYaml $all }}
{{- end }}

{{/*
One component for each workload of replicasExecutor, as YAML. An executor has no leader election, so it has one
replica. Its state only saves it from older data, so it may be lost with the pod.
*/}}
{{- define "springtide.executors" -}}
{{- $executors := dict }}
{{- $shared := .Values.replicasExecutor | default dict }}
{{- if $shared.enabled }}
  {{- if not $shared.workloads }}{{ fail "replicasExecutor.workloads is empty: list the StatefulSets to scale" }}{{ end }}
  {{- if not ($shared.config).source }}{{ fail "replicasExecutor.config.source is required: set its prometheus.url" }}{{ end }}
  {{- range $key, $workload := $shared.workloads }}
    {{- $target := dict "namespace" .namespace "name" (.name | default $key) }}
    {{- range $other, $executor := $executors }}
      {{- if deepEqual $executor.target $target }}
        {{- fail (printf "replicasExecutor.workloads.%s is the same StatefulSet as %s: remove one" $key $other) }}
      {{- end }}
    {{- end }}
    {{- if gt (int .bounds.min) (int .bounds.max) }}
      {{- fail (printf "replicasExecutor.workloads.%s.bounds.min is above bounds.max: lower it" $key) }}
    {{- end }}
    {{- $config := dict
      "apiVersion" "springtide.io/v1alpha1"
      "kind" "ReplicasExecutorConfiguration"
      "workload" $target.name
      "namespace" $target.namespace
      "bounds" .bounds
      "executor" (dict "k8sScale" $target)
      "stateDirectory" "/state"
      "bindAddress" ":9397"
    }}
    {{- $executor := dict
      "name" (print "springtide-replicas-executor-" $key)
      "container" "executor"
      "metricsPort" 9397
      "replicas" 1
      "target" $target
      "config" (merge $config (deepCopy $shared.config))
    }}
    {{- range $field, $value := omit $shared "config" "workloads" "replicas" }}{{ $_ := set $executor $field $value }}{{ end }}
    {{- $_ := set $executors (print "replicasExecutor.workloads." $key) $executor }}
  {{- end }}
{{- end }}
{{- toYaml $executors }}
{{- end }}

{{/* Takes the root context, the key of an image's values, its repository and its tag. */}}
{{- define "springtide.image" -}}
{{- $repository := index . 2 }}
{{- if regexMatch ":[^/]*$" $repository }}
  {{- fail (printf "%s.repository must not have a tag: put it in %s.tag" (index . 1) (index . 1)) }}
{{- end }}
{{- with ((first .).Values.global).imageRegistry }}
  {{- $repository = printf "%s/%s" (trimSuffix "/" .) (regexReplaceAll "^(localhost|[^/]*[.:][^/]*)/" $repository "") }}
{{- end }}
{{- printf "%s:%s" $repository (last .) }}
{{- end }}

{{/* Takes the root context. */}}
{{- define "springtide.ownImage" -}}
{{- $repository := required "image.repository is required: build an image with `make image` and push it" .Values.image.repository }}
{{- include "springtide.image" (list . "image" $repository (.Values.image.tag | default .Chart.AppVersion)) }}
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
  name: {{ .objectName | default .name }}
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
  {{- if include "springtide.clientSecret" . }}
  clientCAFile: /clients/ca.crt
  {{- end }}
{{- end }}

{{/*
The Secret whose ca.crt verifies a component's clients. On the host's network, every process of the node shares
the extender's loopback, so kube-scheduler must present a certificate.
*/}}
{{- define "springtide.clientSecret" -}}
{{- if and .kubeScheduler .hostNetwork }}{{ .name }}-client-tls{{ else if .clientCASecret }}{{ .clientCASecret }}{{ end }}
{{- end }}
