{{- if .Values.networkPolicy.enabled }}
{{- range include "springtide.components" . | fromYaml }}
{{- $isSimulation := eq .container "simulation" }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "springtide.metadata" . }}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: {{ .name }}}
  policyTypes: [Ingress{{ if $isSimulation }}, Egress{{ end }}]
  ingress:
    {{- with $.Values.networkPolicy.metricsClients }}
    - ports: [{protocol: TCP, port: metrics}]
      from:
        {{- toYaml . | nindent 8 }}
    {{- end }}
    {{- if .clients }}
    - ports: [{protocol: TCP, port: https}]
      from:
        {{- toYaml .clients | nindent 8 }}
    {{- else if and .httpsPort (not $isSimulation) }}
    # Open to all, because no selector matches the API server.
    - ports: [{protocol: TCP, port: https}]
    {{- end }}
  {{- if $isSimulation }}
  # The API server and DNS.
  egress:
    - ports:
        - {protocol: TCP, port: 443}
        - {protocol: TCP, port: 6443}
        - {protocol: TCP, port: 8443}
        - {protocol: UDP, port: 53}
        - {protocol: TCP, port: 53}
  {{- end }}
{{- end }}
{{- end }}
