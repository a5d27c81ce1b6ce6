{{/* Short enough for the label that a StatefulSet makes of it. */}}
{{- define "keystead.name" -}}
{{- $name := ternary .Release.Name (printf "%s-keystead" .Release.Name) (contains "keystead" .Release.Name) -}}
{{- $name | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{- define "keystead.selector" -}}
app.kubernetes.io/name: keystead
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* All of `metadata` but the name. It ends with the labels, so that more can follow. */}}
{{- define "keystead.metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "keystead.selector" . | nindent 2 }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{/* What both containers have. */}}
{{- define "keystead.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (required "set image.tag to the version of the image" .Values.image.tag) | quote }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end -}}
