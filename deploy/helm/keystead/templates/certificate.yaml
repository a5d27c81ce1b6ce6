{{- if .Values.tls.certManager.issuerRef }}
{{- $name := include "keystead.name" . }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}
  {{- include "keystead.metadata" . | nindent 2 }}
spec:
  secretName: {{ include "keystead.tlsSecret" . | quote }}
  issuerRef: {{ toJson .Values.tls.certManager.issuerRef }}
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  usages: [digital signature, server auth]
  dnsNames: {{ include "keystead.dnsNames" . }}
{{- end }}
