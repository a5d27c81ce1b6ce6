{{- /* deploy/kubernetes/statefulset.yaml gives the reasons; a test keeps the two alike. */}}
{{- $name := include "keystead.name" . }}
{{- $seal := .Values.seal }}
{{- $copies := list }}
{{- with .Values.backup.s3.url }}{{ $copies = append $copies (printf "%s/$(KEYSTEAD_NAME)" (trimSuffix "/" .)) }}{{ end }}
{{- if .Values.backup.claim }}{{ $copies = append $copies "/var/backups/keystead" }}{{ end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "keystead.metadata" . | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-peers
  podManagementPolicy: Parallel
  minReadySeconds: 5
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels:
      {{- include "keystead.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "keystead.selector" . | nindent 8 }}
      annotations:
        checksum/config: {{ include "keystead.config" . | sha256sum | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: {{ .Values.serviceAccount.mountToken }}
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets: {{ toJson . }}
      {{- end }}
      {{- range $field, $value := pick .Values "nodeSelector" "tolerations" "priorityClassName" }}
      {{- with $value }}
      {{ $field }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          {{- if .Values.requireThreeMachines }}
          minDomains: 3
          {{- end }}
          whenUnsatisfiable: {{ ternary "DoNotSchedule" "ScheduleAnyway" .Values.requireThreeMachines }}
          labelSelector:
            matchLabels:
              {{- include "keystead.selector" . | nindent 14 }}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "keystead.selector" . | nindent 14 }}
      initContainers:
        - name: secrets
          {{- include "keystead.container" . | nindent 10 }}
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
      containers:
        - name: keystead
          {{- include "keystead.container" . | nindent 10 }}
          args: [server, --config, /etc/keystead/keystead.toml]
          workingDir: /etc/keystead
          env:
            - name: KEYSTEAD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: KEYSTEAD_CLUSTER_ADVERTISE
              value: $(KEYSTEAD_NAME).{{ $name }}-peers:9471
            {{- with $copies }}
            - name: KEYSTEAD_BACKUP_COPY_TO
              value: {{ join "," . | quote }}
            {{- end }}
            {{- include "keystead.auditEnv" . | trim | nindent 12 }}
            {{- with .Values.env }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- with .Values.envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          ports:
            - {name: clients, containerPort: 9470}
            - {name: peers, containerPort: 9471}
            - {name: operations, containerPort: 9472}
          volumeMounts:
            - {name: config, mountPath: /etc/keystead, readOnly: true}
            - {name: run, mountPath: /run/keystead, readOnly: true}
            - {name: data, mountPath: /var/lib/keystead}
            - {name: audit, mountPath: /var/log/keystead}
            {{- if .Values.backup.claim }}
            - {name: backups, mountPath: /var/backups/keystead, subPathExpr: $(KEYSTEAD_NAME)}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
          startupProbe:
            httpGet: {path: /healthz, port: operations}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: {path: /healthz, port: operations}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: operations}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          lifecycle:
            preStop:
              exec:
                command:
                  - sh
                  - -c
                  - timeout 10 keystead cluster transfer-leader --data-dir /var/lib/keystead; sleep 5
          resources: {{ toJson .Values.resources }}
      volumes:
        - name: config
          projected:
            defaultMode: 0440
            sources:
              - configMap: {name: {{ $name }}}
              - secret:
                  name: {{ quote .Values.tls.secret }}
                  items:
                    - {key: tls.crt, path: tls/tls.crt}
                    - {key: tls.key, path: tls/tls.key}
        - name: secrets
          projected:
            defaultMode: 0400
            sources:
              {{- range list $seal.file.secret (and $seal.pkcs11.module $seal.pkcs11.pinSecret) .Values.joinSecret | compact | uniq }}
              - secret: {name: {{ quote . }}}
              {{- end }}
        - name: run
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
        {{- with .Values.backup.claim }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ quote . }}}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    {{- range list "data" "audit" }}
    - metadata: {name: {{ . }}}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $.Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ get $.Values.storage . }}}
    {{- end }}
