{{- $tang := .Values.tang | default dict }}
{{- if $tang.secret }}
{{- $cluster := include "keystead.name" . }}
# The gateway with which Clevis unlocks disks.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $cluster }}-tang
  {{- include "keystead.metadata" . | nindent 2 }}
spec:
  replicas: {{ $tang.replicas | default 2 }}
  selector:
    matchLabels:
      {{- include "keystead.tangSelector" . | nindent 6 }}
  template:
    metadata:
      annotations: {{ toJson .Values.podAnnotations }}
      labels:
        {{- include "keystead.tangSelector" . | nindent 8 }}
        {{- include "keystead.podLabels" . | nindent 8 }}
    spec:
      {{- /* Its clients are anonymous, so it gets nothing of the members' identity. */}}
      {{- $settings := include "keystead.podSettings" . | fromYaml }}
      {{- $_ := set (unset $settings "serviceAccountName") "automountServiceAccountToken" false }}
      {{- toYaml $settings | nindent 6 }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "keystead.tangSelector" . | nindent 14 }}
      containers:
        - name: tang
          {{- include "keystead.container" . | nindent 10 }}
          command:
            - bash
            - -euc
            - |
              [ ! -e /etc/keystead/tls/ca.crt ] || export AWS_CA_BUNDLE=/etc/keystead/tls/ca.crt
              address=0.0.0.0
              [[ "$POD_IP" != *:* ]] || address='[::]'
              {{- if $tang.monitor }}
              export KEYSTEAD_OPERATIONS_LISTEN="$address:9477"
              {{- end }}
              exec keystead tang serve --listen "$address:9476" "$@"
            - tang
          args: {{ $tang.options | default list | toJson }}
          env:
            - {name: AWS_ENDPOINT_URL_KMS, value: "https://{{ $cluster }}.{{ .Release.Namespace }}.svc:9470"}
            - {name: AWS_REGION, value: {{ .Values.region }}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
          envFrom: [{secretRef: {name: {{ quote $tang.secret }}}}]
          ports:
            - {name: tang, containerPort: 9476, protocol: TCP}
          {{- if $tang.monitor }}
            - {name: operations, containerPort: 9477, protocol: TCP}
          readinessProbe:
            httpGet: {path: /readyz, port: operations}
            periodSeconds: 10
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /healthz, port: operations}
            timeoutSeconds: 5
          {{- else }}
          readinessProbe:
            tcpSocket: {port: tang}
            periodSeconds: 2
          {{- end }}
          volumeMounts:
            - {name: tls, mountPath: /etc/keystead/tls, readOnly: true}
          resources: {"requests": {"cpu": "10m", "memory": "64Mi"}, "limits": {"memory": "256Mi"}}
      volumes:
        - name: tls
          secret:
            secretName: {{ include "keystead.tlsSecret" . | quote }}
            optional: true
            items: [{key: ca.crt, path: ca.crt}]
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $cluster }}-tang
  {{- include "keystead.metadata" . | nindent 2 }}
  annotations: {{ ($tang.service).annotations | default dict | toJson }}
spec:
  {{- $type := ($tang.service).type | default "ClusterIP" }}
  type: {{ $type }}
  {{- if ne $type "ClusterIP" }}
  # Otherwise the gateway would see the address of a Kubernetes node, and not that of the machine.
  externalTrafficPolicy: Local
  {{- end }}
  selector:
    {{- include "keystead.tangSelector" . | nindent 4 }}
  ports:
    - {name: tang, port: 80, targetPort: tang, protocol: TCP, appProtocol: http}
{{- if and $tang.monitor .Values.monitoring.serviceMonitor }}
---
# The Service may be open to other networks, so it does not have the operations port.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $cluster }}-tang
  {{- include "keystead.metadata" . | nindent 2 }}
    {{- with .Values.monitoring.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels:
      {{- include "keystead.tangSelector" . | nindent 6 }}
  podMetricsEndpoints:
    - {port: operations, path: /metrics}
{{- end }}
{{- end }}
