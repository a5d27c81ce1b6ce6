{{- if .Values.monitoring.serviceMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "keystead.name" . }}
  {{- include "keystead.metadata" . | nindent 2 }}
    {{- with .Values.monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels:
      {{- include "keystead.selector" . | nindent 6 }}
  endpoints:
    - port: operations
      path: /metrics
      relabelings:
        # The Service for clients has the same labels and the same pods.
        - {action: keep, sourceLabels: [__meta_kubernetes_service_name], regex: .*-peers}
        - {action: replace, replacement: {{ .Release.Namespace }}/{{ include "keystead.name" . }}, targetLabel: job}
        # The address of a pod changes with each restart.
        - {action: replace, sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance}
{{- end }}
{{- if .Values.monitoring.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "keystead.name" . }}
  {{- include "keystead.metadata" . | nindent 2 }}
    {{- with .Values.monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  {{- .Files.Get "files/alerts.yaml" | nindent 2 }}
{{- end }}
{{- if .Values.monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "keystead.name" . }}-dashboard
  {{- include "keystead.metadata" . | nindent 2 }}
    grafana_dashboard: "1"
data:
  keystead.json: |
    {{- .Files.Get "files/dashboard.json" | nindent 4 }}
{{- end }}
