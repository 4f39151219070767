{{- with (include "springtide.components" . | fromYaml).replicasGuard }}
apiVersion: v1
kind: ConfigMap
{{ include "springtide.metadata" . }}
data:
  guard.yaml: |
    apiVersion: springtide.io/v1alpha1
    kind: ReplicasGuardConfiguration
    {{- include "springtide.listeners" . | nindent 4 }}
    {{- toYaml .config | nindent 4 }}
{{- end }}
