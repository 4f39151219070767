{{- with (include "springtide.components" . | fromYaml).extender }}
apiVersion: v1
kind: ConfigMap
{{ include "springtide.metadata" . }}
data:
  {{- $devices := include "springtide.deviceConfig" $ | fromYaml }}
  scheduler.yaml: |
    apiVersion: kubescheduler.config.k8s.io/v1
    kind: KubeSchedulerConfiguration
    leaderElection:
      leaderElect: true
      resourceName: {{ quote .config.schedulerName }}
      resourceNamespace: {{ quote .namespace }}
    # Otherwise, above 100 nodes, the only node with free devices may never reach the extender.
    percentageOfNodesToScore: 100
    profiles:
      - schedulerName: {{ quote .config.schedulerName }}
    extenders:
      - urlPrefix: https://127.0.0.1:{{ .httpsPort }}
        filterVerb: filter
        preemptVerb: preempt
        bindVerb: bind
        {{- if eq (get .config "nodeChoice") "scheduler" }}
        prioritizeVerb: prioritize
        weight: 1
        {{- end }}
        nodeCacheCapable: true
        httpTimeout: 30s
        enableHTTPS: true
        tlsConfig:
          insecure: true
          {{- if .hostNetwork }}
          certFile: /identity/tls.crt
          keyFile: /identity/tls.key
          {{- end }}
        # kube-scheduler preempts only for the resources that it counts itself.
        managedResources:
          {{- $counted := include "springtide.stockResources" $devices | splitList " " }}
          {{- range include "springtide.resourceNames" $devices | splitList " " | compact | uniq }}
          - {name: {{ quote . }}, ignoredByScheduler: {{ not (has . $counted) }}}
          {{- end }}
  extender.yaml: |
    apiVersion: springtide.io/v1alpha1
    kind: ExtenderConfiguration
    {{- include "springtide.listeners" . | nindent 4 }}
    leaderElection:
      enabled: true
      namespace: {{ quote .namespace }}
      name: {{ quote .config.schedulerName }}
    deviceConfigFile: /config/device-config.yaml
    enableAscend: {{ hasKey $devices "vnpus" }}
    {{- if .hostNetwork }}
    {{- $_ := mergeOverwrite .config (dict "access" (dict "mode" "restricted" "trustLoopback" false)) }}
    {{- end }}
    {{- $why := list (printf "system:serviceaccount:%s:springtide-why" .namespace) }}
    {{- if eq .config.access.mode "restricted" }}
    {{- $_ := set .config "access" (mergeOverwrite (dict "whyIdentities" $why) .config.access) }}
    {{- end }}
    {{- toYaml .config | nindent 4 }}
  device-config.yaml: |
    {{- toYaml $devices | nindent 4 }}
{{- end }}

{{/*
The resources of a device configuration that a stock device plugin serves, separated by spaces.
HAMi's plugins advertise them too, so kube-scheduler counts them on every node as the kubelet does.
*/}}
{{- define "springtide.stockResources" -}}
{{- range list "amd" "awsneuron" "biren" "kunlun" "metax" "nvidia" "vastai" }} {{ (get $ . | default dict).resourceCountName }}{{ end }}
{{- print " " }}{{ (.awsneuron).resourceCoreName }} {{ (.enflame).resourceNameGCU }}
{{- $chips := .vnpus }}
{{- if kindIs "map" $chips }}{{ $chips = $chips.configs }}{{ end }}
{{- range $chips }} {{ .resourceName }}{{ end }}
{{- end }}
