{{- $name := include "keystead.name" . }}
{{- $test := .Values.test | default dict }}
{{- if or .Values.trial $test.secret }}
# `helm test`: encrypts and decrypts through the Service.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-test
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "keystead.jobSelector" . | nindent 4 }}
  annotations:
    helm.sh/hook: test
    {{- /* In a trial the pod has the claim of a member, which cannot be deleted while the pod exists. */}}
    helm.sh/hook-delete-policy: before-hook-creation{{ if not $test.secret }},hook-succeeded{{ end }}
spec:
  {{- include "keystead.podSettings" . | nindent 2 }}
  restartPolicy: Never
  containers:
    - name: test
      {{- include "keystead.container" . | nindent 6 }}
      command:
        - bash
        - -euc
        - |
          [ ! -e /etc/keystead/tls/ca.crt ] || export AWS_CA_BUNDLE=/etc/keystead/tls/ca.crt
          {{- if $test.secret }}
          key="$0"
          {{- else }}
          account="$(shuf -i 900000000000-999999999999 -n 1)"
          exports="$(keystead account create "$account" --data-dir /var/lib/keystead 2>&1)" || { echo "$exports"; exit 1; }
          eval "$(grep '^export ' <<<"$exports")"
          trap 'keystead account suspend "$account" --data-dir /var/lib/keystead' EXIT
          key="$(keystead key create --description 'helm test')"
          {{- end }}
          ciphertext="$(printf hello | keystead key encrypt "$key")"
          [ "$(keystead key decrypt <<<"$ciphertext")" = hello ]
          echo "Encrypted and decrypted with the key $key."
        {{- if $test.secret }}
        - {{ required "test.secret requires test.key" $test.key | toJson }}
        {{- end }}
      env:
        - {name: AWS_ENDPOINT_URL_KMS, value: "https://{{ $name }}.{{ .Release.Namespace }}.svc:9470"}
        - {name: AWS_REGION, value: {{ .Values.region }}}
      {{- with $test.secret }}
      envFrom: [{secretRef: {name: {{ quote . }}}}]
      {{- end }}
      volumeMounts:
        - {name: tls, mountPath: /etc/keystead/tls, readOnly: true}
        {{- if not $test.secret }}
        - {name: data, mountPath: /var/lib/keystead, readOnly: true}
        {{- end }}
      resources: {{ include "keystead.smallResources" . }}
  volumes:
    - name: tls
      secret:
        secretName: {{ include "keystead.tlsSecret" . | quote }}
        optional: true
        items: [{key: ca.crt, path: ca.crt}]
    {{- if not $test.secret }}
    {{- /* A trial has no credentials, so the test gets an account through the admin socket of the first pod. */}}
    - name: data
      persistentVolumeClaim: {claimName: data-{{ $name }}-0}
  affinity:
    podAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {statefulset.kubernetes.io/pod-name: {{ $name }}-0}
    {{- end }}
{{- end }}
