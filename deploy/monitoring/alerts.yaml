# Alert rules for Prometheus. They expect one job for each cluster, with "keystead" in its name.
groups:
  # These report every problem of `keystead health`, unless its own rule below is pending or fires.
  # Only a critical rule stands in for a critical problem.
  - name: keystead-health
    rules:
      - alert: KeysteadHealthCritical
        expr: >-
          keystead_health_condition{severity="critical"} > 0 unless on (job, alert)
          label_replace(ALERTS{alertname!~"KeysteadHealth.*", severity="critical"}, "alert", "$1", "alertname", "(.*)")
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reports the condition {{ $labels.condition }}."
          runbook: >-
            Run `keystead health`, which names the cause and the next step.
            See docs/operate/monitoring.md.

      - alert: KeysteadHealthWarning
        expr: >-
          keystead_health_condition{severity="warning"} > 0 unless on (job, alert)
          label_replace(ALERTS{alertname!~"KeysteadHealth.*"}, "alert", "$1", "alertname", "(.*)")
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports the condition {{ $labels.condition }}."
          runbook: >-
            Run `keystead health`, which names the cause and the next step.
            See docs/operate/monitoring.md.

  - name: keystead-availability
    rules:
      - alert: KeysteadNodeDown
        expr: up{job=~".*keystead.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Prometheus cannot reach {{ $labels.instance }}.
          runbook: >-
            Read the last lines of the node's log, which say why it stopped, and start it. If it runs, check that
            listen.operations is reachable from Prometheus. Restart no other member meanwhile. If its data is lost,
            damaged or rolled back, keep every data directory, and run `keystead recover`.
            See docs/recover/node-down.md.

      - alert: KeysteadNodeNotReady
        expr: keystead_ready == 0 unless keystead_sealed == 1 unless keystead_audit_failing == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} runs but serves no requests."
          runbook: >-
            `keystead node status` and /readyz name the reason: no quorum, or a node that has not joined or was removed.
            A restart mends none of these. If it has lost its state, run `keystead recover`.
            See docs/recover/node-down.md.

      - alert: KeysteadGatewayNotReady
        expr: keystead_gateway_ready == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: The gateway {{ $labels.instance }} cannot use its cluster.
          runbook: >-
            The gateway's log names the cause. If the nodes are ready, check the gateway's endpoints, its CA and its
            credentials. Restart no machine or API server that needs the gateway meanwhile.
            See docs/operate/monitoring.md#gateways.

      - alert: KeysteadTaskFaults
        expr: keystead_task_faults > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A background task of {{ $labels.instance }} has failed, or hangs.
          runbook: >-
            For a node, `keystead health` names the task and the next step. For a gateway, save its log, and
            restart it. See docs/recover/node-down.md#a-background-task-fails-or-hangs.

      - alert: KeysteadNodeSealed
        expr: keystead_sealed == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is sealed and takes no part in the cluster."
          runbook: >-
            Run `keystead unseal` on the node. If it has an automatic seal, its log says why the HSM or the other
            KMS did not open it.
            See docs/recover/node-down.md#a-node-is-sealed.

      - alert: KeysteadNoLeader
        expr: keystead_raft_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader."
          runbook: >-
            The node reaches no majority. Start the missing members with their disks, and check the network on port
            9471. If disks are lost, keep every data directory, and run `keystead recover`.
            See docs/recover/lost-data.md#the-majority-is-lost.

      - alert: KeysteadHistoryForked
        expr: keystead_history_forked == 1
        labels: {severity: critical}
        annotations:
          summary: The cluster was rolled back, or another one has replaced it. {{ $labels.instance }} serves no requests.
          runbook: >-
            Keep every data directory, and run `keystead recover`. It shows the histories, and proposes the plan that
            loses least.
            See docs/recover/symptoms.md#results-of-diagnose.

      - alert: KeysteadStateDiverged
        expr: keystead_state_diverged == 1
        labels: {severity: critical}
        annotations:
          summary: The state of {{ $labels.instance }} differs from the majority's, so it serves no requests.
          runbook: >-
            Inspect the difference with `keystead backup create --local` and `keystead backup compare`. Then run
            `keystead cluster repair` on this node. Do not empty its data directory.
            See docs/recover/lost-data.md#a-member-has-diverged.

      - alert: KeysteadStatesDiffer
        expr: keystead_state_no_majority == 1
        labels: {severity: critical}
        annotations:
          summary: The state of {{ $labels.instance }} differs from that of other members, and no majority agrees.
          runbook: >-
            All members still serve, and may decide requests differently. Start or upgrade the missing members. If no
            majority agrees then, compare their backups, and run `keystead cluster repair --from NODE` on the wrong ones.
            See docs/recover/lost-data.md#a-member-has-diverged.

      - alert: KeysteadMemberUnreachable
        expr: keystead_raft_unreachable_members > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The leader {{ $labels.instance }} gets no answer from {{ $value }} of the members.
          runbook: >-
            The cluster tolerates fewer failures now. `keystead health` names the members.
            Start them; remove those that will not return, as after scaling down, with `keystead cluster remove`.
            See docs/recover/node-down.md.

      - alert: KeysteadFrequentElections
        expr: changes(keystead_raft_term[15m]) > 5
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} saw more than five elections in 15 minutes."
          runbook: >-
            Each election delays requests. Look for members that restart, for CPU limits that throttle them, for
            slow disks, and for packet loss between them. If keystead_raft_round_trip_seconds is above 0.15, raise
            cluster.election_timeout on all members.
            See docs/operate/members.md#slow-disks-and-distant-sites.

      - alert: KeysteadInternalErrors
        expr: >-
          sum without (operation, code)
          (rate(keystead_requests_total{code=~"KMSInternalException|InternalFailure|ServiceFailure"}[5m]))
          > 0.01 * sum without (operation, code) (rate(keystead_requests_total[5m]))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: More than 1 % of the requests to {{ $labels.instance }} fail with internal errors.
          runbook: >-
            The log and errorMessage in the audit trail name the cause; most often it is a lost quorum or a full
            disk. If it is neither, report it with the output of `keystead diagnose`.
            See docs/recover/symptoms.md#results-of-diagnose.

      - alert: KeysteadThrottling
        expr: rate(keystead_throttled_total[5m]) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} throttles requests ({{ $labels.reason }})."
          runbook: >-
            Search the audit trail for ThrottlingException to find the caller. For the reason "quota", raise its
            [[request_quota]]; for the others, give the nodes more processors.
            See docs/recover/symptoms.md#alerts.

  - name: keystead-machines
    rules:
      - alert: KeysteadDiskLow
        # An audit trail that has most of its volume and is at its limit grows no further. It counts only below 3 %.
        expr: >-
          keystead_disk_available_bytes < 0.15 * keystead_disk_size_bytes
          unless (
            keystead_disk_available_bytes{volume="audit"} > 0.03 * keystead_disk_size_bytes
            and ignoring (volume) keystead_audit_bytes > 0.9 * keystead_audit_max_bytes
            and ignoring (volume) keystead_audit_max_bytes > ignoring (volume) 0.65 * keystead_disk_size_bytes{volume="audit"}
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.volume }} volume of {{ $labels.instance }} has less than 15 % free.
          runbook: >-
            Enlarge the volume. For the audit volume, you can also lower audit.max_size, set audit.rotate_at, or move
            the files of audit.path elsewhere; never touch those in audit.directory. With a full audit volume all
            requests fail, with a full data volume all changes.
            See docs/recover/symptoms.md#alerts.

      - alert: KeysteadDiskFull
        expr: keystead_disk_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has too little free space to take changes."
          runbook: >-
            Enlarge the data volume, or delete other files on it; never delete files of the database. The node
            continues without a restart when more than storage.min_free is free.
            See docs/recover/node-down.md#a-data-disk-is-full.

      - alert: KeysteadSlowDisk
        expr: >-
          histogram_quantile(0.99, rate(keystead_raft_sync_duration_seconds_bucket[5m])) > 0.1
          or max without (region) (keystead_raft_sync_pending_seconds) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The disk of {{ $labels.instance }} needs more than 100 ms for a sync.
          runbook: >-
            Every change waits for the disks of a majority. Move other work off this disk, or use a faster one. If
            the node leads, run `keystead cluster transfer-leader NODE` on another member meanwhile.
            Beyond 1 s, changes begin to time out.
            See docs/operate/members.md#slow-disks-and-distant-sites.

      - alert: KeysteadClockOffset
        expr: keystead_raft_clock_offset_seconds > 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The clock of a member is off by {{ $value | humanizeDuration }}.
          runbook: >-
            The leader's log names the node. Repair its time synchronisation: at five minutes it rejects the
            signatures of all clients.
            See docs/recover/clock-jumps.md#one-clock-is-wrong.

      - alert: KeysteadSeparateClusters
        expr: keystead_seeds_of_other_clusters > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A seed of {{ $labels.instance }} belongs to another cluster.
          runbook: >-
            If `cluster init` ran on several machines, each has its own keys. Send all clients to one node, keep
            every data directory, and follow docs/recover/node-down.md#the-nodes-form-separate-clusters.

      - alert: KeysteadSharedAddress
        expr: keystead_shared_member_addresses > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Several members advertise the same address.
          runbook: >-
            `keystead node status` names them. Give each node its own `cluster.advertise`, and restart one node at a
            time. See docs/recover/node-down.md#members-share-an-address.

      - alert: KeysteadOtherIncarnation
        expr: keystead_other_incarnations > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Nodes from before and after a recovery or a restore run side by side.
          runbook: >-
            Keep every data directory, and run `keystead recover` on a node of the cluster that shall go on.
            `keystead node status` names the timelines.
            See docs/recover/lost-data.md#if-there-are-two-clusters.

      - alert: KeysteadClockLeapt
        # A cluster may be off for a long weekend.
        expr: keystead_clock_leap_seconds > 5 * 86400
        labels: {severity: critical}
        annotations:
          summary: The cluster clock has jumped ahead by {{ $value | humanizeDuration }}, so deletions are postponed.
          runbook: >-
            Check the clocks of all members. If the cluster was really off for so long, run
            `keystead cluster confirm-time`. If the clocks are wrong, correct them, and run
            `keystead cluster reset-time`.
            See docs/recover/clock-jumps.md.

      - alert: KeysteadCertificateExpires
        # One that was renewed in the last week is short-lived, and counts only in its last two hours.
        expr: >-
          keystead_certificate_expiry_timestamp_seconds - time() < 7 * 86400
          unless changes(keystead_certificate_expiry_timestamp_seconds[7d]) > 0
          or keystead_certificate_expiry_timestamp_seconds - time() < 7200
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.file }} on {{ $labels.instance }} expires in less than a week."
          runbook: >-
            Replace the certificate and its key; the node loads them without a restart. If the files are new
            already, the log says why it could not load them.
            See docs/recover/node-down.md#a-certificate-has-expired.

      - alert: KeysteadCaExpires
        # A CA that was renewed in the last week is short-lived, and counts only in its last two hours.
        expr: >-
          (keystead_ca_expiry_timestamp_seconds > 0) - time() < 30 * 86400
          unless changes(keystead_ca_expiry_timestamp_seconds[7d]) > 0
          or (keystead_ca_expiry_timestamp_seconds > 0) - time() < 7200
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A CA in {{ $labels.file }} on {{ $labels.instance }} expires in less than 30 days.
          runbook: >-
            Renew or replace the CA, and the certificates that it has signed. See docs/operate/monitoring.md#expiry.

      - alert: KeysteadKeyMaterialExpires
        expr: min by (job, region) (keystead_key_material_expiry_timestamp_seconds > 0) - time() < 7 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Imported key material in {{ $labels.region }} expires in less than a week.
          runbook: >-
            The key then stops working. `keystead cluster report` lists the keys under "Expires soon". Import the same
            material again with `keystead key import`, with a later expiry or none.
            See docs/use/keys.md#import-key-material.

      - alert: KeysteadKmipCertificateExpires
        expr: min by (job, region) (keystead_kmip_certificate_expiry_timestamp_seconds > 0) - time() < 30 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The certificate of a KMIP client in {{ $labels.region }} expires in less than 30 days.
          runbook: >-
            The client then gets no keys. `keystead kmip list` shows which it is. Renew the certificate, and remove
            the old one. See docs/use/kmip.md#renew-or-remove-a-certificate.

  - name: keystead-audit
    rules:
      - alert: KeysteadAuditFailing
        expr: keystead_audit_failing == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write its audit trail, so it serves no requests."
          runbook: >-
            The log names the cause. Make room on the audit volume or fix its permissions; the node then continues
            without a restart. If it stopped at audit.max_size, raise that and restart it. Never delete files in
            audit.directory.
            See docs/recover/archive-failing.md#the-audit-trail-cannot-be-written.

      - alert: KeysteadAuditNearLimit
        # Not for a node that already drops records at its limit, or whose records expire as fast as new ones arrive.
        expr: >-
          keystead_audit_bytes > 0.8 * keystead_audit_max_bytes
          and predict_linear(keystead_audit_bytes[1d], 3 * 86400) > keystead_audit_max_bytes
          unless ignoring (reason) increase(keystead_audit_dropped_total{reason="size"}[7d]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The audit trail of {{ $labels.instance }} will reach audit.max_size within three days.
          runbook: >-
            With audit.when_full = "stop" the node then stops answering; otherwise it drops its oldest records. Raise
            audit.max_size if the volume has room, or shorten audit.keep_for. Restart one node at a time.
            See docs/audit/audit-storage.md#size-and-retention.

      - alert: KeysteadAuditRecordsDropped
        expr: increase(keystead_audit_dropped_total{reason=~"size|space"}[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} dropped audit records before their time, to stay within audit.max_size or its disk."
          runbook: >-
            `keystead audit search --operation DropAuditRecords` shows which. Enlarge the volume and raise
            audit.max_size. If you keep the records elsewhere, shorten audit.keep_for to what fits.
            See docs/audit/audit-storage.md#size-and-retention.

      - alert: KeysteadAuditTreeRestarted
        # The counter rises at the start of a node, so Prometheus may never see it at 0.
        expr: >-
          keystead_audit_trees_restarted_total > 0
          unless keystead_audit_trees_restarted_total == keystead_audit_trees_restarted_total offset 1d
        labels: {severity: warning}
        annotations:
          summary: The audit trail of {{ $labels.instance }} lacks records that the node had signed.
          runbook: >-
            `keystead audit verify` names them. A replaced or restored audit volume explains it, and so does a change
            of audit.directory. Otherwise treat it as tampering, and keep a copy of the directory.
            See docs/recover/archive-failing.md#audit-records-were-changed-or-damaged.

      - alert: KeysteadAuditDamaged
        expr: keystead_audit_damaged == 1
        labels: {severity: warning}
        annotations:
          summary: Audit files of {{ $labels.instance }} are not as the node wrote them.
          runbook: >-
            `keystead audit verify` and the node's log name them. Unless the disk is faulty, treat it as tampering. The
            node keeps the files and goes on serving.
            See docs/recover/archive-failing.md#audit-records-were-changed-or-damaged.

      - alert: KeysteadAuditChangesWait
        expr: keystead_audit_waiting_changes > 10000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} holds {{ $value }} records of changes that a member has not stored."
          runbook: >-
            A member is down or cannot write its audit trail. Repair it, or remove it with `keystead cluster remove`.
            Beyond 32 MiB of records the cluster stops waiting, and that member must copy these changes later.
            See docs/recover/symptoms.md#alerts.

      - alert: KeysteadAuditDeliveryFails
        expr: keystead_audit_delivery_failing == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot deliver its audit trail to S3."
          runbook: >-
            The log has the error. Check that the bucket exists, and that the node's credentials allow s3:PutObject.
            The node continues from where it was, unless retention drops those records first.
            See docs/recover/archive-failing.md#delivery-to-s3-fails.

      - alert: KeysteadAuditDeliveryGap
        expr: increase(keystead_audit_delivery_gaps_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: Audit records of {{ $labels.instance }} were gone before they reached S3.
          runbook: >-
            If `keystead audit search --operation DropAuditRecords` shows them, raise audit.max_size or audit.keep_for.
            Otherwise run `keystead audit verify`. The other members still have the records of changes.
            See docs/recover/archive-failing.md#delivery-to-s3-fails.

  - name: keystead-data
    rules:
      - alert: KeysteadSealLost
        expr: keystead_automatic_seals == 0 and max_over_time(keystead_automatic_seals[7d]) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has lost its last automatic seal."
          runbook: >-
            Do not restart the node. Restore its seal file, or run `keystead seal add` while it still has the root
            key. If you changed to shares or a passphrase on purpose, silence this alert for a week.
            See docs/recover/node-down.md#a-running-node-has-lost-its-seal.

      - alert: KeysteadBackupFails
        expr: increase(keystead_backup_failures_total[30m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not create, test or copy a backup."
          runbook: >-
            `keystead backup status` shows the last error of the backup and of each storage location. The node
            retries within ten minutes.
            See docs/recover/archive-failing.md.

      - alert: KeysteadBackupNotRemoved
        expr: increase(keystead_backup_removal_failures_total[30m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not remove an old backup."
          runbook: >-
            New backups are not affected, but old ones keep deleted key material. `keystead backup status` shows
            the storage location and the error as `RemovalFailure`. Allow the removal, or remove old backups yourself.
            See docs/recover/archive-failing.md.

      - alert: KeysteadBackupOld
        # Also if there has never been one.
        expr: >-
          keystead_backup_interval_seconds
          unless keystead_backup_restored_age_seconds <= 2 * keystead_backup_interval_seconds
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no recent backup that passed its test restore."
          runbook: >-
            Run `keystead backup create` now. Then fix the error that `keystead backup status` shows; the test
            restore needs free space and an automatic seal.
            See docs/recover/archive-failing.md.

      - alert: KeysteadBackupCopyOld
        expr: keystead_backup_copied_age_seconds > ignoring (place) group_left 2 * keystead_backup_interval_seconds
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.place }} has no recent backup of {{ $labels.instance }}."
          runbook: >-
            `keystead backup status` shows the error. Check that the bucket or directory exists, and that the
            node's credentials are valid.
            See docs/recover/archive-failing.md.

      - alert: KeysteadArchiveBehind
        expr: keystead_archive_lag_seconds > 60
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.place }} lacks changes that {{ $labels.instance }} has: they would be lost with the site."
          runbook: >-
            `keystead backup status` shows the error, and what is at stake. Check that the bucket or directory exists
            and has space, and that the node's credentials are valid. The archive then catches up.
            See docs/recover/archive-failing.md.

      - alert: KeysteadArchiveFails
        expr: keystead_archive_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a fault with the archive in {{ $labels.place }}."
          runbook: >-
            `keystead backup status` shows the errors, and `keystead backup verify` with that storage location names damaged
            files. With `backup.archive_before_use`, no key can be created or rotated while the archive cannot be written.
            See docs/recover/archive-failing.md.

      - alert: KeysteadArchiveHasOtherHistory
        expr: keystead_archive_other_histories > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.place }} has another history of the cluster of {{ $labels.instance }}."
          runbook: >-
            A clone, a restored copy, a former site or a new cluster may serve, with other keys and rights; `keystead backup status`
            says which. Keep every data directory, and run `keystead recover` on a node of the cluster that shall go on.
            See docs/recover/lost-data.md#if-there-are-two-clusters.

      - alert: KeysteadErasureLate
        expr: keystead_erasure_pending_seconds > keystead_erasure_limit_seconds
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Deleted key material is on the disk of {{ $labels.instance }} for longer than keys.erase_within.
          runbook: >-
            The log names the reason, such as too little space to rewrite the database. The material cannot be used
            through the API; `keystead key erasure-status` shows which nodes still have it.
            See docs/use/keys.md#erase-deleted-key-material.

      - alert: KeysteadRegionUnreachable
        expr: keystead_region_unreachable_seconds > 60
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach the Region {{ $labels.peer }}."
          runbook: >-
            `keystead region status` shows the last error. Check the network on port 9474, and whether the peer has
            a new card. Changes wait and are not lost. Fail over only if the peer will not return.
            See docs/operate/regions.md#monitor-the-connection.

      - alert: KeysteadRegionLags
        expr: keystead_region_lag_seconds > 300 unless keystead_region_unreachable_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Changes of multi-Region keys wait for {{ $labels.peer }} for more than five minutes.
          runbook: >-
            `keystead region status` on the leader shows the peer's last error, such as no quorum or a full disk
            there.
            See docs/operate/regions.md#monitor-the-connection.
