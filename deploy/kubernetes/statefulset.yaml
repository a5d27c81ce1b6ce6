apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: keystead
  labels:
    app.kubernetes.io/name: keystead
spec:
  replicas: 3
  serviceName: keystead-peers
  # The first pods need each other to become ready. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  # Gives the Services time to add an updated pod before the next one stops.
  minReadySeconds: 5
  # A volume contains the identity and the data of its member. Only operators delete it.
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      app.kubernetes.io/name: keystead
  template:
    metadata:
      labels:
        app.kubernetes.io/name: keystead
    spec:
      automountServiceAccountToken: false
      # Service links would create variables such as KEYSTEAD_PORT, which look like settings.
      enableServiceLinks: false
      # Longer than preStop and shutdown_grace together.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      # If a machine fails, only one member is lost.
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          # With two machines, one of them would get two members otherwise.
          minDomains: 3
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: keystead
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: keystead
      initContainers:
        # With fsGroup, the group can read the files of a Secret, whatever their mode; without it,
        # only root can. But only the server may read the seal file, so this container copies it to
        # memory.
        - name: secrets
          image: keystead
          command:
            - install
            - --mode=0400
            - /mnt/secrets/seal.key
            - /mnt/secrets/join.secret
            - /run/keystead/
          volumeMounts:
            - name: secrets
              mountPath: /mnt/secrets
              readOnly: true
            - name: run
              mountPath: /run/keystead
          securityContext: &confined
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            # Some runtimes start no container with less.
            requests: {cpu: 10m, memory: 64Mi}
            limits: {memory: 64Mi}
      containers:
        - name: keystead
          image: keystead
          args: [server, --config, /etc/keystead/keystead.toml]
          workingDir: /etc/keystead
          env:
            - name: KEYSTEAD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: KEYSTEAD_CLUSTER_ADVERTISE
              value: $(KEYSTEAD_NAME).keystead-peers:9471
            # Otherwise pods that have lost all their volumes would create a new, empty cluster.
            - name: KEYSTEAD_CLUSTER_CREATE_ON_REQUEST
              value: "true"
            - name: KEYSTEAD_LISTEN_DUAL_STACK
              value: "true"
            - name: KEYSTEAD_SEAL_COPIED_FROM
              value: /run/keystead-seal
          ports:
            - name: clients
              containerPort: 9470
              protocol: TCP
            - name: peers
              containerPort: 9471
              protocol: TCP
            - name: operations
              containerPort: 9472
              protocol: TCP
          volumeMounts:
            - name: config
              mountPath: /etc/keystead
              readOnly: true
            - name: run
              mountPath: /run/keystead
              readOnly: true
            - name: data
              mountPath: /var/lib/keystead
            - name: audit
              mountPath: /var/log/keystead
            - name: watched-seal
              mountPath: /run/keystead-seal
              readOnly: true
          # The process responds. These two probes do not check for a quorum: without one, a restart
          # would only stop the remaining members.
          startupProbe:
            httpGet:
              path: /healthz
              port: operations
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet:
              path: /healthz
              port: operations
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # The member serves: it knows a leader, which has confirmed that the member is up to date.
          readinessProbe:
            httpGet:
              path: /readyz
              port: operations
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          lifecycle:
            preStop:
              exec:
                # A leader transfers leadership while it still serves; on a follower, this does
                # nothing. Then wait until the Services no longer send new connections to this pod.
                command:
                  - sh
                  - -c
                  - >-
                    timeout 10 keystead cluster transfer-leader --data-dir /var/lib/keystead;
                    sleep 5
          securityContext: *confined
          # No CPU limit: the other members would consider a throttled member dead.
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 1Gi}
      volumes:
        - name: config
          projected:
            defaultMode: 0440
            sources:
              - configMap:
                  name: keystead
              - secret:
                  name: keystead-tls
                  items:
                    - key: tls.crt
                      path: tls/tls.crt
                    - key: tls.key
                      path: tls/tls.key
        - name: secrets
          projected:
            defaultMode: 0400
            sources:
              - secret:
                  name: keystead-seal
              - secret:
                  name: keystead-join
        - name: run
          emptyDir:
            medium: Memory
            sizeLimit: 1Mi
        # What the next pod would get, so that the node alerts if that would not open it. The kubelet
        # removes the file of a deleted Secret only if it is optional.
        - name: watched-seal
          secret:
            secretName: keystead-seal
            optional: true
            defaultMode: 0400
            items:
              - key: seal.key
                path: seal.key
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        volumeMode: Filesystem
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
    # Separate from the data: with a full audit volume all requests fail, with a full data volume only
    # changes. If you change its size, change audit.max_size in keystead.toml.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: audit
      spec:
        volumeMode: Filesystem
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
