{{- include "keystead.checkRecovery" . }}
{{- if include "keystead.recovers" . }}
{{- $name := include "keystead.name" . }}
{{- $recovery := .Values.recovery }}
{{- if and $recovery.fromBackup $recovery.fromPod }}{{ fail "set recovery.fromBackup or recovery.fromPod, not both" }}{{ end }}
{{- if and $recovery.chooseThisState $recovery.fromBackup }}{{ fail "recovery.chooseThisState is only for recovery.fromPod" }}{{ end }}
{{- if and (or $recovery.until $recovery.skipDamaged) $recovery.fromPod }}{{ fail "recovery.until and recovery.skipDamaged are only for recovery.fromBackup" }}{{ end }}
{{- $awaitsUpload := eq (toString $recovery.fromBackup) "upload" }}
{{- $pods := list }}
{{- range until (int .Values.replicas) }}{{ $pods = append $pods (printf "%s-%d" $name .) }}{{ end }}
{{- $pod := include "keystead.recoveredPod" . }}
{{- if not (has $pod $pods) }}{{ fail (printf "recovery.fromPod must be one of %s" (join ", " $pods)) }}{{ end }}
# Makes one volume the only member of the cluster, while the StatefulSet has no pods.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "keystead.recoveryJob" . }}
  {{- include "keystead.metadata" . | nindent 2 }}
    app.kubernetes.io/component: recovery
spec:
  backoffLimit: 0
  template:
    metadata:
      {{- include "keystead.jobPodMetadata" . | nindent 6 }}
        app.kubernetes.io/component: recovery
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
              {{- if $awaitsUpload }}
              echo "Waiting for the file /upload/backup."
              until [ -e /upload/backup ]; do sleep 1; done
              {{- end }}
              for pod in {{ join " " $pods }}; do
                while timeout 2 bash -c ": </dev/tcp/$pod.{{ $name }}-peers/9471" 2>/dev/null; do sleep 1; done
              done
              sleep 2
              for file in /mnt/recovery/*; do [ ! -f "$file" ] || set -- --secret-file "$file" "$@"; done
              exec keystead {{ ternary "cluster recover" "backup restore" (empty $recovery.fromBackup) }} --yes "$@"
            - recover
            {{- with $recovery.fromBackup }}
            - {{ ternary "/upload/backup" . $awaitsUpload | toJson }}
            {{- end }}
            {{- with $recovery.until }}
            - {{ printf "--until=%s" . | toJson }}
            {{- end }}
            {{- if $recovery.skipDamaged }}
            - --skip-damaged
            {{- end }}
            {{- if $recovery.chooseThisState }}
            - --choose-this-state
            {{- end }}
          env:
            - {name: KEYSTEAD_NAME, value: {{ $pod }}}
            {{- include "keystead.env" . | nindent 12 }}
          {{- with .Values.envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          volumeMounts:
            - {name: config, mountPath: /etc/keystead, readOnly: true}
            - {name: run, mountPath: /run/keystead, readOnly: true}
            - {name: data, mountPath: /var/lib/keystead}
            - {name: audit, mountPath: /var/log/keystead}
            {{- if .Values.backup.claim }}
            - {name: backups, mountPath: /var/backups/keystead, readOnly: true}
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
        {{- range list "data" "audit" }}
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
