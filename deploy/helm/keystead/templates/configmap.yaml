apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "keystead.name" . }}
  {{- include "keystead.metadata" . | nindent 2 }}
data:
  keystead.toml: |
    {{- include "keystead.config" . | nindent 4 }}
