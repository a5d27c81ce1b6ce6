{{/* The arguments of `keystead` in a Job of a recovery, as JSON. */}}
{{- define "keystead.recoveryArguments" -}}
{{- $recovery := .Values.recovery -}}
{{- $arguments := list "cluster" "recover" -}}
{{- if $recovery.step }}{{ $arguments = list "recover" }}{{ end -}}
{{- with $recovery.fromBackup }}{{ $arguments = list "backup" "restore" (ternary "/upload/backup" . (eq . "upload")) }}{{ end -}}
{{- $arguments = append $arguments (ternary "--plan" "--yes" (eq (toString $recovery.step) "plan")) -}}
{{- range $recovery.sources }}{{ $arguments = append $arguments (print "--from=" (ternary "/upload/backup" . (eq . "upload"))) }}{{ end -}}
{{- range $recovery.claims }}{{ $arguments = append $arguments (print "--from=/mnt/claims/" .) }}{{ end -}}
{{- range $name, $value := pick $recovery "choose" "until" -}}
{{- if $value }}{{ $arguments = append $arguments (printf "--%s=%s" $name $value) }}{{ end -}}
{{- end -}}
{{- range $name, $isSet := pick $recovery "chooseThisState" "drill" "noSalvage" "replaceOriginal" "skipDamaged" -}}
{{- if $isSet }}{{ $arguments = append $arguments (print "--" (kebabcase $name)) }}{{ end -}}
{{- end -}}
{{- toJson $arguments -}}
{{- end -}}

{{/* The script that gets these arguments. */}}
{{- define "keystead.recoveryScript" -}}
{{- $recovery := .Values.recovery -}}
{{- $peers := printf "%s-peers" (include "keystead.name" .) -}}
{{- $recovered := include "keystead.recoveredPod" . -}}
{{- $pods := include "keystead.pods" . | splitList " " -}}
{{- $others := without $pods $recovered | join " " -}}
answers() { timeout 2 bash -c ": </dev/tcp/$1.{{ $peers }}/9471" 2>/dev/null; }
await_stop() {
  echo "Waiting for these pods to stop: $*."
  for pod; do
    while answers "$pod"; do sleep 1; done
  done
  sleep 2
}
secrets=()
for file in /mnt/recovery/*; do [ ! -f "$file" ] || secrets+=(--secret-file "$file"); done
{{- if include "keystead.awaitsUpload" . }}
echo "Waiting for the file /upload/backup."
until [ -e /upload/backup ]; do sleep 1; done
{{- end }}
{{- if not $recovery.step }}
await_stop {{ join " " $pods }}
{{- else }}
keystead recover --help >/dev/null || { echo "recovery.step needs an image of 0.5.0 or later."; exit 1; }
{{- /* The configuration names only the first three pods. */}}
export KEYSTEAD_CLUSTER_SEEDS="${KEYSTEAD_CLUSTER_SEEDS:+$KEYSTEAD_CLUSTER_SEEDS,}{{ range $at, $pod := $pods }}{{ if $at }},{{ end }}{{ $pod }}.{{ $peers }}:9471{{ end }}"
{{- if eq $recovery.step "join" }}
echo "This Job has the volume of $KEYSTEAD_NAME."
await_stop {{ $others }}
echo "Waiting for {{ $recovered }} to serve."
until answers {{ $recovered }}; do sleep 1; done
while survey=$(keystead recover --plan --output json "${secrets[@]}" 2>/dev/null); do
  [[ "$survey" != *'"Serves": true'* ]] || break
  sleep 3
done
{{- else }}
await_stop {{ $recovered }}
SECONDS=0
for pod in {{ $others }}; do
  until answers "$pod" || [ "$SECONDS" -gt 60 ]; do sleep 1; done
done
{{- /* Each pod copies its backups to a place of its own. */}}
for pod in {{ join " " $pods }}; do
  {{- if .Values.backup.claim }}
  [ ! -d "/var/backups/keystead/$pod" ] || KEYSTEAD_BACKUP_COPY_TO+=",/var/backups/keystead/$pod"
  {{- end }}
  [ -z "$COPIES_URL" ] || [ "$pod" = "$KEYSTEAD_NAME" ] || KEYSTEAD_BACKUP_COPY_TO+=",$COPIES_URL/$pod"
done
{{- end }}
{{- end }}
keystead "$@" "${secrets[@]}" && exit
cat <<'END'

Before the next upgrade, delete the Jobs:
  kubectl --namespace {{ .Release.Namespace }} delete jobs {{ include "keystead.recoveryJobs" . }} --cascade=foreground
{{- if $recovery.step }}
In an upgrade, --from SOURCE is `--set 'recovery.sources={SOURCE}'`, where `upload` stands for a file of yours.
{{- else }}
In an upgrade, `keystead recover` is `--set recovery.step=recover`, without recovery.fromBackup and recovery.fromPod.
The flags are `--set recovery.chooseThisState=true`, `--set recovery.skipDamaged=true` and `--set recovery.until=TIME`.
{{- end }}
For a passphrase or shares, name a Secret in recovery.secret.
END
exit 1
{{- end -}}
