{{/*
"true" if the pods rotate audit.json. Without a value, an installation does, and an upgrade keeps what the
release has: an archive may depend on the file having every record.
*/}}
{{- define "keystead.rotatesAudit" -}}
{{- $given := get (default dict .Values.audit) "rotate" -}}
{{- if kindIs "bool" $given -}}
{{- $given -}}
{{- else if .Release.IsInstall -}}
true
{{- else -}}
{{- lookup "v1" "ConfigMap" .Release.Namespace (include "keystead.name" .) | dig "metadata" "annotations" "keystead/rotates-audit" "false" -}}
{{- end -}}
{{- end -}}

{{/* storage.audit in KiB. */}}
{{- define "keystead.auditVolumeKiB" -}}
{{- $size := .Values.storage.audit -}}
{{- $units := dict "M" 1e6 "G" 1e9 "T" 1e12 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{- div (mulf (regexFind "^[0-9.]+" $size) (get $units (regexFind "[MGT]i?$" $size))) 1024 -}}
{{- end -}}

{{/*
The settings of [audit] that came with 0.3.0 or later, as variables. Earlier programs ignore unknown variables, but do
not start with unknown settings in keystead.toml.

Sizes follow storage.audit and not the file system, which some volumes share with their machine. The trail
gets 60 %, and each of the four plain files at most 1 %.
*/}}
{{- define "keystead.auditEnv" -}}
{{- $audit := default dict .Values.audit -}}
{{- $s3 := default dict $audit.s3 -}}
{{- if and (not $s3.url) (or $s3.region $s3.endpoint $s3.every) -}}
{{- fail "audit.s3.region, audit.s3.endpoint and audit.s3.every require audit.s3.url" -}}
{{- end -}}
{{- $settings := dict
  "DIRECTORY" "/var/log/keystead/trail"
  "MAX_SIZE" $audit.maxSize
  "WHEN_FULL" $audit.whenFull
  "DROP_FOR_SPACE" $audit.dropForSpace
  "KEEP_FOR" $audit.keepFor
  "KEEP_CHANGES_FOR" $audit.keepChangesFor
  "SYNC_BEFORE_REPLY" $audit.syncBeforeReply
  "DELIVER_TO" $s3.url
  "DELIVER_EVERY" $s3.every
  "S3_REGION" $s3.region
  "S3_ENDPOINT" $s3.endpoint
-}}
{{- if eq (include "keystead.rotatesAudit" .) "true" -}}
{{- $volume := include "keystead.auditVolumeKiB" . | int64 -}}
{{- $file := div $volume 100 | max 64 -}}
{{- $_ := set $settings "ROTATE_AT" (ternary "100MiB" (printf "%dKiB" $file) (ge $file 102400)) -}}
{{- $_ = set $settings "ROTATE_KEEP" 3 -}}
{{- $_ = set $settings "MAX_SIZE" ($audit.maxSize | default (printf "%dMiB" (div (mul $volume 60) 102400 | max 1))) -}}
{{- end -}}
{{- $overridden := list -}}
{{- range .Values.env }}{{ $overridden = append $overridden .name }}{{ end -}}
{{- range $setting, $value := $settings -}}
{{- $name := print "KEYSTEAD_AUDIT_" $setting -}}
{{- if and $value (not (has $name $overridden)) }}
- {name: {{ $name }}, value: {{ toString $value | toJson }}}
{{- end -}}
{{- end -}}
{{- end -}}
