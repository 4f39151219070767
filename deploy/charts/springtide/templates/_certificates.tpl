{{/* These templates take the root context and a component. */}}

{{/*
The data of a self-signed TLS Secret. An installed one is kept. A new one is cached in .Values, so that the
Secret and the caBundle in another file agree.
*/}}
{{- define "springtide.selfSigned" -}}
{{- $cache := (first .).Values.certificates }}
{{- with last . }}
  {{- if not (hasKey $cache .name) }}
    {{- $data := (lookup "v1" "Secret" .namespace (print .name "-tls")).data }}
    {{- if not $data }}
      {{- /* Every cluster has this namespace. */}}
      {{- if not (lookup "v1" "Namespace" "" "kube-system") }}
        {{- fail (printf "%s needs a certificate, and Helm cannot read the cluster here, as under `helm template` or Argo CD. Each rendering would make a new CA, which the running pods do not serve. Set certificates.mode=certManager, or certificates.mode=existing with your own Secrets: see docs/guides/install.md. To preview a `helm install` or `helm upgrade`, pass --dry-run=server" .name) }}
      {{- end }}
      {{- $ca := genCA (print .name "-ca") 3650 }}
      {{- $pair := genSignedCert .name nil (list (printf "%s.%s.svc" .name .namespace)) 3650 $ca }}
      {{- $data = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $pair.Cert) "tls.key" (b64enc $pair.Key) }}
    {{- end }}
    {{- $_ := set $cache .name $data }}
  {{- end }}
  {{- get $cache .name | toYaml }}
{{- end }}
{{- end }}

{{/*
The Secret's CA, encoded. Pods serve their old certificate until the kubelet brings them a new Secret, so while
that is younger than ten minutes, the last two CAs that the API server trusts are kept. A later upgrade drops them.
*/}}
{{- define "springtide.selfSignedBundle" -}}
{{- $bundle := get (include "springtide.selfSigned" . | fromYaml) "ca.crt" | b64dec }}
{{- with last . }}
  {{- $created := dig "metadata" "creationTimestamp" "" (lookup "v1" "Secret" .namespace (print .name "-tls")) }}
  {{- $settled := dateInZone "2006-01-02T15:04:05Z" (now | dateModify "-10m") "UTC" }}
  {{- if or (not $created) (gt $created $settled) }}
    {{- $previous := list }}
    {{- range regexFindAll "-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----" (include "springtide.trustedCAs" .) -1 | uniq }}
      {{- if and (not (contains . $bundle)) (lt (len $previous) 2) }}{{ $previous = append $previous . }}{{ end }}
    {{- end }}
    {{- range $previous }}{{ $bundle = printf "%s\n%s\n" (trim $bundle) . }}{{ end }}
  {{- end }}
{{- end }}
{{- b64enc $bundle }}
{{- end }}

{{/* The installed bundles of a component, as PEM. Takes only the component. */}}
{{- define "springtide.trustedCAs" -}}
{{- $clients := list }}
{{- if eq .container "adapter" }}
  {{- range (lookup "apiregistration.k8s.io/v1" "APIService" "" "").items }}{{ $clients = append $clients .spec }}{{ end }}
{{- else }}
  {{- $kind := eq .container "guard" | ternary "ValidatingWebhookConfiguration" "MutatingWebhookConfiguration" }}
  {{- range (lookup "admissionregistration.k8s.io/v1" $kind "" .name).webhooks }}{{ $clients = append $clients .clientConfig }}{{ end }}
{{- end }}
{{- range $clients }}
  {{- if eq (toString (.service).name) $.name }}{{ .caBundle | default "" | b64dec }}{{ end }}
{{- end }}
{{- end }}

{{/* How the API server reaches a component. It ends inside `service`, so that a webhook can append its path. */}}
{{- define "springtide.clientConfig" -}}
{{- $certificates := (first .).Values.certificates }}
{{- if eq $certificates.mode "selfSigned" -}}
caBundle: {{ include "springtide.selfSignedBundle" . }}
{{ else if eq $certificates.mode "existing" -}}
caBundle: {{ required "certificates.caBundle is required with certificates.mode=existing: pass the CA with --set-file" $certificates.caBundle | b64enc | quote }}
{{ end -}}
service:
  name: {{ (last .).name }}
  namespace: {{ quote (last .).namespace }}
  port: 443
{{- end }}

{{- define "springtide.injectCA" -}}
{{- if eq (first .).Values.certificates.mode "certManager" }}
  annotations:
    cert-manager.io/inject-ca-from: {{ (last .).namespace }}/{{ (last .).name }}
{{- end }}
{{- end }}
