apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "keystead.name" . }}
  {{- include "keystead.metadata" . | nindent 2 }}
  annotations: {{ toJson .Values.serviceAccount.annotations }}
