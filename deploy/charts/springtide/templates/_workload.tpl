{{/* A Deployment with its Service and PodDisruptionBudget. Takes the root context, a component and its arguments. */}}
{{- define "springtide.workload" -}}
{{- $root := index . 0 }}
{{- $args := index . 2 }}
{{- with index . 1 -}}
{{- $clients := include "springtide.clientSecret" . -}}
{{- $configuration := toYaml .config -}}
{{- /* The executors share a template, and a change to one must not restart the others. */ -}}
{{- if not .target }}{{ $configuration = include (print (dir $root.Template.Name) "/configuration.yaml") $root }}{{ end -}}
apiVersion: apps/v1
kind: Deployment
{{ include "springtide.metadata" . }}
  {{- with .target }}
  annotations: {springtide.io/scale-target: {{ printf "%s/%s" .namespace .name | quote }}}
  {{- end }}
spec:
  replicas: {{ .replicas }}
  {{- if .target }}
  strategy: {type: Recreate}
  {{- else if .hostNetwork }}
  # A surge pod would wait for a node whose ports are free.
  strategy:
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
  {{- end }}
  selector:
    matchLabels:
      {{- include "springtide.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- /* The webhook must never block the pods that serve it. */}}
        {{- merge (include "springtide.labels" . | fromYaml) (dict "hami.io/webhook" "ignore") .podLabels | toYaml | nindent 8 }}
      annotations:
        {{- merge (dict "checksum/config" (sha256sum $configuration)) .podAnnotations | toYaml | nindent 8 }}
    spec:
      serviceAccountName: {{ quote .account }}
      {{- if .hostNetwork }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      {{- end }}
      terminationGracePeriodSeconds: 40
      {{- include "springtide.podSettings" (list $root .) | trim | nindent 6 }}
      topologySpreadConstraints:
        # This only weighs the score. With 1, a second replica would prefer a GPU node to the first one's node.
        - maxSkew: 5
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: {{ .name }}}
      containers:
        - name: {{ .container }}
          image: {{ quote .image }}
          imagePullPolicy: {{ .pullPolicy }}
          args: {{ toJson $args }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            {{- with .env }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            {{- with .httpsPort }}
            - {name: https, containerPort: {{ . }}}
            {{- end }}
            - {name: metrics, containerPort: {{ .metricsPort }}}
          livenessProbe:
            httpGet: {path: {{ empty .target | ternary "/livez" "/healthz" }}, port: metrics}
            timeoutSeconds: 5
            failureThreshold: 9
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          {{- include "springtide.containerSettings" . | nindent 10 }}
          volumeMounts:
            - {name: config, mountPath: /config}
            - {name: tmp, mountPath: /tmp}
            {{- if .target }}
            - {name: state, mountPath: /state}
            {{- end }}
            {{- if .httpsPort }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- if $clients }}
            - {name: clients, mountPath: /clients, readOnly: true}
            {{- end }}
            {{- with .extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
        {{- with .kubeScheduler }}
        {{- /* Managed clusters report versions such as v1.33.1-eks-5d4a308, which are not image tags. */}}
        {{- $tag := .image.tag | default (regexFind "^v[0-9.]+" $root.Capabilities.KubeVersion.Version) }}
        - name: kube-scheduler
          # The minor version must match the cluster's.
          image: {{ include "springtide.image" (list $root "extender.kubeScheduler.image" .image.repository $tag) | quote }}
          # kube-scheduler does not wake a pod with a share when a new node's devices appear, because no node
          # advertises shares. It looks for forgotten pods every 30 s, but by default only after five minutes.
          command: [kube-scheduler, --config=/config/scheduler.yaml, --pod-max-in-unschedulable-pods-duration=5s]
          livenessProbe:
            httpGet: {path: /healthz, port: 10259, scheme: HTTPS}
            timeoutSeconds: 5
            failureThreshold: 9
          {{- include "springtide.containerSettings" . | nindent 10 }}
          volumeMounts:
            - {name: config, mountPath: /config}
            {{- if $clients }}
            - {name: identity, mountPath: /identity, readOnly: true}
            {{- end }}
        {{- end }}
      volumes:
        {{- if and .kubeScheduler $clients }}
        - name: identity
          secret: {secretName: {{ $clients }}}
        {{- end }}
        - name: config
          configMap: {name: {{ .name }}}
        - name: tmp
          emptyDir: {medium: Memory, sizeLimit: 16Mi}
        {{- if .target }}
        - name: state
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
        {{- end }}
        {{- if .httpsPort }}
        - name: tls
          secret: {secretName: {{ .name }}-tls}
        {{- end }}
        {{- with $clients }}
        - name: clients
          secret:
            secretName: {{ quote . }}
            items: [{key: ca.crt, path: ca.crt}]
        {{- end }}
        {{- with .extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
{{- if .httpsPort }}
---
apiVersion: v1
kind: Service
{{ include "springtide.metadata" . }}
spec:
  selector:
    app.kubernetes.io/name: {{ .name }}
  {{- if eq .container "simulation" }}
  # Sessions are local to a replica.
  sessionAffinity: ClientIP
  {{- end }}
  ports:
    - {name: https, port: {{ .servicePort }}, targetPort: https}
    - {name: metrics, port: {{ .metricsPort }}, targetPort: metrics}
{{- end }}
{{- if eq .container "extender" }}
---
# Every ready replica serves the webhook, but only the leader knows the reservations that 'springtide why' reports.
apiVersion: v1
kind: Service
metadata:
  name: {{ .name }}-leader
  namespace: {{ quote .namespace }}
  labels:
    {{- include "springtide.labels" . | nindent 4 }}
spec:
  selector:
    app.kubernetes.io/name: {{ .name }}
    hami.io/scheduler-role: leader
  ports:
    - {name: https, port: {{ .servicePort }}, targetPort: https}
{{- end }}
{{- if gt (int .replicas) 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "springtide.metadata" . }}
spec:
  minAvailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: {{ .name }}}
{{- end }}
{{- end }}
{{- end }}

{{/* Takes the root context and a component. Pull secrets may be names or references, as charts differ in that. */}}
{{- define "springtide.podSettings" -}}
{{- $global := (first .).Values.global | default dict }}
{{- with last . }}
{{- $secrets := list }}
{{- range concat (.imagePullSecrets | default list) ($global.imagePullSecrets | default list) }}
  {{- $secrets = append $secrets (kindIs "string" . | ternary (dict "name" .) .) | uniq }}
{{- end }}
{{- range $key, $value := set (pick . "priorityClassName" "nodeSelector" "tolerations" "affinity") "imagePullSecrets" $secrets }}
{{- if $value }}
{{ dict $key $value | toYaml }}
{{- end }}
{{- end }}
securityContext:
  {{- $context := .podSecurityContext | default dict }}
  {{- if and .isOpenShift (eq (int $context.runAsUser) 65532) }}{{ $context = omit $context "runAsUser" }}{{ end }}
  {{- toYaml $context | nindent 2 }}
{{- end }}
{{- end }}

{{- define "springtide.containerSettings" -}}
resources:
  {{- toYaml .resources | nindent 2 }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The labels of a pod that runs one command. Takes its settings. A mesh's sidecar would keep it from ending. */}}
{{- define "springtide.commandLabels" -}}
{{- $own := dict "app.kubernetes.io/part-of" "springtide" "hami.io/webhook" "ignore" "sidecar.istio.io/inject" "false" }}
{{- merge $own (.podLabels | default dict) | toJson }}
{{- end }}

{{/* The spec of such a pod. Takes the root context, its settings, its account and its arguments. It preempts nothing. */}}
{{- define "springtide.commandPod" -}}
{{- $root := first . }}
{{- $pod := set (omit (index . 1) "priorityClassName") "isOpenShift" ($root.Capabilities.APIVersions.Has "security.openshift.io/v1") -}}
restartPolicy: Never
serviceAccountName: {{ index . 2 }}
{{ include "springtide.podSettings" (list $root $pod) | trim }}
containers:
  - name: {{ first (last .) }}
    image: {{ include "springtide.ownImage" $root | quote }}
    imagePullPolicy: {{ $root.Values.image.pullPolicy }}
    args: {{ toJson (last .) }}
    {{- include "springtide.containerSettings" (dict "resources" (dict "requests" (dict "cpu" "100m" "memory" "256Mi"))) | nindent 4 }}
    volumeMounts:
      - {name: tmp, mountPath: /tmp}
volumes:
  - name: tmp
    emptyDir: {medium: Memory, sizeLimit: 16Mi}
{{- end }}
