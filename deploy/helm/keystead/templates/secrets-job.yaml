{{- if and .Values.trial (not (include "keystead.seesSecrets" .)) }}
{{- $name := print (include "keystead.name" .) "-secrets" }}
{{- $pod := include "keystead.secretsPod" . }}
# Creates the Secrets of a trial that are missing. They are in no manifest, so applying one cannot replace them.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "keystead.name" . | trunc 45 | trimSuffix "-" }}-secrets-{{ sha256sum $pod | trunc 6 }}
  {{- include "keystead.metadata" . | nindent 2 }}
spec:
  template:
    {{- $pod | nindent 4 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  {{- include "keystead.metadata" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  {{- include "keystead.metadata" . | nindent 2 }}
rules:
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  {{- include "keystead.metadata" . | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace | quote }}}
{{- end }}
