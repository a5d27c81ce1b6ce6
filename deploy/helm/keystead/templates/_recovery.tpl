{{- define "keystead.recoveryJob" -}}
{{ include "keystead.name" . | trunc 55 | trimSuffix "-" }}-recover
{{- end -}}

{{/* The pod whose volume the recovery uses, or nothing. */}}
{{- define "keystead.recoveredPod" -}}
{{- if include "keystead.recovers" . -}}
{{ .Values.recovery.fromPod | default (printf "%s-0" (include "keystead.name" .)) }}
{{- end -}}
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

{{/*
Refuses steps of a recovery in the wrong order. Above all, members of the old cluster must not start beside the recovered
one: they would serve as a second cluster behind the same Service.
*/}}
{{- define "keystead.checkRecovery" -}}
{{- $name := include "keystead.name" . -}}
{{- $kubectl := printf "kubectl --namespace %s" .Release.Namespace -}}
{{- $jobName := include "keystead.recoveryJob" . -}}
{{- $job := lookup "batch/v1" "Job" .Release.Namespace $jobName -}}
{{- $pod := include "keystead.recoveredPod" . -}}
{{- $deleteJob := printf "Read its log, and delete it: %s logs job/%s; %s delete job %s" $kubectl $jobName $kubectl $jobName -}}
{{- if and $job (not (dig "status" "succeeded" 0 $job)) -}}
{{- fail (printf "the Job of a recovery has failed, or has not ended. %s" $deleteJob) -}}
{{- else if and $job $pod -}}
{{- fail (printf "a recovery has succeeded. To start the pods, upgrade without the values of recovery, and without --reuse-values. To recover again, its Job must go. %s" $deleteJob) -}}
{{- else if $pod -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- if gt (mul 2 (dig "status" "readyReplicas" 0 .)) (int $.Values.replicas) -}}
{{- fail "a majority of the pods is ready, so the cluster needs no recovery. A pod with a new volume joins it" -}}
{{- end -}}
{{- if not (include "keystead.dataClaims" $ | splitList " " | has (print "data-" $pod)) -}}
{{- fail (printf "the claim data-%s does not exist. Upgrade once without the values of recovery and without --wait, so that the pods create their claims" $pod) -}}
{{- end -}}
{{- end -}}
{{- else if $job -}}
{{- with lookup "v1" "ConfigMap" .Release.Namespace $name | dig "metadata" "annotations" "keystead/recovered-pod" "" -}}
{{- with without (include "keystead.dataClaims" $ | splitList " " | compact) (print "data-" .) -}}
{{- fail (printf "pods with the data of the old cluster would serve beside the recovered one. Their volumes may have the last copy of a key: keep their states, as docs/helm-runbooks.md says. Then delete their claims: %s delete persistentvolumeclaim %s" $kubectl (join " " .)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
