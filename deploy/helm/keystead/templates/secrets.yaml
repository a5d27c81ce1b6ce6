{{/*
The Secrets of a trial. One that exists is never replaced: a lost seal loses every key. Where Helm cannot look it up, as
in Argo CD, none is rendered, and secrets-job.yaml creates them.

A new one is not immutable, because a kubelet would stop watching it, and the pods would not notice its loss.
*/}}
{{- if .Values.trial }}
{{- $new := dict (include "keystead.joinSecret" .) (dict "join.secret" (randAlphaNum 43 | b64enc)) }}
{{- with include "keystead.sealSecret" . }}
{{- $files := get $new . | default dict }}
{{- range $.Values.seal.file.keys }}{{ $_ := set $files . (randBytes 32) }}{{ end }}
{{- $_ := set $new . $files }}
{{- end }}
{{- $tls := include "keystead.tlsSecret" . }}
{{- if not .Values.tls.certManager.issuerRef }}
{{- $name := include "keystead.name" . }}
{{- $ca := genCA (print $name " trial") 3650 }}
{{- $names := append (include "keystead.dnsNames" . | fromJsonArray) "localhost" }}
{{- $issued := genSignedCert $name (list "127.0.0.1" "::1") $names 825 $ca }}
{{- $_ := set $new $tls (dict "tls.crt" (b64enc $issued.Cert) "tls.key" (b64enc $issued.Key) "ca.crt" (b64enc $ca.Cert)) }}
{{- end }}
{{- range $name := include "keystead.generatedSecrets" . | splitList " " | compact }}
{{- $found := lookup "v1" "Secret" $.Release.Namespace $name }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote $name }}
  {{- include "keystead.metadata" $ | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
type: {{ $found.type | default (ternary "kubernetes.io/tls" "Opaque" (eq $name $tls)) }}
immutable: {{ $found.immutable | default false }}
data: {{ toJson ($found.data | default (get $new $name)) }}
{{- end }}
{{- end }}
