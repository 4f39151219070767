{{- with (include "springtide.components" . | fromYaml).autoscaler }}
{{- $isCompanion := has .cloudProvider (list "karpenter" "placeholder") }}
{{ include "springtide.clusterRole" . }}
  {{- include "springtide.watchRules" $ }}
  {{- range $group, $resources := $.Files.Get "files/queues.json" | fromJson }}
  - {apiGroups: [{{ quote $group }}], resources: {{ toJson $resources }}, verbs: [list, watch]}
  {{- end }}
  - {apiGroups: [""], resources: [nodes], verbs: [get, patch]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch]}
  # To plan for a Volcano Job that has no pods yet.
  - {apiGroups: [batch.volcano.sh], resources: [jobs], verbs: [get]}
  {{- if or (not $isCompanion) (get .flags "scale-down-in-companion-mode" | toString | eq "true") }}
  - {apiGroups: [""], resources: [pods/eviction], verbs: [create]}
  - {apiGroups: [apps], resources: [replicasets/scale, statefulsets/scale], verbs: [get]}
  - {apiGroups: [batch], resources: [jobs], verbs: [list, watch]}
  {{- end }}
  {{- if not $isCompanion }}
  # To notice a Cluster Autoscaler that manages the same groups.
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [cluster-autoscaler], verbs: [get]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [cluster-autoscaler-status], verbs: [get]}
  {{- end }}
  {{- if ne (toString (get .flags "nominate-pods")) "false" }}
  - {apiGroups: [""], resources: [pods/status], verbs: [patch]}
  {{- end }}
  {{- $servesRequests := get .flags "enable-provisioning-requests" | toString | eq "true" }}
  {{- $controlsBuffers := get .flags "capacity-buffer-controller-enabled" | toString | eq "true" }}
  {{- $readsBuffers := get .flags "capacity-buffer-pod-injection-enabled" | toString | eq "true" | or $controlsBuffers }}
  {{- if $servesRequests }}
  - {apiGroups: [autoscaling.x-k8s.io], resources: [provisioningrequests], verbs: [list, watch]}
  - {apiGroups: [autoscaling.x-k8s.io], resources: [provisioningrequests/status], verbs: [patch]}
  # To see whether Kueue passes the label of a booking on to the pods.
  - {apiGroups: [kueue.x-k8s.io], resources: [admissionchecks, provisioningrequestconfigs], verbs: [get]}
  {{- end }}
  {{- if $readsBuffers }}
  - {apiGroups: [autoscaling.x-k8s.io], resources: [capacitybuffers], verbs: [list, watch]}
  # What a scalableRef can name.
  - {apiGroups: [apps], resources: [deployments, replicasets, statefulsets], verbs: [get]}
  - {apiGroups: [batch], resources: [jobs], verbs: [get]}
  - {apiGroups: [""], resources: [replicationcontrollers], verbs: [get]}
  - {apiGroups: [leaderworkerset.x-k8s.io], resources: [leaderworkersets], verbs: [get]}
  - {apiGroups: [argoproj.io], resources: [rollouts], verbs: [get]}
  {{- end }}
  {{- if $controlsBuffers }}
  - {apiGroups: [autoscaling.x-k8s.io], resources: [capacitybuffers/status], verbs: [patch]}
  {{- end }}
  {{- if or $servesRequests $readsBuffers }}
  - {apiGroups: [""], resources: [podtemplates, limitranges], verbs: [list, watch]}
  {{- end }}
  {{- if or .flags.optimize (and $isCompanion (ne (toString (get .flags "nominate-pods")) "false")) }}
  # To steer pending pods to their planned cards.
  - {apiGroups: [""], resources: [pods], verbs: [patch]}
  {{- end }}
  {{- if eq .cloudProvider "clusterapi" }}
  - {apiGroups: [cluster.x-k8s.io], resources: [clusters], verbs: [get]}
  - {apiGroups: [cluster.x-k8s.io], resources: [machinedeployments, machinepools], verbs: [get, list]}
  - {apiGroups: [cluster.x-k8s.io], resources: [machinedeployments/scale, machinepools/scale], verbs: [patch]}
  - {apiGroups: [cluster.x-k8s.io], resources: [machines], verbs: [list, patch]}
  # The kind of a machine template depends on the infrastructure provider.
  - {apiGroups: [infrastructure.cluster.x-k8s.io], resources: ["*"], verbs: [get]}
  {{- else if eq .cloudProvider "karpenter" }}
  - {apiGroups: [karpenter.sh], resources: [nodepools, nodeoverlays], verbs: [list]}
  - {apiGroups: [karpenter.k8s.aws], resources: [ec2nodeclasses], verbs: [list]}
  - {apiGroups: [karpenter.azure.com], resources: [aksnodeclasses], verbs: [list]}
  - {apiGroups: [karpenter.k8s.gcp], resources: [gcenodeclasses], verbs: [list]}
  - {apiGroups: [karpenter.sh], resources: [nodeclaims], verbs: [list, create, delete]}
  {{- else if eq .cloudProvider "placeholder" }}
  # For Cluster Autoscaler's groups, limits, backoffs and priorities.
  - {apiGroups: [""], resources: [configmaps], resourceNames: [cluster-autoscaler-status, cluster-autoscaler-priority-expander], verbs: [get]}
  # The placeholders' owner.
  - {apiGroups: [rbac.authorization.k8s.io], resources: [clusterroles], resourceNames: [springtide-placeholders], verbs: [get]}
  {{- else if eq .cloudProvider "kwok" }}
  - {apiGroups: [""], resources: [nodes], verbs: [create, delete]}
  - {apiGroups: [""], resources: [nodes/status], verbs: [patch]}
  - {apiGroups: [""], resources: [pods], verbs: [get, patch]}
  {{- end }}
{{ include "springtide.role" (list . "") }}
  {{- include "springtide.leaseRules" .name | nindent 2 }}
  - {apiGroups: [""], resources: [configmaps], verbs: [create]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [{{ include "springtide.autoscalerStatus" . | quote }}], verbs: [get, patch]}
  {{- if eq .cloudProvider "placeholder" }}
  # For the placeholders that releases up to 0.5.0 have created here.
  - {apiGroups: [""], resources: [pods], verbs: [delete]}
  - {apiGroups: [""], resources: [events], verbs: [list]}
  {{- end }}
{{- end }}

{{/* The name of the status ConfigMap. Takes the autoscaler. */}}
{{- define "springtide.autoscalerStatus" -}}
{{- $isCompanion := has .cloudProvider (list "karpenter" "placeholder") }}
{{- get .flags "status-config-map-name" | default ($isCompanion | ternary "springtide-autoscaler-status" "cluster-autoscaler-status") }}
{{- end }}
