{{/* Refuses values that the step would not use. */}}
{{- define "keystead.checkRecoveryValues" -}}
{{- $recovery := .Values.recovery | default dict -}}
{{- $step := include "keystead.recoveryStep" . -}}
{{- if and $recovery.fromBackup $recovery.fromPod }}{{ fail "set recovery.fromBackup or recovery.fromPod, not both" }}{{ end -}}
{{- if and $recovery.drill $recovery.replaceOriginal }}{{ fail "set recovery.drill or recovery.replaceOriginal, not both" }}{{ end -}}
{{- $case := "an upgrade without recovery.step" -}}
{{- /* Released charts let these stay in the values between recoveries. */ -}}
{{- $used := list "until" "skipDamaged" "chooseThisState" -}}
{{- if eq $step "join" -}}
{{- $case = "recovery.step=join" }}{{ $used = list "fromPod" "choose" -}}
{{- else if $recovery.step -}}
{{- $case = print "recovery.step=" $step }}{{ $used = list "choose" "sources" "claims" "noSalvage" "drill" "replaceOriginal" -}}
{{- else if $recovery.fromBackup -}}
{{- $case = "recovery.fromBackup" }}{{ $used = concat $used (list "fromBackup" "drill" "replaceOriginal") -}}
{{- else if $recovery.fromPod -}}
{{- $case = "recovery.fromPod" }}{{ $used = list "fromPod" "chooseThisState" "replaceOriginal" -}}
{{- end -}}
{{- range $name, $value := omit $recovery "step" "secret" -}}
{{- if and $value (not (has $name $used)) }}{{ fail (printf "recovery.%s is not for %s" $name $case) }}{{ end -}}
{{- end -}}
{{- $sources := $recovery.sources | default list -}}
{{- if gt (sub (len $sources) (len (without $sources "upload"))) 1 -}}
{{- fail "recovery.sources takes one upload. Put further files into a bucket, or into one of recovery.claims" -}}
{{- end -}}
{{- $pods := include "keystead.pods" . | splitList " " -}}
{{- if and $step (not (has (include "keystead.recoveredPod" .) $pods)) -}}
{{- fail (printf "recovery.fromPod must be one of %s" (join ", " $pods)) -}}
{{- end -}}
{{- $seal := .Values.seal -}}
{{- if and $recovery.step (not (or $recovery.secret $seal.file.secret $seal.pkcs11.module $seal.kms.key)) -}}
{{- fail "the Job needs a seal. Put the passphrase or the shares into a Secret, one in each key, and name it in recovery.secret" -}}
{{- end -}}
{{- end -}}

{{/*
Refuses steps of a recovery in the wrong order. Above all, members of the old cluster must not start beside the recovered
one: they would serve as a second cluster behind the same Service.
*/}}
{{- define "keystead.checkRecoveryOrder" -}}
{{- $name := include "keystead.name" . -}}
{{- $namespace := .Release.Namespace -}}
{{- $kubectl := printf "kubectl --namespace %s" $namespace -}}
{{- $step := include "keystead.recoveryStep" . -}}
{{- $pod := include "keystead.recoveredPod" . -}}
{{- $last := lookup "v1" "ConfigMap" $namespace $name | dig "metadata" "annotations" dict -}}
{{- $lastPod := get $last "keystead/recovered-pod" -}}
{{- $lastStep := get $last "keystead/recovery-step" -}}
{{- $wasDrill := eq (get $last "keystead/recovery-is-drill") "true" -}}
{{- $claims := include "keystead.dataClaims" . | splitList " " | compact -}}
{{- $jobName := include "keystead.recoveryJobName" (list . "recover" $pod) -}}
{{- $job := lookup "batch/v1" "Job" $namespace $jobName -}}
{{- $deleteJob := printf "Read its log, and delete it: %s logs job/%s; %s delete job %s" $kubectl $jobName $kubectl $jobName -}}
{{- $join := printf "--set recovery.step=join --set recovery.fromPod=%s" $lastPod -}}

{{- if and $job (not (dig "status" "succeeded" 0 $job)) -}}
  {{- fail (printf "the Job of a recovery has failed, or has not ended. %s" $deleteJob) -}}
{{- else if eq $step "join" -}}
  {{- if and $last (or (not $lastPod) (eq $lastStep "plan") $wasDrill) -}}
    {{- fail (printf "recovery.step=join only follows a recovery. This prints the steps: %s exec %s-0 -- keystead recover --plan" $kubectl $name) -}}
  {{- else if and $last (ne $pod $lastPod) -}}
    {{- fail (printf "the recovered pod is %s, so upgrade with %s" $lastPod $join) -}}
  {{- end -}}
{{- else if and $step $job -}}
  {{- fail (printf "a recovery has succeeded. Go on as its log says, without --reuse-values. To recover again, its Job must go. %s" $deleteJob) -}}
{{- else if $step -}}
  {{- with lookup "apps/v1" "StatefulSet" $namespace $name -}}
    {{- if gt (mul 2 (dig "status" "readyReplicas" 0 .)) (int $.Values.replicas) -}}
      {{- fail (printf "a majority of the pods is ready, so the cluster needs no recovery, and a drill needs a release of its own. For a pod that is not ready, run: %s exec -it POD -- keystead recover" $kubectl) -}}
    {{- else if not (has (print "data-" $pod) $claims) -}}
      {{- fail (printf "the claim data-%s does not exist. Upgrade once without the values of recovery and without --wait, so that the pods create their claims. Then run `keystead recover` in a pod" $pod) -}}
    {{- end -}}
  {{- end -}}
{{- else if eq $lastStep "join" -}}
  {{- range without $claims (print "data-" $lastPod) -}}
    {{- $joinJob := include "keystead.recoveryJobName" (list $ "join" .) -}}
    {{- if not (lookup "batch/v1" "Job" $namespace $joinJob | dig "status" "succeeded" 0) -}}
      {{- fail (printf "`keystead recover` has not prepared the claim %s to join. Read why: %s logs job/%s. If that Job is gone, upgrade with %s. Delete the claim only if its volume is lost" . $kubectl $joinJob $join) -}}
    {{- end -}}
  {{- end -}}
{{- else if and $job $lastPod (not $wasDrill) -}}
  {{- with without $claims (print "data-" $lastPod) -}}
    {{- fail (printf "pods with the data of the old cluster would serve beside the recovered one, and may have the last copy of a key. Let `keystead recover` compare that data and set it aside: upgrade with %s. With an image before 0.5.0, take snapshots of the volumes instead, and then run: %s delete persistentvolumeclaim %s" $join $kubectl (join " " .)) -}}
  {{- end -}}
{{- end -}}
{{- end -}}
