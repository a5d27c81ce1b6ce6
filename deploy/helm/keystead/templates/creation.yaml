{{- with include "keystead.creationJob" . }}
# Pods with empty volumes create a cluster only while this Job asks them to. It ends when a cluster exists.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ . }}
  {{- include "keystead.metadata" $ | nindent 2 }}
spec:
  template:
    {{- include "keystead.creationPod" $ | nindent 4 }}
{{- end }}
