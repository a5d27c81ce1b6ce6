{{- include "keystead.checkRecoveryValues" . }}
{{- include "keystead.checkRecoveryOrder" . }}
{{- $step := include "keystead.recoveryStep" . }}
{{- $recovery := .Values.recovery }}
{{- $recovered := include "keystead.recoveredPod" . }}
{{- $pods := list $recovered | compact }}
{{- if eq $step "join" }}
{{- $pods = list }}
{{- range include "keystead.dataClaims" . | splitList " " | compact }}{{ $pods = append $pods (trimPrefix "data-" .) }}{{ end }}
{{- /* `helm template` sees no claims. */}}
{{- $pods = without ($pods | default (include "keystead.pods" . | splitList " ")) $recovered }}
{{- end }}
{{- range $pod := $pods }}
{{- with $ }}
{{- $awaitsUpload := include "keystead.awaitsUpload" . }}
{{- $jobName := include "keystead.recoveryJobName" (list . $step $pod) }}
{{- if lookup "batch/v1" "Job" .Release.Namespace $jobName }}
{{- fail (printf "to repeat this step, first run: kubectl --namespace %s delete jobs %s --cascade=foreground" .Release.Namespace (include "keystead.recoveryJobs" .)) }}
{{- end }}
---
# Works on the volume of one pod, while that pod is stopped.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $jobName }}
  {{- include "keystead.metadata" . | nindent 2 }}
    app.kubernetes.io/component: recovery
    keystead/recovery-step: {{ $step }}
spec:
  backoffLimit: 0
  template:
    metadata:
      {{- include "keystead.jobPodMetadata" . | nindent 6 }}
        app.kubernetes.io/component: recovery
        keystead/recovery-step: {{ $step }}
    spec:
      {{- include "keystead.podSettings" . | nindent 6 }}
      restartPolicy: Never
      {{- with pick (.Values.affinity | default dict) "nodeAffinity" }}
      affinity: {{ toJson . }}
      {{- end }}
      initContainers:
        {{- include "keystead.secretsContainer" . | nindent 8 }}
        {{- with .Values.extraInitContainers }}{{ toYaml . | nindent 8 }}{{ end }}
      containers:
        - name: recover
          {{- include "keystead.container" . | nindent 10 }}
          workingDir: /etc/keystead
          command:
            - bash
            - -c
            - |
              {{- include "keystead.recoveryScript" . | nindent 14 }}
            - recover
          args: {{ include "keystead.recoveryArguments" . }}
          env:
            - {name: KEYSTEAD_NAME, value: {{ $pod }}}
            - {name: KEYSTEAD_HELM_STEP, value: {{ $step }}}
            - {name: COPIES_URL, value: {{ trimSuffix "/" .Values.backup.s3.url | toJson }}}
            {{- include "keystead.env" . | nindent 12 }}
          {{- with .Values.envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          volumeMounts:
            - {name: config, mountPath: /etc/keystead, readOnly: true}
            - {name: run, mountPath: /run/keystead, readOnly: true}
            - {name: data, mountPath: /var/lib/keystead}
            {{- if eq $step "recover" }}
            - {name: audit, mountPath: /var/log/keystead}
            {{- end }}
            {{- if .Values.backup.claim }}
            - {name: backups, mountPath: /var/backups/keystead, readOnly: true}
            - {name: backups, mountPath: /var/backups/keystead-archive, subPath: archive, readOnly: true}
            {{- end }}
            {{- range $at, $claim := $recovery.claims }}
            - {name: source-{{ $at }}, mountPath: /mnt/claims/{{ $claim }}, readOnly: true}
            {{- end }}
            {{- if $awaitsUpload }}
            - {name: upload, mountPath: /upload}
            {{- end }}
            {{- if $recovery.secret }}
            - {name: recovery, mountPath: /mnt/recovery, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
          resources: {{ include "keystead.resources" . }}
      volumes:
        {{- range $at, $claim := $recovery.claims }}
        - name: source-{{ $at }}
          persistentVolumeClaim: {claimName: {{ quote $claim }}}
        {{- end }}
        {{- range ternary (list "data" "audit") (list "data") (eq $step "recover") }}
        - name: {{ . }}
          persistentVolumeClaim: {claimName: {{ . }}-{{ $pod }}}
        {{- end }}
        {{- if $awaitsUpload }}
        - {name: upload, emptyDir: {}}
        {{- end }}
        {{- with $recovery.secret }}
        - name: recovery
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
        {{- include "keystead.volumes" . | nindent 8 }}
        {{- include "keystead.moreVolumes" . | nindent 8 }}
{{- end }}
{{- end }}
