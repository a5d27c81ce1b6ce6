{{/* What the pods of the StatefulSet, of the Jobs and of the test have in common. */}}

{{- define "keystead.podSettings" -}}
serviceAccountName: {{ include "keystead.name" . }}
automountServiceAccountToken: {{ .Values.serviceAccount.mountToken }}
enableServiceLinks: false
{{- with .Values.image.pullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- range $field, $value := pick .Values "nodeSelector" "tolerations" "priorityClassName" }}
{{- with $value }}
{{ $field }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- $context := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- $given := .Values.podSecurityContext }}
{{- if not (kindIs "map" $given) }}{{ $given = dict "runAsUser" 10001 "runAsGroup" 10001 "fsGroup" 10001 }}{{ end }}
securityContext: {{ include "keystead.overlay" (list $context $given) }}
{{- end -}}

{{/* Of (list DEFAULTS GIVEN), as JSON. A null leaves a field out. */}}
{{- define "keystead.overlay" -}}
{{- $fields := first . -}}
{{- range $name, $value := last . -}}
{{- if kindIs "invalid" $value }}{{ $_ := unset $fields $name }}{{ else }}{{ $_ := set $fields $name $value }}{{ end -}}
{{- end -}}
{{- toJson $fields -}}
{{- end -}}

{{- define "keystead.container" -}}
{{- $tag := .Values.image.tag | default (and .Values.trial .Chart.AppVersion) | default "" -}}
image: {{ printf "%s:%s" .Values.image.repository (required "set image.tag to the version of the image" $tag) | quote }}
{{- with .Values.image.pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
{{- $context := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
securityContext: {{ include "keystead.overlay" (list $context (.Values.securityContext | default dict)) }}
{{- end -}}

{{/* A trial does not reserve the default amounts, which a laptop may not have three times. */}}
{{- define "keystead.resources" -}}
{{- $resources := deepCopy (.Values.resources | default dict) -}}
{{- if and .Values.trial (eq (toJson $resources.requests) `{"cpu":"500m","memory":"1Gi"}`) -}}
{{- $_ := set $resources "requests" (dict "cpu" "50m" "memory" "128Mi") -}}
{{- end -}}
{{- toJson $resources -}}
{{- end -}}

{{- define "keystead.smallResources" -}}
{"requests": {"cpu": "10m", "memory": "64Mi"}, "limits": {"memory": "128Mi"}}
{{- end -}}

{{- define "keystead.secretsContainer" -}}
{{- $seal := .Values.seal -}}
- name: secrets
  {{- include "keystead.container" . | nindent 2 }}
  command:
    - install
    - --mode=0400
    {{- if $seal.file.secret }}
    {{- range $seal.file.keys }}
    - /mnt/secrets/{{ . }}
    {{- end }}
    {{- end }}
    {{- if $seal.pkcs11.module }}
    - /mnt/secrets/pin
    {{- end }}
    - /mnt/secrets/join.secret
    - /run/keystead/
  volumeMounts:
    - {name: secrets, mountPath: /mnt/secrets, readOnly: true}
    - {name: run, mountPath: /run/keystead}
  resources:
    requests: {cpu: 10m, memory: 64Mi}
    limits: {memory: 64Mi}
{{- end -}}

{{/*
The variables of a node, after KEYSTEAD_NAME. The settings since 0.3.0 are here and not in keystead.toml, so that
earlier images start.
*/}}
{{- define "keystead.env" -}}
{{- $copies := list }}
{{- with .Values.backup.s3.url }}{{ $copies = append $copies (printf "%s/$(KEYSTEAD_NAME)" (trimSuffix "/" .)) }}{{ end }}
{{- if .Values.backup.claim }}{{ $copies = append $copies "/var/backups/keystead" }}{{ end }}
{{- $overridden := list }}
{{- range .Values.env }}{{ $overridden = append $overridden .name }}{{ end -}}
- name: KEYSTEAD_CLUSTER_ADVERTISE
  value: $(KEYSTEAD_NAME).{{ include "keystead.name" . }}-peers:9471
{{- range list "KEYSTEAD_CLUSTER_CREATE_ON_REQUEST" "KEYSTEAD_LISTEN_DUAL_STACK" }}
{{- if not (has . $overridden) }}
- {name: {{ . }}, value: "true"}
{{- end }}
{{- end }}
{{- if and .Values.heal (not (has "KEYSTEAD_CLUSTER_HEAL" $overridden)) }}
- {name: KEYSTEAD_CLUSTER_HEAL, value: "true"}
{{- end }}
{{- if and .Values.seal.file.secret (not (has "KEYSTEAD_SEAL_PATH" $overridden)) (not (has "KEYSTEAD_SEAL_COPIED_FROM" $overridden)) }}
- {name: KEYSTEAD_SEAL_COPIED_FROM, value: /run/keystead-seal}
{{- end }}
{{- with $copies }}
- name: KEYSTEAD_BACKUP_COPY_TO
  value: {{ join "," . | quote }}
{{- end }}
{{- include "keystead.archiveEnv" . }}
{{- include "keystead.auditEnv" . }}
{{- /* With these, the program prints the steps of a recovery as commands for this release. */}}
- {name: KEYSTEAD_HELM_RELEASE, value: {{ quote .Release.Name }}}
- {name: KEYSTEAD_HELM_NAMESPACE, value: {{ quote .Release.Namespace }}}
{{- with .Values.env }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{/* All pods write one archive. */}}
{{- define "keystead.archiveEnv" -}}
{{- $places := list }}
{{- with .Values.backup.s3.url }}{{ $places = append $places . }}{{ end }}
{{- if .Values.backup.claim }}{{ $places = append $places "/var/backups/keystead-archive" }}{{ end }}
{{- if and $places .Values.backup.archive }}
- {name: KEYSTEAD_BACKUP_ARCHIVE, value: "true"}
- {name: KEYSTEAD_BACKUP_ARCHIVE_TO, value: {{ join "," $places | quote }}}
{{- if .Values.backup.archiveBeforeUse }}
- {name: KEYSTEAD_BACKUP_ARCHIVE_BEFORE_USE, value: "true"}
{{- end }}
{{- else if .Values.backup.archiveBeforeUse }}
{{- fail "backup.archiveBeforeUse requires backup.archive=true, and backup.s3.url or backup.claim" }}
{{- end }}
{{- end -}}

{{- define "keystead.configVolume" -}}
- name: config
  projected:
    defaultMode: 0440
    sources:
      - configMap: {name: {{ include "keystead.name" . }}}
      - secret:
          name: {{ include "keystead.tlsSecret" . | quote }}
          items:
            - {key: tls.crt, path: tls/tls.crt}
            - {key: tls.key, path: tls/tls.key}
      {{- /* For clients that run in the pod. */}}
      - secret:
          name: {{ include "keystead.tlsSecret" . | quote }}
          optional: true
          items:
            - {key: ca.crt, path: tls/ca.crt}
{{- end -}}

{{- define "keystead.volumes" -}}
{{- $pkcs11 := .Values.seal.pkcs11 -}}
{{ include "keystead.configVolume" . }}
- name: secrets
  projected:
    defaultMode: 0400
    sources:
      {{- range list (include "keystead.sealSecret" .) (and $pkcs11.module $pkcs11.pinSecret) (include "keystead.joinSecret" .) | compact | uniq }}
      - secret: {name: {{ quote . }}}
      {{- end }}
- name: run
  emptyDir: {medium: Memory, sizeLimit: 1Mi}
{{- end -}}

{{/* The volumes for backups, HSMs and the like. */}}
{{- define "keystead.moreVolumes" -}}
{{- with .Values.backup.claim }}
- name: backups
  persistentVolumeClaim: {claimName: {{ quote . }}}
{{- end }}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{/* It ends with the labels, so that more can follow. */}}
{{- define "keystead.jobPodMetadata" -}}
annotations: {{ toJson .Values.podAnnotations }}
labels:
  {{- include "keystead.jobSelector" . | nindent 2 }}
  {{- include "keystead.podLabels" . | nindent 2 }}
{{- end -}}

{{- define "keystead.podLabels" -}}
{{- range $name, $value := .Values.podLabels }}
{{- if has $name (list "app.kubernetes.io/name" "app.kubernetes.io/instance") }}
{{- fail (printf "podLabels has %s, by which the chart selects its pods" $name) }}
{{- end }}
{{ toJson $name }}: {{ toJson $value }}
{{- end }}
{{- end -}}
