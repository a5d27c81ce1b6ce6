{{/*
`keystead recover` needs a stopped node, and one Job cannot mount volumes that are on several machines. So a recovery
has steps, each an upgrade, and deletes no claim:

  plan, recover   The first pod stops, and a Job takes its volume. The other pods run, and send it their states.
  join            Only the recovered pod runs. A Job for each other volume compares its data, and sets it aside.

Without recovery.step, fromBackup and fromPod stand for the step `recover` with one source, while all pods are stopped.
*/}}
{{- define "keystead.recoveryStep" -}}
{{- with .Values.recovery -}}
{{- if .step }}{{ .step }}{{ else if or .fromBackup .fromPod }}recover{{ end -}}
{{- end -}}
{{- end -}}

{{/* The pod whose volume the recovery uses, or nothing. */}}
{{- define "keystead.recoveredPod" -}}
{{- if include "keystead.recoveryStep" . -}}
{{ .Values.recovery.fromPod | default (printf "%s-0" (include "keystead.name" .)) }}
{{- end -}}
{{- end -}}

{{/* The fields of the StatefulSet that say which pods run. */}}
{{- define "keystead.runningPods" -}}
{{- $step := include "keystead.recoveryStep" . -}}
{{- if not $step -}}
replicas: {{ .Values.replicas }}
{{- else if eq $step "join" -}}
replicas: 1
ordinals: {start: {{ include "keystead.recoveredPod" . | splitList "-" | last }}}
{{- else if .Values.recovery.step -}}
replicas: {{ sub .Values.replicas 1 }}
ordinals: {start: 1}
{{- else -}}
replicas: 0
{{- end -}}
{{- end -}}

{{/* The names of all pods, with spaces between them. */}}
{{- define "keystead.pods" -}}
{{- range until (int .Values.replicas) }}{{ if . }} {{ end }}{{ include "keystead.name" $ }}-{{ . }}{{ end -}}
{{- end -}}

{{/* The names of the claims for data that exist, with spaces between them. */}}
{{- define "keystead.dataClaims" -}}
{{- $found := list -}}
{{- range until 7 -}}
{{- $claim := printf "data-%s-%d" (include "keystead.name" $) . -}}
{{- with lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim -}}
{{- if not .metadata.deletionTimestamp }}{{ $found = append $found $claim }}{{ end -}}
{{- end -}}
{{- end -}}
{{ join " " $found }}
{{- end -}}

{{/* The name of a Job, of (list $ STEP POD). */}}
{{- define "keystead.recoveryJobName" -}}
{{- $step := index . 1 -}}
{{ include "keystead.name" (first .) }}-{{ $step }}{{ if eq $step "join" }}-{{ last . | splitList "-" | last }}{{ end }}
{{- end -}}

{{/* The argument of kubectl for the Jobs of all steps. With =STEP behind it, for those of one. */}}
{{- define "keystead.recoveryJobs" -}}
--selector app.kubernetes.io/instance={{ .Release.Name }},keystead/recovery-step
{{- end -}}

{{/* Not empty if the Job waits for a file. */}}
{{- define "keystead.awaitsUpload" -}}
{{- if append (.Values.recovery.sources | default list) .Values.recovery.fromBackup | has "upload" }}true{{ end -}}
{{- end -}}
