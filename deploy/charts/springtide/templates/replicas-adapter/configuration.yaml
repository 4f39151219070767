{{- with (include "springtide.components" . | fromYaml).replicasAdapter }}
apiVersion: v1
kind: ConfigMap
{{ include "springtide.metadata" . }}
data:
  adapter.yaml: |
    apiVersion: springtide.io/v1alpha1
    kind: ReplicasAdapterConfiguration
    {{- include "springtide.listeners" . | nindent 4 }}
    {{- toYaml .config | nindent 4 }}
{{- end }}
