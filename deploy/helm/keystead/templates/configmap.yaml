apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "keystead.name" . }}
  {{- include "keystead.metadata" . | nindent 2 }}
  annotations:
    {{- /* The next upgrade reads this. */}}
    keystead/rotates-audit: {{ include "keystead.rotatesAudit" . | quote }}
data:
  keystead.toml: |
    {{- include "keystead.config" . | nindent 4 }}
