{{/*
The admission policy of our accounts, with its binding. RBAC cannot limit a write to some fields, and a changed
image, template, label or address would run code as another account or take a Service's traffic.

Takes the root context, the metadata, and the components by their key in files/fields.json. Each names its `account`.
The expressions use only the CEL of Kubernetes 1.30.
*/}}
{{- define "springtide.policy" -}}
{{- $root := first . }}
{{- $metadata := index . 1 }}
{{- $accounts := last . }}
{{- $users := dict }}
{{- range $key, $account := $accounts }}
  {{- $_ := set $users (printf "system:serviceaccount:%s:%s" $root.Release.Namespace $account.account) $key }}
{{- end }}
{{- $fields := $root.Files.Get "files/fields.json" | fromJson -}}
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {{ toJson $metadata }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}
      {{- if omit $accounts "test" }}
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods/binding, bindings, nodes, configmaps]}
      - {apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [pods, nodes]}
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [pods, pods/status, nodes, nodes/status, configmaps, persistentvolumes, persistentvolumeclaims]
      - {apiGroups: [batch], apiVersions: [v1], operations: [UPDATE], resources: [jobs/status]}
      - {apiGroups: [coordination.k8s.io], apiVersions: [v1], operations: [CREATE], resources: [leases]}
      - {apiGroups: [coordination.k8s.io], apiVersions: [v1], operations: [UPDATE], resources: [leases], resourceNames: [kube-scheduler]}
      - {apiGroups: [resource.k8s.io], apiVersions: ["*"], operations: [CREATE, UPDATE], resources: [resourceclaims, resourceclaims/status]}
      - {apiGroups: [scheduling.k8s.io, scheduling.x-k8s.io, scheduling.volcano.sh], apiVersions: ["*"], operations: [UPDATE], resources: [podgroups]}
      - {apiGroups: [scheduling.volcano.sh], apiVersions: ["*"], operations: [CREATE], resources: [queues]}
      - {apiGroups: [karpenter.sh], apiVersions: ["*"], operations: [UPDATE], resources: [nodeclaims]}
      - {apiGroups: [cluster.x-k8s.io], apiVersions: ["*"], operations: [UPDATE], resources: [machines]}
      {{- include "springtide.suspendedRules" $root | nindent 6 }}
      {{- end }}
  matchConditions:
    - name: our-account
      expression: >-
        request.userInfo.?username.orValue('') in {{ keys $users | sortAlpha | toJson }}
  variables:
    - name: account
      expression: >-
        {{ toJson $users }}[request.userInfo.username]
    - name: kind
      expression: request.kind.kind
    - name: writer
      expression: variables.account + ' ' + request.kind.kind
    - name: action
      expression: request.operation + ' ' + request.kind.kind
    - name: before
      expression: "oldObject == null ? dyn({}) : dyn(oldObject)"
    - name: after
      expression: "object == null ? dyn({}) : dyn(object)"
    # The paths of all fields that the request adds, changes or removes.
    - name: changed
      expression: >-
        {{- range list "metadata.labels" "metadata.annotations" "spec" "spec.runPolicy" "status" }}
        {{ include "springtide.changedKeys" . }} +
        {{- end }}
        {{ include "springtide.changedItems" (list "metadata.finalizers" "item") }} +
        {{ include "springtide.changedItems" (list "metadata.ownerReferences" "item.kind") }} +
        {{ include "springtide.changedItems" (list "spec.taints" "item.key + ':' + item.effect") }} +
        {{ include "springtide.changedItems" (list "status.conditions" "item.type") }}
    {{- if $accounts.extender }}
    # Before 1.30.5, and in 1.31.0, kube-scheduler gives a victim the status of its pending preemptor.
    - name: isOverwrittenVictim
      expression: >-
        variables.account == 'extender' && variables.kind == 'Pod' &&
        variables.after.status.?phase.orValue('') == 'Pending' && !('podIP' in variables.after.status) && !('podIPs' in variables.after.status) &&
        variables.after.status.?conditions.orValue([]).exists(item, item.type == 'DisruptionTarget')
    {{- end }}
    # The three exceptions are compared in parts, above. A literal pattern is compiled only once.
    - name: denied
      expression: >-
        variables.changed.filter(path, !(path in ['spec.runPolicy', 'spec.taints', 'status.conditions']))
        {{- range $key, $_ := $accounts }}
        {{- range $kind, $paths := get $fields $key | default dict }}
        .filter(path, !(variables.writer == '{{ $key }} {{ $kind }}' && path.matches({{ include "springtide.anyOf" $paths }})))
        {{- end }}
        {{- end }}
        {{- if $accounts.extender }}
        .filter(path, !(path.startsWith('status.') && variables.isOverwrittenVictim))
        {{- end }}
        {{- if eq (toString ($accounts.autoscaler).cloudProvider) "kwok" }}
        .filter(path, variables.account != 'autoscaler' || !(
        variables.kind == 'Pod' && path.matches({{ include "springtide.anyOf" $fields.kwok.Pod }}) ||
        variables.kind == 'Node' && path.matches({{ include "springtide.anyOf" $fields.kwok.Node }}) &&
        variables.before.spec.?providerID.orValue('').startsWith('kwok:')))
        {{- end }}
    - name: containers
      expression: variables.after.spec.containers + variables.after.spec.?initContainers.orValue([])
  validations:
    - reason: Forbidden
      messageExpression: >-
        'Springtide may not change ' + string(variables.denied[0]) + ' of a ' + variables.kind +
        '. If a webhook has made that change, exempt ' + request.userInfo.username + ' from the webhook.'
      expression: >-
        request.operation != 'UPDATE' && variables.kind != 'Binding' || size(variables.denied) == 0
    - reason: Forbidden
      message: Springtide may mark a pod as moving only when it creates the pod.
      expression: >-
        !(variables.action in ['UPDATE Pod', 'CREATE Binding']) ||
        !variables.after.metadata.?annotations[?'springtide.io/move'].hasValue() ||
        variables.before.?metadata.?annotations[?'springtide.io/move'].hasValue()
    - reason: Forbidden
      message: Springtide may give a pod-template-hash only to a moving pod that has none.
      expression: >-
        variables.action != 'UPDATE Pod' || !('metadata.labels.pod-template-hash' in variables.changed) ||
        variables.before.metadata.?annotations[?'springtide.io/move'].hasValue() &&
        !variables.before.metadata.?labels[?'pod-template-hash'].hasValue()
    - reason: Forbidden
      message: Springtide may reserve only a volume that is free.
      expression: >-
        variables.action != 'UPDATE PersistentVolume' || size(variables.changed) == 0 ||
        !(variables.before.?status.?phase.orValue('') in ['Bound', 'Released', 'Failed']) &&
        !(variables.before.spec.?claimRef.?uid.hasValue() && variables.after.spec.?claimRef.hasValue() &&
        variables.before.spec.claimRef.uid != variables.after.spec.claimRef.?uid.orValue(''))
    - reason: Forbidden
      message: Springtide may create only its own ConfigMaps and Leases, and Volcano's default queues.
      expression: >-
        !(variables.action in ['CREATE ConfigMap', 'CREATE Lease', 'CREATE Queue']) ||
        variables.writer + ' ' + variables.after.metadata.name in
        {{ include "springtide.ownObjects" $accounts }}
    - reason: Forbidden
      message: Springtide may create only a claim for a pod's extended resources.
      expression: >-
        variables.action != 'CREATE ResourceClaim' ||
        variables.after.metadata.?annotations[?'resource.kubernetes.io/extended-resource-claim'].hasValue() &&
        !variables.after.spec.?devices.?config.hasValue()
    - reason: Forbidden
      message: Springtide may create and delete only simulated nodes, which have no address.
      expression: >-
        !(variables.action in ['CREATE Node', 'DELETE Node']) ||
        (request.operation == 'CREATE' ? variables.after : variables.before).?spec.?providerID.orValue('').startsWith('kwok:') &&
        !variables.after.?spec.?podCIDR.hasValue() && !variables.after.?status.?addresses.hasValue()
    # The schedulers delete their victims.
    - reason: Forbidden
      message: Springtide's autoscaler and cleanup may delete only pods that Springtide has created.
      expression: >-
        variables.action != 'DELETE Pod' || variables.account in ['extender', 'gang'] ||
        variables.before.metadata.?labels[?'springtide.io/capacity-request'].hasValue() ||
        variables.account == 'cleanup' && (
        variables.before.metadata.?labels[?'springtide.io/pre-pull'].hasValue() ||
        variables.before.metadata.?annotations[?'springtide.io/move'].hasValue() ||
        variables.before.metadata.name == 'springtide-test')
    {{- include "springtide.podValidations" (list $root $accounts) | nindent 4 }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {{ toJson $metadata }}
spec:
  policyName: {{ $metadata.name }}
  validationActions: [Deny]
{{- end }}

{{/*
CEL for a field before and after the request. Takes its path, and the value for a field that is missing or null.
A server-side apply that removes a custom resource's last label leaves null.
*/}}
{{- define "springtide.bothValues" -}}
[variables.before, variables.after].map(side, side.?{{ first . | replace "." ".?" }}.orValue(null)).map(value, value == null ? dyn({{ last . }}) : dyn(value))
{{- end }}

{{/* CEL for the paths of the keys that differ in a map. Takes the map's path. */}}
{{- define "springtide.changedKeys" -}}
[{{ include "springtide.bothValues" (list . "{}") }}].map(maps,
{{- " " }}maps[0] == maps[1] ? [] : maps[0].filter(key, maps[0][?key] != maps[1][?key]) + maps[1].filter(key, !(key in maps[0])))[0]
{{- "" }}.map(key, '{{ . }}.' + string(key))
{{- end }}

{{/* CEL for the paths of the items that differ in a list. Takes the list's path, and CEL for the name of an `item`. */}}
{{- define "springtide.changedItems" -}}
[{{ include "springtide.bothValues" (list (first .) "[]") }}].map(lists,
{{- " " }}lists[0] == lists[1] ? [] : lists[0].filter(item, !(item in lists[1])) + lists[1].filter(item, !(item in lists[0])))[0]
{{- "" }}.map(item, '{{ first . }}.' + string({{ last . }}))
{{- end }}

{{/* A CEL string with the regular expression for a list of paths, in which `*` is any text without a slash. */}}
{{- define "springtide.anyOf" -}}
r'^({{ join "|" . | replace "." "\\." | replace "*" "[^/]*" }})$'
{{- end }}

{{/* A CEL list of the objects that components create, as "COMPONENT KIND NAME". Takes the components. */}}
{{- define "springtide.ownObjects" -}}
{{- $objects := list }}
{{- with .extender }}
  {{- $objects = append $objects (print "extender Lease " .config.schedulerName) }}
{{- end }}
{{- with .autoscaler }}
  {{- $objects = concat $objects (list (print "autoscaler Lease " .name) (print "autoscaler ConfigMap " (include "springtide.autoscalerStatus" .))) }}
{{- end }}
{{- with .gang }}
  {{- $objects = concat $objects (list (print "gang Lease " .schedulerName) "gang Queue root" "gang Queue default") }}
  {{- range list (print .schedulerName "-status") (print .schedulerName "-cache") (empty .faultRetries | ternary "" "vcjob-fault-npu-cm") | compact }}
    {{- $objects = append $objects (print "gang ConfigMap " .) }}
  {{- end }}
{{- end }}
{{- toJson $objects }}
{{- end }}

{{/* The rules of a policy for updates of the jobs that the gang scheduler suspends. Takes the root context. */}}
{{- define "springtide.suspendedRules" -}}
{{- $rules := list }}
{{- range $group, $resources := .Files.Get "files/suspended.json" | fromJson }}
  {{- $rules = append $rules (printf `- {apiGroups: [%s], apiVersions: ["*"], operations: [UPDATE], resources: [%s]}` $group (join ", " $resources)) }}
{{- end }}
{{- join "\n" $rules }}
{{- end }}
