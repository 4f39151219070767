{{- with (include "springtide.components" . | fromYaml).extender }}
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: {{ .name }}
  {{- include "springtide.injectCA" (list $ .) }}
webhooks:
  {{- if not .failurePolicy }}
  # A device pod that misses the webhook never starts, so it is refused and its controller retries.
  # This entry is first because the next one's conditions see the changed pod, which is still a device pod.
  - name: vgpu.hami.io
    failurePolicy: Fail
    {{- include "springtide.podWebhook" (list $ . "CREATE") | nindent 4 }}
    matchConditions:
      - name: device-pod
        expression: >-
          {{- include "springtide.isDevicePod" (list $ .) | nindent 10 }}
  {{- end }}
  - name: {{ if not .failurePolicy }}other-pods.{{ end }}vgpu.hami.io
    failurePolicy: {{ .failurePolicy | default "Ignore" }}
    {{- include "springtide.podWebhook" (list $ . "CREATE, UPDATE") | nindent 4 }}
    # Updates by schedulers and device plugins, which may patch nodes, never wait for the webhook.
    matchConditions:
      - name: new-pod-or-changed-allocation
        expression: >-
          request.operation == 'CREATE' ||
          [object, oldObject].exists(pod, pod.metadata.?annotations.orValue({}).exists(key,
          key.startsWith('hami.io/') &&
          object.metadata.?annotations[?key] != oldObject.metadata.?annotations[?key])) &&
          !authorizer.group('').resource('nodes').check('patch').allowed()
      {{- if not .failurePolicy }}
      - name: no-new-device-pod
        expression: >-
          request.operation != 'CREATE' || !(
          {{- include "springtide.isDevicePod" (list $ .) | nindent 10 }})
      {{- end }}
{{- end }}

{{/* What the entries share. Takes the root context, the extender and the operations. */}}
{{- define "springtide.podWebhook" -}}
{{- $extender := index . 1 -}}
admissionReviewVersions: [v1, v1beta1]
clientConfig:
  {{- include "springtide.clientConfig" (initial .) | nindent 2 }}
    path: /webhook
matchPolicy: Equivalent
namespaceSelector:
  {{- include "springtide.webhookSelector" $extender.namespaceSelector | trim | nindent 2 }}
    {{- if eq (toString $extender.failurePolicy) "Fail" }}
    # The extender cannot start without the network pods in this namespace.
    - {key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system]}
    {{- end }}
objectSelector:
  {{- include "springtide.webhookSelector" $extender.objectSelector | trim | nindent 2 }}
reinvocationPolicy: Never
rules:
  - apiGroups: [""]
    apiVersions: [v1]
    operations: [{{ last . }}]
    resources: [pods]
    scope: Namespaced
sideEffects: None
timeoutSeconds: 10
{{- end }}

{{/*
CEL for a pod that asks our scheduler for a device, as `admit` in engine/extender/admission.py decides.
A priority or a limit of zero asks for none. Requests need no test, because they are invalid without a limit.
Takes the root context and the extender.
*/}}
{{- define "springtide.isDevicePod" -}}
{{- $config := (last .).config }}
{{- $schedulers := list (quote $config.schedulerName) }}
{{- if dig "forceOverwriteDefaultScheduler" true $config }}{{ $schedulers = append $schedulers (quote "default-scheduler") }}{{ end }}
{{- $devices := include "springtide.deviceConfig" (first .) | fromYaml }}
{{- $names := list }}
{{- range include "springtide.resourceNames" $devices | splitList " " | compact | uniq }}
  {{- if ne . (toString ($devices.nvidia).resourcePriorityName) }}{{ $names = append $names (quote .) }}{{ end }}
{{- end -}}
object.spec.schedulerName in [{{ compact $schedulers | join ", " }}] &&
[object.spec.?containers.orValue([]), object.spec.?initContainers.orValue([])].exists(containers,
containers.exists(c, c.?resources.?limits.orValue({}).exists(name, c.resources.limits[name] != '0' &&
name in [{{ join ", " $names }}])))
{{- end }}

{{/* The user's label selector, which never matches what opts out. The caller may append expressions. */}}
{{- define "springtide.webhookSelector" -}}
{{- with (. | default dict).matchLabels }}
matchLabels: {{ toJson . }}
{{- end }}
matchExpressions:
  {{- range (. | default dict).matchExpressions }}
  - {{ toJson . }}
  {{- end }}
  - {key: hami.io/webhook, operator: NotIn, values: [ignore]}
{{- end }}
