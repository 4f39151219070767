{{- with (include "springtide.components" . | fromYaml).simulation }}
apiVersion: v1
kind: ConfigMap
{{ include "springtide.metadata" . }}
data:
  simulation.yaml: |
    apiVersion: springtide.io/v1alpha1
    kind: ExtenderConfiguration
    simulation:
      {{- include "springtide.listeners" . | nindent 6 }}
      {{- toYaml .config | nindent 6 }}
    {{- with pick $.Values.extender.config "nodeSchedulerPolicy" "gpuSchedulerPolicy" "nodeSelector" }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
    deviceConfig:
      {{- include "springtide.deviceConfig" $ | nindent 6 }}
{{- end }}
