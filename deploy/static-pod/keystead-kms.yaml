# The KMS plugin, for /etc/kubernetes/manifests on each machine of the control plane: see docs/use/kubernetes.md.
apiVersion: v1
kind: Pod
metadata:
  name: keystead-kms
  namespace: kube-system
spec:
  # The cluster's own network and DNS need the API server.
  hostNetwork: true
  dnsPolicy: Default
  priorityClassName: system-node-critical
  priority: 2000001000
  containers:
    - name: plugin
      image: keystead:latest
      imagePullPolicy: IfNotPresent
      args: [kubernetes, kms, --key=alias/kubernetes]
      env:
        - name: AWS_ENDPOINT_URL_KMS
          value: https://kms-0.example:9470,https://kms-1.example:9470,https://kms-2.example:9470
        - name: AWS_REGION
          value: eu-central-1
        - name: AWS_CA_BUNDLE
          value: /etc/keystead-kms/ca.pem
        - name: AWS_SHARED_CREDENTIALS_FILE
          value: /etc/keystead-kms/credentials
        # A second plugin on this machine needs another port, here and in the probe.
        - name: KEYSTEAD_OPERATIONS_LISTEN
          value: 127.0.0.1:9478
      readinessProbe:
        httpGet: {host: 127.0.0.1, port: 9478, path: /readyz}
        periodSeconds: 30
        timeoutSeconds: 5
      # It has no liveness probe: a restart does not help while Keystead is away.
      resources:
        requests: {cpu: 10m, memory: 32Mi}
      securityContext:
        # Root owns both directories.
        runAsUser: 0
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
        seccompProfile: {type: RuntimeDefault}
      volumeMounts:
        - {name: socket, mountPath: /run/keystead-kms}
        - {name: credentials, mountPath: /etc/keystead-kms, readOnly: true}
  volumes:
    - name: socket
      hostPath: {path: /run/keystead-kms, type: DirectoryOrCreate}
    - name: credentials
      hostPath: {path: /etc/keystead-kms, type: Directory}
