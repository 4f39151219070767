{{/*
The validations of "springtide.policy" for new pods. Takes the root context and the components.
Each account may create only the pods that its enabled features need.
*/}}
{{- define "springtide.podValidations" -}}
{{- $root := first . -}}
- reason: Forbidden
  message: Springtide's test may create pods only as a dry run.
  expression: >-
    variables.action != 'CREATE Pod' || variables.account in ['autoscaler', 'gang'] ||
    variables.account == 'test' && request.?dryRun.orValue(false)
{{- with (last .).autoscaler }}
{{- $image := (include "springtide.placeholderDefaults" (list $root .) | fromJson).image }}
- reason: Forbidden
  message: >-
    Springtide's autoscaler may create only placeholders, which run {{ $image }} and nothing else.
    If a webhook changes pods, exempt the namespace springtide-placeholders from the webhook. For a mirror, set global.imageRegistry.
  expression: >-
    variables.action != 'CREATE Pod' || variables.account != 'autoscaler' ||
    variables.after.metadata.?labels[?'springtide.io/capacity-request'].hasValue() &&
    !variables.after.spec.?volumes.hasValue() &&
    variables.containers.all(container,
    {{- /* The user's file may name another image, which the chart cannot read. */}}
    {{- if not (get .flags "cloud-config") }}
    container.image == {{ toJson $image }} &&
    {{- end }}
    ['command', 'args', 'lifecycle', 'livenessProbe', 'readinessProbe', 'startupProbe', 'ports'].all(key, !(key in container)))
{{- end }}
{{- with (last .).gang }}
- reason: Forbidden
  message: >-
    Springtide's gang scheduler may create only pods that pull images and cannot start{{ if .moveReplicas }},
    and replicas without access to their node, outside kube-system and its own namespace{{ end }}.
  expression: >-
    variables.action != 'CREATE Pod' || variables.account != 'gang'
    {{- if .prePullLimit }} ||
    {{- include "springtide.isPullPod" . | nindent 4 }}
    {{- end }}
    {{- if .moveReplicas }} ||
    {{- include "springtide.isSuccessor" . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}

{{/*
CEL for a pod of wire/k8s/pull_pods.py. On Linux, no image or volume can put a program into /proc.
A cloud's webhook adds a projected token for the pod's account.
*/}}
{{- define "springtide.isPullPod" -}}
variables.after.metadata.?labels[?'springtide.io/pre-pull'].hasValue() &&
variables.after.spec.?os.?name.orValue('') == 'linux' && !variables.after.spec.?runtimeClassName.hasValue() &&
variables.after.spec.?volumes.orValue([]).all(volume, 'projected' in volume) &&
variables.containers.all(container,
container.?command.orValue([]) == ['/proc/springtide-pre-pull'] && !('ports' in container) &&
!container.?securityContext.?allowPrivilegeEscalation.orValue(true))
{{- end }}

{{/*
CEL for a pod of wire/k8s/successors.py. A policy cannot look up its ReplicaSet's template, so it keeps the pod from
the node and from the system's namespaces. The capabilities are those of the baseline Pod Security level, and
those that RDMA and service meshes need. Takes the gang scheduler.
*/}}
{{- define "springtide.isSuccessor" -}}
variables.after.metadata.?annotations[?'springtide.io/move'].hasValue() &&
variables.after.spec.schedulerName == {{ toJson .schedulerName }} &&
!(request.namespace in {{ list "kube-system" .namespace | uniq | toJson }}) &&
['nodeName', 'hostNetwork', 'hostPID'].all(key, !(key in variables.after.spec)) &&
variables.after.spec.?volumes.orValue([]).all(volume, ['hostPath', 'gitRepo', 'flexVolume'].all(key, !(key in volume))) &&
variables.containers.all(container,
!container.?securityContext.?privileged.orValue(false) &&
container.?ports.orValue([]).all(port, !('hostPort' in port)) &&
container.?securityContext.?capabilities.?add.orValue([]).all(name, name in [
'AUDIT_WRITE', 'CHOWN', 'DAC_OVERRIDE', 'FOWNER', 'FSETID', 'KILL', 'MKNOD', 'NET_BIND_SERVICE', 'SETFCAP', 'SETGID',
'SETPCAP', 'SETUID', 'SYS_CHROOT', 'IPC_LOCK', 'NET_ADMIN', 'NET_RAW', 'SYS_NICE', 'SYS_RESOURCE']))
{{- end }}
