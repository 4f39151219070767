{{- with (include "springtide.components" . | fromYaml).replicasGuard }}
{{ include "springtide.clusterRole" . }}
  # Read a workload's guard marker and replica count, and check that its pods report metrics.
  - {apiGroups: [apps], resources: [statefulsets, deployments, statefulsets/scale, deployments/scale], verbs: [get]}
  - {apiGroups: [""], resources: [pods], verbs: [list]}
{{- end }}
