{{- $components := include "springtide.components" . | fromYaml }}
{{- $metadata := dict "name" "springtide" "namespace" .Release.Namespace "labels" .Values.monitoring.labels }}
{{- if .Values.monitoring.serviceMonitor }}
{{- range $components }}
---
# Selects every replica, leader or not.
apiVersion: v1
kind: Service
metadata:
  name: {{ .name }}-metrics
  namespace: {{ quote .namespace }}
  labels: {app.kubernetes.io/name: {{ .name }}, springtide.io/metrics: "true"}
spec:
  clusterIP: None
  selector: {app.kubernetes.io/name: {{ .name }}}
  ports:
    - {name: metrics, port: {{ .metricsPort }}, targetPort: metrics}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{ toJson $metadata }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {springtide.io/metrics: "true"}
  endpoints:
    # Device metrics have their own namespace and pod labels.
    - {port: metrics, honorLabels: true}
{{- end }}
{{- if .Values.monitoring.alerts }}
{{- $groups := list "springtide" }}
{{- $down := list `max by (job) (up{job=~"springtide-.+"}) == 0` }}
{{- range $components }}
  {{- /* Kubernetes takes a missing count for one. */}}
  {{- if ne (toString .replicas) "0" }}
    {{- $groups = append $groups .name }}
    {{- $down = append $down (printf "absent(up{job=%q})" .name) }}
  {{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{ toJson $metadata }}
spec:
  groups:
    {{- range (.Files.Get "files/alerts.yaml" | fromYaml).groups }}
    {{- if has .name $groups }}
    {{- range .rules }}
      {{- if eq .alert "SpringtideDown" }}{{ $_ := set . "expr" (join " or " $down) }}{{ end }}
    {{- end }}
    {{- list . | toYaml | nindent 4 }}
    {{- end }}
    {{- end }}
{{- end }}
{{- if .Values.monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: springtide-dashboard
  namespace: {{ quote .Release.Namespace }}
  labels: {{ merge (dict) .Values.monitoring.labels (dict "grafana_dashboard" "1") | toJson }}
data:
  springtide.json: {{ .Files.Get "files/dashboard.json" | quote }}
{{- end }}
