{{/* The Secrets that the release manages, with spaces between them: in a trial, all that are not the operator's own. */}}
{{- define "keystead.generatedSecrets" -}}
{{- if and .Values.trial (include "keystead.seesSecrets" .) -}}
{{- $map := lookup "v1" "ConfigMap" .Release.Namespace (include "keystead.name" .) -}}
{{- $before := dig "metadata" "annotations" "keystead/generated-secrets" "" $map | splitList " " -}}
{{- $seal := include "keystead.sealSecret" . -}}
{{- $tls := ternary (include "keystead.tlsSecret" .) "" (not .Values.tls.certManager.issuerRef) -}}
{{- $names := list -}}
{{- range list $seal (include "keystead.joinSecret" .) $tls | compact | uniq -}}
{{- $found := lookup "v1" "Secret" $.Release.Namespace . -}}
{{- if and (eq . $seal) (not $found) (or (has . $before) (include "keystead.dataClaims" $)) -}}
{{- fail (printf "the Secret %s is missing, and a new seal cannot open the data. Create it again from your copy. To give up the keys, uninstall the release and delete its claims" .) -}}
{{- end -}}
{{- $owner := dig "metadata" "annotations" "meta.helm.sh/release-name" "" $found -}}
{{- /* Helm deletes what leaves the release, so a Secret stays in it even if the operator has created it again. */ -}}
{{- if or (not $found) (eq $owner $.Release.Name) (has . $before) }}{{ $names = append $names . }}{{ end -}}
{{- end -}}
{{ join " " $names }}
{{- end -}}
{{- end -}}

{{/*
Not empty if `lookup` works. In `helm template` and Argo CD it finds nothing, so every Secret would seem to be missing.
A list tells the two apart: from a cluster, even an empty one has a kind.
*/}}
{{- define "keystead.seesSecrets" -}}
{{- if lookup "v1" "Secret" .Release.Namespace "" }}true{{ end -}}
{{- end -}}

{{- define "keystead.secretsPod" -}}
{{- $settings := include "keystead.podSettings" . | fromYaml -}}
{{- $_ := set $settings "serviceAccountName" (print (include "keystead.name" .) "-secrets") -}}
{{- $_ = set $settings "automountServiceAccountToken" true -}}
metadata:
  {{- include "keystead.jobPodMetadata" . | nindent 2 }}
spec:
  {{- toYaml $settings | nindent 2 }}
  restartPolicy: OnFailure
  terminationGracePeriodSeconds: 1
  containers:
    - name: secrets
      {{- include "keystead.container" . | nindent 6 }}
      command:
        - sh
        - -c
        - |
          keystead kubernetes create-secrets --help >/dev/null 2>&1 && exec keystead kubernetes create-secrets "$@"
          echo "Images before 0.4.0 create no Secrets. If some are missing, create them yourself, or use helm install."
        - create-secrets
        - {{ print "--join=" (include "keystead.joinSecret" .) | quote }}
        {{- with include "keystead.sealSecret" . }}
        - {{ print "--seal=" . | quote }}
        {{- range $.Values.seal.file.keys }}
        - {{ print "--seal-file=" . | quote }}
        {{- end }}
        {{- end }}
        {{- if not .Values.tls.certManager.issuerRef }}
        - {{ print "--tls=" (include "keystead.tlsSecret" .) | quote }}
        {{- range concat (include "keystead.dnsNames" . | fromJsonArray) (list "localhost" "127.0.0.1" "::1") }}
        - {{ print "--host=" . | quote }}
        {{- end }}
        {{- end }}
      resources: {{ include "keystead.smallResources" . }}
{{- end -}}
