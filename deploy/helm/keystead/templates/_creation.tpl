{{/*
The name of the Job that lets the pods create a cluster, or nothing. Only an installation has that Job, and an upgrade
that comes before the Job has ended. The name follows the pod, which Kubernetes does not let change.
*/}}
{{- define "keystead.creationJob" -}}
{{- $name := include "keystead.name" . -}}
{{- $isNew := .Release.IsInstall -}}
{{- if not $isNew -}}
{{- with lookup "v1" "ConfigMap" .Release.Namespace $name | dig "metadata" "annotations" "keystead/creation-job" "" -}}
{{- $job := lookup "batch/v1" "Job" $.Release.Namespace . -}}
{{- $isNew = and $job (not (dig "status" "succeeded" 0 $job)) -}}
{{- end -}}
{{- end -}}
{{- $isOff := or (eq (toString .Values.createCluster) "false") .Values.seal.manual (include "keystead.recoveryStep" .) -}}
{{- if and $isNew (not $isOff) -}}
{{ trunc 45 $name | trimSuffix "-" }}-create-{{ include "keystead.creationPod" . | sha256sum | trunc 6 }}
{{- end -}}
{{- end -}}

{{- define "keystead.creationPod" -}}
metadata:
  {{- include "keystead.jobPodMetadata" . | nindent 2 }}
spec:
  {{- include "keystead.podSettings" . | nindent 2 }}
  restartPolicy: OnFailure
  terminationGracePeriodSeconds: 1
  containers:
    - name: create
      {{- include "keystead.container" . | nindent 6 }}
      workingDir: /etc/keystead
      command:
        - sh
        - -c
        {{- /* Programs before 0.3.0 create a cluster without a request. */}}
        - keystead cluster create --help >/dev/null 2>&1 || exit 0; exec keystead cluster create
      volumeMounts:
        - {name: config, mountPath: /etc/keystead, readOnly: true}
        - {name: join, mountPath: /run/keystead, readOnly: true}
      resources: {{ include "keystead.smallResources" . }}
  volumes:
    - name: config
      configMap: {name: {{ include "keystead.name" . }}}
    - name: join
      secret:
        secretName: {{ include "keystead.joinSecret" . | quote }}
        items: [{key: join.secret, path: join.secret}]
{{- end -}}
