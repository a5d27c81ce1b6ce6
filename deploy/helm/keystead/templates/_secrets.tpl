{{/* The Secrets that the release manages, with spaces between them: in a trial, all that are not the operator's own. */}}
{{- define "keystead.generatedSecrets" -}}
{{- if .Values.trial -}}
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
