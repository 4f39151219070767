{{- with (include "springtide.components" . | fromYaml).simulation }}
{{ include "springtide.clusterRole" . }}
  - {apiGroups: [springtide.io], resources: [deviceprofiles], verbs: [list, watch]}
  {{- if .config.liveNodes }}
  - {apiGroups: [""], resources: [nodes, pods], verbs: [list, watch]}
  {{- end }}
  {{- if .config.tokenReview.enabled }}
  - {apiGroups: [authentication.k8s.io], resources: [tokenreviews], verbs: [create]}
  {{- end }}
{{- end }}
